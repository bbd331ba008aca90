package auditstore

import (
	"encoding/binary"
	"errors"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// A Row is one audit event.
type Row struct {
	Number   uint64 // position in the chain, starting at 1; assigned by Writer.Append
	Time     int64  // Unix microseconds
	User     string // a record.Subject in text form; "" if the user is unknown
	Action   string // requested permission, such as tools.call
	Type     string // resource type, such as tool or upstream; "" if none
	Resource string // resource name, such as crm/delete_account
	Address  string // client address
	Agent    string // the client's user agent
	Details  Details
}

// Details holds the remaining fields of a Row.
type Details struct {
	Outcome   string // ok, tool_error, failed, refused, lost, or began (a second event follows)
	Error     string // error kind
	Role      string // role that allowed the request
	Endpoint  string // path that the client requested
	Session   string // identifies the session but cannot be used as its ID
	RequestID string
	Client    string // OAuth client, or the client's self-reported name
	Took      uint64 // in microseconds
	Bytes     uint64 // message size
	Times     uint64 // number of requests that the event represents, if more than one
	Arguments []byte // a JSON object
	Change    []byte // a record.ChangeRow, if the event was moved here from the replicated state
	Denial    string // reason why a policy rejected the request

	Guardrails string // a JSON list of their decisions
	Approval   string // ID of the approval that the request needed
	Task       string // ID of the task that the request created or addressed

	Cause          string // why the request failed, as a stable code
	UpstreamStatus string // the upstream's HTTP status, in decimal
	Rule           string // name of the rate limit that denied the request
	ErrorText      string // the upstream's message, if an audit rule asks for it
}

// Size limits for a Row, in bytes.
const (
	MaxRow  = 64 << 10 // encoded size
	maxText = 1 << 10  // per string, applied only to an event that exceeds MaxRow
)

// ID returns the ID of the event with the given number in a chain.
func ID(chain string, number uint64) string { return chain + "-" + strconv.FormatUint(number, 10) }

// Changes is the name of the chain of events that are stored in the cluster's replicated state.
const Changes = "s"

// ParseID parses an event ID. The chain name Changes never refers to a node.
func ParseID(text string) (chain string, number uint64, ok bool) {
	i := strings.LastIndexByte(text, '-')
	if i < 0 {
		return "", 0, false
	}
	number, err := strconv.ParseUint(text[i+1:], 10, 64)
	return text[:i], number, err == nil && number > 0 && record.ValidChain(text[:i]) == nil
}

// append appends the encoding of r to b: varints and length-prefixed strings in a fixed order.
// Later releases may add fields at the end, which earlier releases ignore.
func (r *Row) append(b []byte) []byte {
	d := &r.Details
	b = binary.AppendUvarint(b, r.Number)
	b = binary.AppendVarint(b, r.Time)
	for _, s := range r.texts() {
		b = append(binary.AppendUvarint(b, uint64(len(*s))), *s...)
	}
	for _, n := range [...]uint64{d.Took, d.Bytes, d.Times} {
		b = binary.AppendUvarint(b, n)
	}
	for _, s := range [...][]byte{d.Arguments, d.Change} {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	optional := []string{d.Denial, d.Guardrails, d.Approval, d.Task, d.Cause, d.UpstreamStatus, d.Rule, d.ErrorText}
	for len(optional) > 0 && optional[len(optional)-1] == "" {
		optional = optional[:len(optional)-1]
	}
	for _, s := range optional {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}

// encode returns the encoding of r. If it would exceed MaxRow, encode drops the arguments and
// truncates long strings. If that is not enough, it also drops Change and Guardrails.
func (r *Row) encode() []byte {
	b := r.append(make([]byte, 0, 256))
	if len(b) <= MaxRow {
		return b
	}
	short := *r
	d := &short.Details
	d.Arguments = nil
	for _, s := range short.texts() {
		*s = safetext.Truncate(*s, maxText, "")
	}
	if b = short.append(b[:0]); len(b) > MaxRow {
		d.Change, d.Guardrails = nil, ""
		b = short.append(b[:0])
	}
	return b
}

// texts returns the string fields of r in encoding order.
func (r *Row) texts() [13]*string {
	d := &r.Details
	return [...]*string{
		&r.User, &r.Action, &r.Type, &r.Resource, &r.Address, &r.Agent,
		&d.Outcome, &d.Error, &d.Role, &d.Endpoint, &d.Session, &d.RequestID, &d.Client,
	}
}

// Peek returns the time and user of an encoded event without decoding the rest.
func Peek(encoded []byte) (at int64, user []byte) {
	f := fields{rest: encoded}
	f.uint()
	at = f.int()
	return at, f.bytes()
}

var errRow = errors.New("cannot decode an audit event")

// parseRow decodes an event.
func parseRow(data []byte) (Row, error) {
	var r Row
	d := &r.Details
	f := fields{rest: data}
	r.Number, r.Time = f.uint(), f.int()
	for _, s := range r.texts() {
		*s = string(f.bytes())
	}
	d.Took, d.Bytes, d.Times = f.uint(), f.uint(), f.uint()
	d.Arguments, d.Change = f.copied(), f.copied()
	if f.bad {
		return Row{}, errRow
	}
	for _, optional := range [...]*string{&d.Denial, &d.Guardrails, &d.Approval, &d.Task, &d.Cause, &d.UpstreamStatus, &d.Rule, &d.ErrorText} {
		*optional = string(f.bytes())
	}
	return r, nil
}

// fields decodes the output of Row.append.
type fields struct {
	rest []byte
	bad  bool
}

func (f *fields) uint() uint64 {
	n, size := binary.Uvarint(f.rest)
	if size <= 0 {
		f.bad, f.rest = true, nil
		return 0
	}
	f.rest = f.rest[size:]
	return n
}

func (f *fields) int() int64 {
	n, size := binary.Varint(f.rest)
	if size <= 0 {
		f.bad, f.rest = true, nil
		return 0
	}
	f.rest = f.rest[size:]
	return n
}

func (f *fields) bytes() []byte {
	n := f.uint()
	if n > uint64(len(f.rest)) {
		f.bad, f.rest = true, nil
		return nil
	}
	s := f.rest[:n]
	f.rest = f.rest[n:]
	return s
}

// copied is like bytes but returns a copy, or nil if the field is empty.
func (f *fields) copied() []byte {
	if s := f.bytes(); len(s) > 0 {
		return append([]byte(nil), s...)
	}
	return nil
}
