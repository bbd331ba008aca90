package server

import (
	"cmp"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/observability/machine"
)

// resourcesOf returns what the limits of a node derive from. Call it after limitMemory.
func resourcesOf(c *Config) capacity.Resources {
	return capacity.Resources{
		Requests:    cmp.Or(c.Gateway.Requests, frontend.DefaultRequests),
		Memory:      debug.SetMemoryLimit(-1),
		Descriptors: cmp.Or(c.descriptors, descriptors(os.ReadFile)),
	}
}

// Shares of the process's file descriptors, in percent. The ports are limited because anyone who
// can reach one can open connections without a token. The rest is for storage, other nodes and the
// guaranteed part of each upstream's pool.
const (
	unauthenticatedShare = 6 // of the TCP port; package capacity has the share of all clients
	adminShare           = 10
	upstreamShare        = 25 // see upstream.Config.ExtraConnections
)

// extraConnections returns how far the pools of all upstreams may grow together: to their share of
// the descriptors, and to as many calls as fit in half of the memory limit.
func extraConnections(descriptors, memoryLimit int64) int {
	return int(max(min(descriptors*upstreamShare/100, memoryLimit/2/capacity.CallMemory, math.MaxInt32), 1))
}

// adminConnections returns the bounds of the admin port. It needs no reserve, because its requests are short.
func adminConnections(descriptors int64) capacity.Bounds {
	return capacity.Bounds{Limit: capacity.AdminConnections, Common: descriptors * adminShare / 100}
}

// unknownDescriptors is the assumed descriptor limit if the system does not report one.
const unknownDescriptors = 10_240

// descriptors returns the process's limit on open file descriptors.
func descriptors(read func(string) ([]byte, error)) int64 {
	data, err := read("/proc/self/limits")
	if err != nil {
		return unknownDescriptors
	}
	for line := range strings.Lines(string(data)) {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			soft, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			if n, err := strconv.ParseInt(soft, 10, 64); err == nil {
				return n
			}
		}
	}
	return unknownDescriptors
}

// sizeStorage derives the sizes that c leaves open from the memory limit. The block cache takes memory only as
// it fills, but a busy node always holds two memtables.
func sizeStorage(c *raftnode.Config, memoryLimit int64) {
	c.CacheBytes = cmp.Or(c.CacheBytes, min(max(memoryLimit/6, 8<<20), 256<<20))
	c.MemTableBytes = cmp.Or(c.MemTableBytes, min(max(memoryLimit/96, 4<<20), 64<<20))
}

// memoryShare is the default soft memory limit, as a percentage of the machine's memory. The rest
// is for peaks and for the kernel's page cache, on which the log and the state machine rely.
const memoryShare = 75

// limitMemory sets the runtime's soft memory limit to limit bytes. If limit is 0 and GOMEMLIMIT is
// not set, it uses memoryShare of the memory of the machine or container. Without a limit, a burst
// can make the kernel kill the process.
//
// The stdio servers use the same memory, so in that case limitMemory returns a function that subtracts their use
// from the limit, down to a third. Otherwise it returns nil.
func limitMemory(limit int64, log *slog.Logger) (subtract func(bytes int64)) {
	if limit < 0 || limit == 0 && os.Getenv("GOMEMLIMIT") != "" {
		return nil
	}
	source := "configuration"
	if limit == 0 {
		total := machine.Memory()
		if total == 0 {
			return nil
		}
		limit, source = total/100*memoryShare, "machine"
		subtracted := int64(0)
		subtract = func(bytes int64) {
			if bytes -= bytes % (limit / 64); bytes != subtracted { // setting the limit stops the world
				debug.SetMemoryLimit(max(limit-bytes, limit/3))
				subtracted = bytes
			}
		}
	}
	debug.SetMemoryLimit(limit)
	log.Debug("memory limit", "bytes", limit, "from", source)
	return subtract
}
