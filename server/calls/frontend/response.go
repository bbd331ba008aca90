package frontend

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/identity/scim"
)

var contentJSON = []string{"application/json"}

// respond writes the handler's response to a POST.
func (v *requestState) respond(a exchange.Answer) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.streamed {
		if a.Message != nil && v.failed == nil {
			_ = v.writeLast(sse.Event{Data: a.Message.Bytes(), ID: a.EventID, HasID: a.EventID != ""})
		}
		return nil
	}
	if a.Session != "" {
		v.w.Header()[headerSession] = []string{a.Session}
	}
	if a.Message == nil {
		v.respondEmpty(orElse(a.Status, http.StatusAccepted))
		return nil
	}
	v.setLimitHeaders()
	a.Message.Consume(func(wire []byte) error {
		v.json(orElse(a.Status, http.StatusOK), wire)
		return v.failed
	})
	return nil
}

// respondBatch writes the responses to a batch.
func (v *requestState) respondBatch(list []*mcp.Message) error {
	if err := v.holdResponse(v.messages, sizeOf(list)); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.streamed {
		for _, m := range list {
			if v.failed != nil || v.write(sse.Event{Data: m.Bytes()}) != nil {
				break
			}
		}
		return nil
	}
	if len(list) == 0 {
		v.respondEmpty(http.StatusAccepted)
		return nil
	}
	v.setLimitHeaders()
	v.json(http.StatusOK, batchOf(list))
	return nil
}

func sizeOf(list []*mcp.Message) (bytes int) {
	for _, m := range list {
		bytes += len(m.Bytes())
	}
	return bytes
}

// batchOf encodes list as a JSON array. It returns nil if list is empty.
func batchOf(list []*mcp.Message) []byte {
	if len(list) == 0 {
		return nil
	}
	texts := make([][]byte, len(list))
	for i, m := range list {
		texts[i] = m.Bytes()
	}
	return mcp.Array(texts)
}

// json sends the whole response in one write. A client that accepts only event streams receives it
// as an event.
func (v *requestState) json(status int, text []byte) {
	if status == http.StatusOK && !v.request.JSONOnly && !acceptsJSON(v.r.Header["Accept"]) && v.openLocked() == nil {
		_ = v.write(sse.Event{Data: text})
		return
	}
	h := v.w.Header()
	h["Content-Type"] = contentJSON
	h["Content-Length"] = []string{strconv.Itoa(len(text))}
	v.status = status
	v.deadline(responseTimeout)
	v.w.WriteHeader(status)
	n, err := v.w.Write(text) // an error means that the client has disconnected
	v.sent, v.failed = v.sent+n, cmp.Or(v.failed, err)
	v.messagesSent++
}

// respondEmpty sends a response without a body.
func (v *requestState) respondEmpty(status int) {
	v.status = status
	v.deadline(responseTimeout)
	v.w.WriteHeader(status)
}

// malformed responds to invalid JSON-RPC with status 400 and the position of the error.
func (v *requestState) malformed(err error) error {
	e, ok := errors.AsType[*mcp.Error](err)
	if !ok {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.err = err
	v.json(http.StatusBadRequest, mcp.Failed(e.ID, e.Traced(v.request.ID)).Bytes())
	return nil
}

// reject responds with err in the format that the path and the message require. On an open stream,
// the error is the final event.
func (v *requestState) reject(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.err = err
	if v.ended || v.failed != nil {
		return
	}
	e, failure := fault.As(err), mcp.Failed(v.rpc, mcp.FromRejection(err, v.request.ID))
	result := mcp.ForModel(v.original, failure)
	if v.streamed {
		if v.rpc != "" {
			_ = v.write(sse.Event{Data: result.Bytes()})
		}
		return
	}
	status := v.statusOf(e)
	v.explain(e, status)
	// A failure of this node retains HTTP 503, so that a load balancer or mcpraft stdio tries another node.
	if result != failure && (status != http.StatusServiceUnavailable || e.Details["upstream"] != "") {
		failure, status = result, http.StatusOK
	}
	if e.Kind == fault.Overloaded {
		v.closeIfOverShare()
	}
	if v.r.ProtoMajor == 1 && errors.Is(err, capacity.ErrNearMemoryLimit) { // an idle connection takes memory too
		v.w.Header()["Connection"] = connectionClose
	}
	if v.r.Method == http.MethodHead {
		v.respondEmpty(status)
		return
	}
	if v.resource == endpoint || v.f.c.SSE && (v.resource == events || v.resource == messages) {
		v.json(status, failure.Bytes())
		return
	}
	text, err := json.Marshal(adminapi.ErrorBody{Error: adminapi.ErrorOf(e, v.request.ID)})
	if err != nil {
		text = []byte("{}") // unreachable: strings always encode
	}
	v.json(status, append(text, '\n'))
}

// detailScope is the detail of a Forbidden fault that asks the client for a token with more scopes.
const detailScope = "scope"

// statusOf returns the HTTP status of a rejection. A 403 makes clients restart their login, so it
// is reserved for disallowed origins and missing scopes. Other denied requests get a JSON-RPC error
// with status 200. Messages without a response get a status that clients tolerate: they continue
// without a stream, and abandon a session that they cannot end.
func (v *requestState) statusOf(e *fault.Error) int {
	switch {
	case v.resource == provisioning:
		return scim.StatusFor(v.r, e.Kind.Status())
	case e.Kind != fault.Forbidden || e.Details[detailScope] != "" || v.request.Caller.Method == "" || v.resource == registry:
		return e.Kind.Status()
	case v.rpc != "":
		return http.StatusOK
	case v.r.Method != http.MethodPost:
		return http.StatusMethodNotAllowed
	default:
		return http.StatusConflict
	}
}

// explain sets the headers of a rejection.
func (v *requestState) explain(e *fault.Error, status int) {
	h := v.w.Header()
	switch status {
	case http.StatusUnauthorized:
		h["Www-Authenticate"] = []string{v.f.auth.Challenge(v.r, e)}
	case http.StatusForbidden:
		if e.Details[detailScope] != "" {
			h["Www-Authenticate"] = []string{v.f.auth.Challenge(v.r, e)}
		}
	case http.StatusMethodNotAllowed:
		h["Allow"] = []string{corsMethods}
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		wait := max(e.RetryAfter, time.Second)
		h["Retry-After"] = []string{strconv.Itoa(int((wait + time.Second - 1) / time.Second))}
	}
}

func orElse(status, otherwise int) int {
	if status != 0 {
		return status
	}
	return otherwise
}
