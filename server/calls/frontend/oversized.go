package frontend

import (
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The sender of an oversized body may be unauthenticated, so the body is discarded only while
// discardStep bytes arrive within each discardWait, up to maxDiscard bytes and bodyTimeout.
const (
	discardStep = 64 << 10
	discardWait = 2 * time.Second
	maxDiscard  = 2 * mcp.MaxInbound
)

const tooLargeHint = "send a smaller message, or ask an administrator to raise mcp.max_request_size in the configuration of each node"

func tooLarge(limit int) *fault.Error {
	return fault.New(fault.TooLarge, "the body has more than %d bytes, the gateway's request size limit (mcp.max_request_size)", limit).
		WithHint(tooLargeHint).WithDetail("limit", strconv.Itoa(limit))
}

// checkSize rejects a body whose declared length exceeds the limit.
func (f *Frontend) checkSize(r *http.Request) error {
	if r.ContentLength > int64(f.c.MaxRequestSize) {
		return tooLarge(f.c.MaxRequestSize).WithDetail("found", "declared")
	}
	return nil
}

// rejectOversized responds with err, and then discards the rest of an HTTP/1 body. Clients such as
// Python's http.client read the response only after they have sent everything, and would otherwise
// report a broken pipe.
func (v *requestState) rejectOversized(err error) {
	v.w.Header()["Connection"] = connectionClose
	_ = v.rc.EnableFullDuplex() // the fast path does not need it
	v.reject(err)
	v.discardBody()
}

// discardBody sends the response, which must close the connection, and reads the rest of the body.
func (v *requestState) discardBody() {
	if v.r.Body == nil || v.rc.Flush() != nil {
		return
	}
	for n := 0; n < maxDiscard && time.Since(v.startedAt) < bodyTimeout; n += discardStep {
		_ = v.rc.SetReadDeadline(time.Now().Add(discardWait)) // some test writers do not support deadlines
		if _, err := io.CopyN(io.Discard, v.r.Body, discardStep); err != nil {
			return
		}
	}
}
