package router

import (
	"cmp"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
)

// A storedCall is what another node needs to authorize and inspect the rest of a session's call. It is
// specified in docs/format/tasks.md.
type storedCall struct {
	Method   string   `cbor:"1,keyasint"`
	Params   []byte   `cbor:"2,keyasint,omitempty"` // in the client's names
	Item     string   `cbor:"3,keyasint,omitempty"` // as the upstream names it
	Abridged []string `cbor:"4,keyasint,omitempty"`

	RequestID   string `cbor:"5,keyasint,omitempty"` // identifies the call in the audit log
	Credentials string `cbor:"6,keyasint,omitempty"` // see dispatch.Target.Credentials

	Instance receipt.Instance `cbor:"7,keyasint,omitzero"` // see dispatch.Target.StreamsFrom
}

const (
	maxStoredParams = record.MaxCallRequest - 2<<10 // leaves room for the other fields of a storedCall
	fieldOverhead   = 4                             // bytes of a CBOR key and a length
)

// storeCall returns the encoded storedCall for to. If the request is unknown or too large, the result has
// only the instance, or is "".
func storeCall(to *dispatch.Target) string {
	encoded := storeRequest(to)
	if from := to.StreamsFrom(); encoded == "" && !from.IsZero() {
		only, _ := record.Marshal(&storedCall{Instance: from}) // it has no field that can fail
		return string(only)
	}
	return encoded
}

func storeRequest(to *dispatch.Target) string {
	m := to.Message()
	if m == nil {
		return ""
	}
	c := storedCall{Method: m.Method(), Params: m.Params(), Item: to.Item(), RequestID: m.Request.ID, Instance: to.StreamsFrom()}
	if m.Abridged != nil { // restoreCall has read the call from a record
		c.Abridged = *m.Abridged
	} else if len(c.Params) > maxStoredParams {
		if c.Method != mcp.ToolsCall && c.Method != mcp.PromptsGet {
			return ""
		}
		c.Params, c.Abridged = task.Abridge(c.Params, maxStoredParams)
	}
	encoded, err := record.Marshal(&c)
	if c.Credentials = to.Credentials(record.MaxCallRequest - len(encoded) - fieldOverhead); c.Credentials != "" {
		encoded, err = record.Marshal(&c)
	}
	if err != nil || len(encoded) > record.MaxCallRequest {
		return ""
	}
	return string(encoded)
}

// A storedCallCache keeps the result of storeCall until the call uses another credential.
type storedCallCache struct{ encoded, credentials string }

func (c *storedCallCache) get(to *dispatch.Target) string {
	if credentials := to.Credentials(record.MaxCallRequest); c.encoded == "" || credentials != c.credentials {
		c.encoded, c.credentials = storeCall(to), credentials
	}
	return c.encoded
}

// restoreCall authorizes the call of u for the sender of q. If its request was not stored, the target is
// the upstream as a whole.
func (r *Router) restoreCall(q *exchange.Request, l *session.Live, call *session.Call, u session.ResumePoint) (to *dispatch.Target, err error) {
	var c storedCall
	if u.Call != "" {
		if err := record.Unmarshal([]byte(u.Call), &c); err != nil {
			return nil, err
		}
	}
	err = r.underOneConfiguration(call.Context(), func() error {
		e, err := r.endpoint(call.Context(), q)
		if err != nil {
			return err
		}
		if c.Method == "" {
			to = dispatch.ForUpstream(u.Alias, e.joined(), nil)
			return r.dispatcher.Recheck(q, to)
		}
		original := *q
		original.ID = cmp.Or(c.RequestID, q.ID)
		to, err = e.target(&exchange.Message{
			Message: mcp.Request(call.Request(), c.Method, c.Params), Request: &original, Began: time.Now(),
			SessionCapabilities: &l.Record.Capabilities, Abridged: &c.Abridged,
		})
		if err != nil {
			return err
		}
		if to.Server() != u.Alias || to.Item() != c.Item {
			return errTargetChanged
		}
		to.AddCredentials(c.Credentials)
		return nil
	})
	if err == nil {
		to.ResumeFrom(c.Instance)
	}
	return to, err
}

// resume takes over a call whose node has failed, starting at the recorded position in the
// upstream's stream.
func (r *Router) resume(q *exchange.Request, l *session.Live, call *session.Call, u session.ResumePoint) (*mcp.Message, error) {
	if u.Protocol == taskProtocol {
		return r.resumeResult(q, l, call, u), nil
	}
	to, err := r.restoreCall(q, l, call, u)
	if err != nil {
		return nil, err
	}
	caller, path, err := r.sessionCaller(q, u.Alias, l)
	if err != nil {
		return nil, err
	}
	path.upstream = mcp.Version(u.Protocol)
	w := &sessionCall{live: l, path: path, call: call, request: call.Context()}
	w.callLoop = callLoop{r: r, q: q, to: to, caller: caller, client: w, ctx: call.Context()}
	answer, err := w.run(func() (*mcp.Message, error) { return w.resumeStream(u, call.Request()) })
	if to.Message() != nil {
		r.report(to, answer, err)
		q = to.Message().Request
	}
	if err != nil {
		return nil, err
	}
	request := cmp.Or(to.Request(), mcp.Request(call.Request(), mcp.MethodOf(answer.Result()), nil))
	return r.forLegacy(q, request, path, traceToolError(q, answer)), nil
}

// resumeStream reads the rest of a call from the stream of its upstream. The response has the given ID.
func (c *callLoop) resumeStream(u session.ResumePoint, id mcp.ID) (*mcp.Message, error) {
	c.askedLogin = true // a new account cannot read the stream
	c.caller.Attachment = u.Attachment(c.caller.Attachment)
	ctx, sink, err := c.Await()
	if err != nil {
		return nil, err
	}
	if c.r.dispatcher.RecordCredentials(ctx, c.caller, c.to) {
		sink.Progressed(u.LastEventID, u.Session, u.Request) // stores them for the next takeover
	}
	return c.r.dispatcher.Resume(ctx, c.caller, c.to, u.LastEventID, u.Request, id, sink)
}
