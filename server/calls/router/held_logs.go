package router

import (
	"bytes"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const maxHeldLogs = 256 << 10 // bytes

// heldLogs delays the log messages of a call whose client limits the size of an event. A log message would start
// an event stream, in which that client could not read a large result. Its methods do nothing if it is nil.
type heldLogs struct {
	mu       sync.Mutex
	until    time.Time // when the stream starts anyway; zero after it has started
	size     int
	messages []*mcp.Message
}

// hold reports whether it has retained the notification m. If not, the caller must call release and then send m.
func (h *heldLogs) hold(m *mcp.Message) bool {
	if h == nil || m.Method() != mcp.LogMessage {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.size += len(m.Bytes()); h.size > maxHeldLogs || time.Now().After(h.until) {
		return false
	}
	h.messages = append(h.messages, mcp.Notification(mcp.LogMessage, bytes.Clone(m.Params())))
	return true
}

// release sends the retained messages, and retains no further ones.
func (h *heldLogs) release(send func(*mcp.Message)) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.messages {
		send(m)
	}
	h.messages, h.until = nil, time.Time{}
}
