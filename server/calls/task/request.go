package task

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// MaxParams is the maximum size in bytes of Request.Params.
const MaxParams = record.TaskPageBytes - 4<<10

// A Request is the call that created a task.
type Request struct {
	Params  []byte `cbor:"1,keyasint"`           // of tools/call, in the client's names
	Partial bool   `cbor:"2,keyasint,omitempty"` // Params is abridged, because it exceeds MaxParams
	Session string `cbor:"3,keyasint,omitempty"` // the client's session ID; "" for a modern client
	Client  Client `cbor:"4,keyasint,omitzero"`

	Abridged []string           `cbor:"5,keyasint,omitempty"` // see Unknown
	Creators []record.Principal `cbor:"6,keyasint,omitempty"` // of the API token; a block of any of them ends the task

	ID string `cbor:"7,keyasint,omitempty"` // the request ID, which identifies the call in the audit log

	Sender record.ID `cbor:"8,keyasint,omitzero"` // of a claim, see Call.Sender; otherwise a hash of the client's own process

	Holder record.Holder `cbor:"9,keyasint,omitzero"` // see exchange.Caller.StoredHolder
}

// NewRequest returns the Request for a tool call. Arguments that are too large are abridged instead of
// omitted, because the conditions of roles read them each time the task is polled.
func NewRequest(params []byte, session string, by *exchange.Caller) Request {
	for _, name := range []string{"task", "requestState", "inputResponses"} {
		params = mcp.WithoutField(params, name)
	}
	r := requestBy(by)
	r.Params = params
	r.Partial = len(params) > MaxParams
	r.Session = session
	if r.Partial {
		r.Params, r.Abridged = Abridge(params, MaxParams)
		if r.Abridged == nil {
			r.Abridged = []string{""} // only other members were large; an empty list would mean all arguments
		}
	}
	return r
}

// requestBy returns a Request with the fields that identify its caller.
func requestBy(c *exchange.Caller) Request {
	return Request{Client: ClientOf(c), Creators: c.Creators, Holder: c.StoredHolder()}
}

// Holding returns the holding of the caller, as far as r has it.
func (r *Request) Holding() record.Holding {
	if r.Holder.IsZero() && r.Client.Delegated && len(r.Creators) > 0 {
		return record.Holding{Holder: record.ImpliedDelegate(r.Creators), SharesUntil: record.SharesOldHomes}
	}
	return record.Holding{Holder: r.Holder}
}

// Unknown returns the names of the arguments that r does not have in full; see condition.Request.
func (r *Request) Unknown() []string {
	if r.Partial && r.Abridged == nil { // stored before cluster version 4
		return []string{condition.AllArguments}
	}
	return r.Abridged
}

// maxAbridgedNames limits the names that Abridge returns, in bytes.
const maxAbridgedNames = 1 << 10

// Abridge returns the name and the arguments in params in about limit bytes, and the names of the
// arguments that it had to change.
func Abridge(params []byte, limit int) (short []byte, changed []string) {
	short, arguments := mcp.WithField(nil, mcp.Field(params, "name"), "name"), mcp.Field(params, "arguments")
	stored := abridge(arguments, limit-len(short)-len(`,"arguments":`), maxAbridgedDepth)
	if stored != nil {
		short = mcp.WithField(short, stored, "arguments")
	}
	sizes, room := make(map[string]int), maxAbridgedNames
	for m := range strictjson.Members(stored) {
		sizes[string(m.Name)] = len(m.Value)
	}
	for m := range strictjson.Members(arguments) {
		if sizes[string(m.Name)] == len(m.Value) {
			continue
		}
		if room -= len(m.Name); room < 0 {
			return short, []string{condition.AllArguments}
		}
		name, _ := mcp.Text(m.Name)
		changed = append(changed, name)
	}
	return short, changed
}

const (
	maxAbridgedDepth = 4 // of objects; limits how often a large value is scanned
	maxEscapeRatio   = 6 // size of \u0000
)

// abridge returns a JSON value of the same type that has at most limit bytes, or nil. Strings and arrays
// lose their end. The members of an object share the limit, and the smallest are served first.
func abridge(value []byte, limit, depth int) []byte {
	switch {
	case len(value) <= limit:
		return value
	case limit < len(`""`):
		return nil
	case value[0] == '"':
		text, _ := mcp.Text(value)
		return mcp.Quote(safetext.Truncate(text, (limit-len(`""`))/maxEscapeRatio, ""))
	case value[0] == '[':
		var kept [][]byte
		for element := range strictjson.Elements(value) {
			if limit -= len(element) + len(","); limit < len("[") {
				break
			}
			kept = append(kept, element)
		}
		return mcp.Array(kept)
	case value[0] == '{' && depth > 0:
		return abridgeObject(value, limit, depth-1)
	default:
		return nil
	}
}

func abridgeObject(object []byte, limit, depth int) []byte {
	members := slices.SortedStableFunc(strictjson.Members(object), func(a, b strictjson.Member) int { return len(a.Value) - len(b.Value) })
	out := []byte("{")
	for i, m := range members {
		share := (limit - len(out) - len("}")) / (len(members) - i)
		if value := abridge(m.Value, share-len(m.Name)-len(",:"), depth); value != nil {
			if len(out) > len("{") {
				out = append(out, ',')
			}
			out = append(append(append(out, m.Name...), ':'), value...)
		}
	}
	return append(out, '}')
}

// A Client distinguishes the callers of one holder that must not share a call. Taints and approvals
// belong to one OAuth client, and a delegated token must not see results from the user's own accounts.
type Client struct {
	ID        string `cbor:"1,keyasint,omitempty"` // if the token names it
	Delegated bool   `cbor:"2,keyasint,omitempty"`
}

// ClientOf returns the Client that c is.
func ClientOf(c *exchange.Caller) Client {
	if c.SelfReported {
		return Client{Delegated: c.Delegated}
	}
	return Client{c.ClientID, c.Delegated}
}

// HeldBy reports whether c is allowed to use the task.
func (t *Task) HeldBy(c *exchange.Caller) bool {
	creator := record.Party{Principal: t.Principal, Creators: t.Request.Creators}
	return t.Request.Client == ClientOf(c) && c.Holds(creator, t.Request.Holder, t.Created)
}
