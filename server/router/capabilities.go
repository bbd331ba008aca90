package router

import (
	"sync"

	"github.com/mcpraft/mcpraft/server/mcp"
)

// eras holds the protocol versions at the two ends of a path through the gateway.
type eras struct{ client, upstream mcp.Version }

// differ reports whether the client and the upstream are of different eras. If so, the upstream
// cannot request input during a call.
func (e eras) differ() bool { return e.client.Modern() != e.upstream.Modern() }

// declared returns the client capabilities to declare to the upstream: the subset of raw that works
// through the gateway. It returns nil if raw is nil. It removes:
//   - Client-hosted tasks, which are not supported yet.
//   - Sampling, elicitation and roots across eras; see bridge.go.
//   - Capabilities that do not exist in the client's protocol version.
func declared(raw []byte, path eras) []byte {
	if raw == nil {
		return nil
	}
	raw = mcp.WithoutField(raw, "tasks")
	raw = mcp.WithoutField(raw, "extensions", mcp.ExtensionTasks)
	if path.differ() {
		for _, name := range []string{"sampling", "elicitation", "roots"} {
			raw = mcp.WithoutField(raw, name)
		}
		return raw
	}
	if !path.client.AtLeast(mcp.V20250618) {
		raw = mcp.WithoutField(raw, "elicitation")
	}
	if !path.client.AtLeast(mcp.V20251125) {
		raw = mcp.WithoutField(raw, "elicitation", "form") // {} means form mode in 2025-06-18
		raw = mcp.WithoutField(raw, "elicitation", "url")
		raw = mcp.WithoutField(raw, "sampling", "tools")
		raw = mcp.WithoutField(raw, "sampling", "context")
	}
	return raw
}

// offered returns an upstream's capabilities without tasks, which the gateway does not support yet
// in either era.
func offered(raw []byte) []byte {
	raw = mcp.WithoutField(raw, "tasks")
	return mcp.WithoutField(raw, "extensions", mcp.ExtensionTasks)
}

// maxDeclarations limits the size of the declarations cache. Clients of the same product declare
// the same capabilities.
const maxDeclarations = 1024

// declarations caches the results of declared, which every call of a session needs.
type declarations struct {
	mu    sync.RWMutex
	known map[declaration][]byte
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
	out = declared(raw, path)
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.known) >= maxDeclarations {
		clear(d.known)
	}
	d.known[declaration{string(raw), path}] = out
	return out
}
