package frontend

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// This file audits the errors that are not the outcome of a message with the same request ID, so that an
// operator can look up every ID that a client receives. They count in no metric and in no usage history.

// auditError records that the client of q receives answer or err. verb is the HTTP method or its equivalent.
func (f *Frontend) auditError(q *exchange.Request, verb, server string, answer *mcp.Message, err error) {
	m := &exchange.Message{Request: q, Began: time.Now(), Server: server}
	m.Ended(answer, err)
	f.audit.Ended(m, verb, q.Path())
}

// auditResponse records an error in the response to m that the event of m omits. A retry with input is
// audited under the ID of its call's first request, and reading a failed task is a success.
func (f *Frontend) auditResponse(q *exchange.Request, m *exchange.Message, answer *mcp.Message, err error) {
	switch {
	case m.Request != q, m.Continued && mcp.IsRetry(m.Params()):
		if err != nil || answer != nil && answer.Err() != nil && hasRequestID(answer.Err().Data, q) {
			f.auditError(q, http.MethodPost, m.Server, answer, err)
		}
	case m.TaskResult && answer != nil && answer.Err() == nil:
		f.auditEncoded(q, http.MethodPost, m.Server, answer.ResultSummary())
	}
}

// auditEncoded records the error or tool error in object, if it has the ID of q.
func (f *Frontend) auditEncoded(q *exchange.Request, verb, server string, object []byte) {
	if !bytes.Contains(object, []byte(q.ID)) { // faster than parsing
		return
	}
	data := mcp.Field(object, "error", "data")
	if data == nil {
		data = mcp.Field(object, "result", "_meta", mcp.MetaError, "data")
	}
	if !hasRequestID(data, q) {
		return
	}
	reason, _ := mcp.Text(mcp.Field(data, "gateway", "reason"))
	err := fault.New(fault.Parse(reason), "%s", reason)
	if reason == mcp.ErrNodeLost.Error() {
		err = fault.New(fault.OutcomeUnknown, "%w", mcp.ErrNodeLost)
	}
	f.auditError(q, verb, server, nil, err)
}

func hasRequestID(data []byte, q *exchange.Request) bool {
	id, _ := mcp.Text(mcp.Field(data, "request_id"))
	return id == q.ID
}

// nameSender attaches the holder of the request's token to v.err, which rejected the request before
// authentication.
func (v *requestState) nameSender() {
	if token, err := tokenOf(v.r); err == nil && !v.known && v.resource == endpoint {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(v.r.Context()), time.Second) // the client can have left
		defer cancel()
		v.err = exchange.HeldBy(v.f.auth.ProvenHolder(ctx, token), v.err)
	}
}
