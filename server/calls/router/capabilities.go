package router

import (
	"bytes"
	"sync"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// eras holds the protocol versions at the two ends of a path through the gateway.
type eras struct {
	client, upstream mcp.Version

	bridged bool // the gateway can relay input requests even if the eras differ
}

// differ reports whether the client and the upstream are of different eras.
func (e eras) differ() bool { return e.client.Modern() != e.upstream.Modern() }

// modernPath returns the path from a modern client to an upstream.
func modernPath(upstream mcp.Version) eras {
	return eras{client: mcp.V20260728, upstream: upstream, bridged: true}
}

// declared returns the client capabilities to declare to the upstream: the subset of raw that works
// through the gateway. It returns nil if raw is nil. It removes:
//   - Tasks. Client-hosted tasks are not supported, and only some calls declare the extension.
//   - File transfers.
//   - Sampling, elicitation and roots, if the eras differ and the path is not bridged.
//
// It retains capabilities that are newer than the client's protocol version, because clients and servers use them.
func declared(raw []byte, path eras) []byte {
	if raw == nil {
		return nil
	}
	raw = mcp.WithoutField(raw, "tasks")
	raw = mcp.WithoutField(raw, "extensions", mcp.ExtensionTasks)
	raw = mcp.Rewrite(raw, "extensions", func(all []byte) []byte { return mcp.Rewrite(all, mcp.ExtensionFiles, mcp.WithoutTransfers) })
	if path.differ() && !path.bridged {
		for _, name := range []string{"sampling", "elicitation", "roots"} {
			raw = mcp.WithoutField(raw, name)
		}
	}
	return raw
}

// declare sets the capabilities of c from the client's, which are raw. They select the upstream session or
// process, so every caller gets them here, and they do not depend on the method.
// If tasks is set, a modern upstream also receives the tasks extension.
func (r *Router) declare(c *upstream.Caller, raw []byte, path eras, tasks bool) {
	own := eras{client: path.client, upstream: mcp.NewestLegacy, bridged: path.bridged}
	if !path.differ() { // input needs no bridge
		own = path
	}
	c.Capabilities = r.declarations.of(raw, own)
	c.Tasks, c.NoInput = tasks && path.upstream.Modern(), path.upstream.Modern() && path.differ() && !path.bridged
}

func declaresTasksExtension(capabilities []byte) bool {
	return object(mcp.Field(capabilities, "extensions", mcp.ExtensionTasks)) != nil
}

// legacyTasks is the tasks capability of the gateway in protocol version 2025-11-25.
const legacyTasks = `{"cancel":{},"requests":{"tools":{"call":{}}}}`

// offersTasks reports whether a new session at e supports tasks. It does if the client or an upstream
// knows them. d.Tasks is set if the client's own process does.
func (r *Router) offersTasks(e endpoint, d *session.Draft) bool {
	if d.Protocol != mcp.V20251125 {
		return false
	}
	for s := range e.visibleView(r.now()).Slices() {
		if (e.joined() || s.Alias == e.name()) && (mcp.Field(s.Capabilities, "tasks") != nil || declaresTasksExtension(s.Capabilities)) {
			return true
		}
	}
	return d.Tasks || mcp.Field(d.Capabilities, "tasks") != nil
}

// offered returns a client's capabilities without tasks, which the gateway offers itself.
func offered(raw []byte) []byte {
	raw = mcp.WithoutField(raw, "tasks")
	return mcp.WithoutField(raw, "extensions", mcp.ExtensionTasks)
}

// maxDeclarationBytes limits the size of the declarations cache. Clients of the same product declare
// the same capabilities.
const maxDeclarationBytes = 1 << 20

// declarations caches the results of declared, which every call of a session needs.
type declarations struct {
	mu    sync.RWMutex
	known map[declaration][]byte // not a bytecache.Cache, whose lookup would copy the capabilities
	bytes int
}

type declaration struct {
	capabilities string
	path         eras
}

func newDeclarations() *declarations {
	return &declarations{known: make(map[declaration][]byte)}
}

func (d *declarations) of(raw []byte, path eras) []byte {
	d.mu.RLock()
	out, ok := d.known[declaration{string(raw), path}]
	d.mu.RUnlock()
	if ok {
		return out
	}
	out = bytes.Clone(declared(raw, path)) // raw can be a part of a large message
	size := 256 + len(raw) + len(out)      // with the overhead of the map
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bytes += size; d.bytes > maxDeclarationBytes {
		clear(d.known)
		d.bytes = size
	}
	d.known[declaration{string(raw), path}] = out
	return out
}
