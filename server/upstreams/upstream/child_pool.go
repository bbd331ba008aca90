package upstream

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Defaults for stdio upstreams.
const (
	DefaultSharedChildren   = 1              // processes per upstream, if callers share them
	DefaultIsolatedChildren = record.MaxPool // the same if callers are isolated; memory limits them first

	// DefaultFailover is how long a call waits for a process that is moving or whose node has
	// failed.
	DefaultFailover = 15 * time.Second
)

// childKey returns the key of the process that serves c.
func (up *upstream) childKey(c *Caller) sessionKey {
	login := identity{account: c.account}.login()
	switch {
	case up.rec.SessionMode == modePerSession && c.Session != "":
		return sessionKey{mode: modePerSession, session: c.Session, principal: c.Principal, login: login}
	case up.servesAllClients():
		return sessionKey{mode: modePerPrincipal, principal: c.Principal, holder: c.holder, login: login, home: true}
	case up.rec.SessionMode == modePerSession, up.rec.SessionMode == modePerPrincipal:
		return sessionKey{mode: modePerPrincipal, principal: c.Principal, holder: c.holder, capabilities: capabilitiesDigest(up.processCapabilities(c)), login: login}
	}
	k := sessionKey{mode: modeShared}
	if n := up.maxChildren(); n > 1 { // a caller always gets the same process, through any node
		h := fnv.New32a()
		for _, part := range []string{c.Session, c.Principal.Issuer, c.Principal.Subject} {
			_, _ = io.WriteString(h, part+"\x00") // never fails
			if c.Session != "" {
				break
			}
		}
		k.slot = h.Sum32() % uint32(n)
	}
	return k
}

// servesAllClients reports whether each user has one process, regardless of the capabilities of the user's clients.
func (up *upstream) servesAllClients() bool {
	return up.processes && up.rec.SessionMode == modePerPrincipal && up.rec.Files != ""
}

// processCapabilities returns the capabilities to declare to the process of a principal. A modern client
// can vary its capabilities with each request, which must not start a process each time.
func (up *upstream) processCapabilities(c *Caller) []byte {
	if up.servesAllClients() {
		return allCapabilities
	}
	if c.Modern {
		return SharedCapabilities(c.Capabilities)
	}
	return c.Capabilities
}

// maxChildren returns the maximum number of the upstream's processes in the cluster.
func (up *upstream) maxChildren() int { return maxChildrenOf(&up.settings().Upstream) }

func maxChildrenOf(rec *record.Upstream) int {
	size, overflow := childPool(rec)
	return size + overflow
}

// childPool returns the pool limits of a stdio upstream, counted in processes.
func childPool(rec *record.Upstream) (size, overflow int) {
	size = int(rec.Pool.Size)
	if sharesChildren(rec) {
		return cmp.Or(size, DefaultSharedChildren), 0
	}
	return cmp.Or(size, DefaultIsolatedChildren), int(rec.Pool.MaxOverflow)
}

// sharesChildren reports whether the callers of a stdio upstream share its processes.
func sharesChildren(rec *record.Upstream) bool {
	return rec.SessionMode == "" || rec.SessionMode == modeShared
}

// claimName returns the name of the claim on the process for k, or on the upstream's connections.
func (up *upstream) claimName(k sessionKey) string {
	if !up.processes {
		return up.connectionsClaim
	}
	return record.ChildClaim(up.rec.Alias, k.childSlot())
}

// sessionSlotPrefix begins the slot name of a process that belongs to one session.
const sessionSlotPrefix = "s"

// childSlot returns the slot name for k. For an isolated process, the name ends with the owner, so
// that the leader can count processes per owner.
func (k sessionKey) childSlot() string {
	digest := func(parts ...string) string {
		h := sha256.New()
		for _, part := range parts {
			fmt.Fprintf(h, "%d:%s", len(part), part)
		}
		if k.login != 0 {
			fmt.Fprintf(h, "login %d", k.login)
		}
		return hex.EncodeToString(h.Sum(nil)[:12])
	}
	owner := func() string { return "-" + record.OwnerOf(k.principal) }
	switch {
	case k.home:
		return record.HomeSlot(record.FilesID{User: k.principal, Holder: k.holder}, strings.TrimPrefix(strconv.FormatUint(k.login, 10), "0"))
	case k.mode == modePerSession:
		return sessionSlotPrefix + digest(k.session) + owner()
	case k.mode == modePerPrincipal:
		return "p" + digest(k.principal.Issuer, k.principal.Subject+k.holder.Suffix(), string(k.capabilities[:])) + owner()
	default:
		return strconv.FormatUint(uint64(k.slot), 10)
	}
}

// sharedKey is the inverse of childSlot for shared processes.
func sharedKey(slot string) (sessionKey, bool) {
	n, err := strconv.ParseUint(slot, 10, 32)
	return sessionKey{mode: modeShared, slot: uint32(n)}, err == nil
}
