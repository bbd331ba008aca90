package mcp

import (
	"bytes"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// A Kind is one of the four types of JSON-RPC message.
type Kind uint8

// The kinds of messages.
const (
	KindRequest      Kind = iota + 1 // has a method and an ID; requires a response
	KindNotification                 // has a method and no ID
	KindResult                       // a successful response
	KindFailure                      // an error response; its ID may be unknown
)

// String returns the name of the kind for errors and logs.
func (k Kind) String() string {
	switch k {
	case KindRequest:
		return "request"
	case KindNotification:
		return "notification"
	case KindResult:
		return "result"
	case KindFailure:
		return "error"
	default:
		return "nothing"
	}
}

// A Message is one JSON-RPC message. It is immutable; the With methods return copies.
type Message struct {
	kind    Kind
	rejects bool   // see RejectArguments
	status  uint16 // see WithUpstreamStatus
	id      ID
	method  string
	wire    []byte
	parts   [partCount]span
	failure *Error
	repairs []strictjson.Repair
	summary *summary // nil unless the result has a summary
	origins *[]any   // see WithOrigins
}

// A part is a member of the envelope.
type part uint8

const (
	partVersion part = iota
	partID
	partMethod
	partParams
	partResult
	partError
	partCount
)

// partNames holds the quoted member names.
var partNames = [partCount]string{`"jsonrpc"`, `"id"`, `"method"`, `"params"`, `"result"`, `"error"`}

// A span is the position of a part's value in the wire form. Values are never empty, so the zero
// span means that the part is absent.
type span struct{ from, to int }

func (s span) none() bool { return s.to == 0 }

func (s span) len() int { return s.to - s.from }

// Kind returns the kind of m.
func (m *Message) Kind() Kind { return m.kind }

// ID returns the ID of a request or response. It returns "" for a notification, and for an error
// whose sender did not know the ID.
func (m *Message) ID() ID { return m.id }

// Method returns the method of a request or notification, and "" otherwise.
func (m *Message) Method() string { return m.method }

// Params returns the params object, or nil if it is absent.
func (m *Message) Params() []byte { return m.part(partParams) }

// Result returns the result object, or nil if m is not a result.
func (m *Message) Result() []byte { return m.part(partResult) }

// Err returns the error of a KindFailure message, and nil otherwise.
func (m *Message) Err() *Error { return m.failure }

// Bytes returns the wire form, which is the original message on a single line.
func (m *Message) Bytes() []byte {
	m.loan().retain()
	return m.wire
}

// Repairs returns the repairs that [Parse] made. Paths are relative to the message.
func (m *Message) Repairs() []strictjson.Repair { return m.repairs }

func (m *Message) part(p part) []byte {
	at := m.parts[p]
	if at.none() {
		return nil
	}
	value := m.Bytes()[at.from:at.to:at.to]
	if p == partParams && value[0] == 'n' {
		return nil
	}
	return value
}

// WithID returns the request or response m with a different ID. It adds the ID to an error that has
// none.
func (m *Message) WithID(id ID) *Message {
	out := m.with(partID, []byte(id))
	out.id = id
	return out
}

// TakeID is like WithID for a result whose bytes belong to the caller, who must not use m afterward. It does
// not copy the result if id is no longer than the current ID.
func (m *Message) TakeID(id ID) *Message {
	at := m.parts[partID]
	shorter := at.to - at.from - len(id)
	if m.kind != KindResult || at.none() || shorter < 0 {
		return m.WithID(id)
	}
	wire := m.wire[:len(m.wire)-shorter]
	if at.from < m.parts[partResult].from { // the result does not move, because slices of it can be in use
		wire = m.wire[shorter:]
		copy(wire, m.wire[:at.from])
	} else {
		copy(wire[at.to-shorter:], m.wire[at.to:])
	}
	copy(wire[at.from:], id)
	out := m.withEncoded(partID, wire)
	out.id = id
	return out
}

// WithParams returns the request or notification m with different params, which must be a valid
// JSON object.
func (m *Message) WithParams(params []byte) *Message { return m.with(partParams, params) }

// WithResult returns the response m with a different result, which must be a valid JSON object.
func (m *Message) WithResult(result []byte) *Message { return m.with(partResult, result) }

// with returns a copy of m with part p set to value, or m itself if value aliases that part. A
// missing part is appended.
func (m *Message) with(p part, value []byte) *Message {
	if Same(value, m.part(p)) {
		return m
	}
	if at := m.parts[p]; !at.none() {
		return m.withEncoded(p, splice(m.wire, at.from, at.to, value))
	}
	out := *m
	out.wire = m.appended(p, value)
	end := len(out.wire) - 1
	out.parts[p] = span{end - len(value), end}
	return &out
}

// withEncoded returns a copy of m with a wire form that differs only in the value of the part p.
func (m *Message) withEncoded(p part, wire []byte) *Message {
	out, at := *m, m.parts[p]
	out.wire = wire
	if p == partResult {
		out.summary = nil
	}
	moved := len(out.wire) - len(m.wire)
	for i := range out.parts {
		if other := &out.parts[i]; other.from > at.from {
			other.from += moved
			other.to += moved
		}
	}
	out.parts[p].to += moved
	return &out
}

// appended returns the wire form with one more member. The envelope already has at least two.
func (m *Message) appended(p part, value []byte) []byte {
	body := bytes.TrimRight(m.Bytes()[:len(m.wire)-1], " \t")
	wire := make([]byte, 0, len(m.wire)+len(partNames[p])+len(value)+3)
	wire = append(append(wire, body...), ',')
	wire = append(append(wire, partNames[p]...), ':')
	return append(append(wire, value...), '}')
}

// splice returns a copy of data with data[from:to] replaced by value.
func splice(data []byte, from, to int, value []byte) []byte {
	return bytes.Join([][]byte{data[:from], value, data[to:]}, nil) // unlike make, Join does not clear memory
}

// Request returns a request. params must be a valid JSON object or nil.
func Request(id ID, method string, params []byte) *Message {
	w := builder{}
	w.member(partID, string(id))
	w.member(partMethod, string(Quote(method)))
	w.member(partParams, string(params))
	return w.message(Message{kind: KindRequest, id: id, method: method})
}

// Notification returns a notification. params must be a valid JSON object or nil.
func Notification(method string, params []byte) *Message {
	w := builder{}
	w.member(partMethod, string(Quote(method)))
	w.member(partParams, string(params))
	return w.message(Message{kind: KindNotification, method: method})
}

// Answer returns a successful response. result must be a valid JSON object, or nil for an empty
// result.
func Answer(id ID, result []byte) *Message {
	if result == nil {
		result = []byte("{}")
	}
	w := builder{}
	w.member(partID, string(id))
	w.member(partResult, string(result))
	return w.message(Message{kind: KindResult, id: id})
}

// Failed returns an error response. If id is "", the id member is omitted, because MCP allows that
// but does not allow null.
func Failed(id ID, e *Error) *Message {
	w := builder{}
	w.member(partID, string(id))
	w.member(partError, string(e.encode()))
	return w.message(Message{kind: KindFailure, id: id, failure: e})
}

// A builder encodes a new message.
type builder struct {
	wire  []byte
	parts [partCount]span
}

const opening = `{"jsonrpc":"2.0"`

// member appends a part unless value is empty.
func (b *builder) member(p part, value string) {
	if value == "" {
		return
	}
	if b.wire == nil {
		b.wire = append(make([]byte, 0, 64+len(value)), opening...)
		b.parts[partVersion] = span{len(opening) - len(`"2.0"`), len(opening)}
	}
	b.wire = append(append(append(b.wire, ','), partNames[p]...), ':')
	from := len(b.wire)
	b.wire = append(b.wire, value...)
	b.parts[p] = span{from, len(b.wire)}
}

func (b *builder) message(m Message) *Message {
	m.wire, m.parts = append(b.wire, '}'), b.parts
	return &m
}
