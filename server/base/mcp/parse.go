package mcp

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// MaxBatch is the maximum number of messages in a batch.
const MaxBatch = 256

// maxMethod is the maximum length of a method name, in bytes.
const maxMethod = 256

// Limits sets the size limits and the strictness of parsing.
type Limits struct {
	Bytes int // maximum size of a message or batch
	Depth int // maximum nesting of arrays and objects

	// Lenient repairs malformed output from servers, so that one bad tool does not invalidate a
	// whole list. The last of duplicate members wins, values nested deeper than Depth become null,
	// invalid UTF-8 in names is replaced, a null result becomes empty, and a malformed error is
	// wrapped in an error object. Repairs reports the locations.
	Lenient bool
}

// MaxInbound is the highest size limit that a node can have for messages from clients, in bytes.
const MaxInbound = 64 << 20

// The default limits for messages from clients, and the limits for messages from upstreams.
var (
	Inbound      = Limits{Bytes: 4 << 20, Depth: 64}
	FromUpstream = Limits{Bytes: 16 << 20, Depth: 256, Lenient: true}
)

// Relayed returns l for a client's message whose size is checked where it enters the cluster. It
// leaves room for the members that the gateway adds.
func (l Limits) Relayed() Limits {
	l.Bytes = MaxInbound + 1<<20
	return l
}

// Parse parses one message. The message retains data, which must not be modified afterward.
//
// Parse rejects:
//   - Duplicate names in an object, at any depth.
//   - Names in the envelope, or of params that affect routing and authorization, that differ from a
//     known name only in case or that contain control characters. A case-insensitive parser would
//     see a different message.
//   - IDs that are not strings or integers.
//   - A response with both a result and an error.
//
// A byte order mark is skipped. Invalid UTF-8 and unpaired surrogates in strings are replaced with
// U+FFFD and reported by Repairs.
//
// The error is always an *Error with code CodeParse or CodeInvalidRequest, and states the location.
// Its ID is set if the rejected message's ID could be determined.
func Parse(data []byte, l Limits) (*Message, error) {
	if m := l.scan(data); m != nil {
		return l.checked(m)
	}
	data, repairs, err := l.read(data)
	if err != nil {
		return nil, err
	}
	if data[0] != '{' {
		return nil, invalidJSONError("", "a message must be an object")
	}
	return l.message(data, repairs)
}

// ParseAny parses one message or a batch of 1 to MaxBatch messages, for protocol versions that have
// batches. One invalid message rejects the whole batch.
func ParseAny(data []byte, l Limits) (list []*Message, batch bool, err error) {
	if m := l.scan(data); m != nil {
		m, err := l.checked(m)
		return []*Message{m}, false, err
	}
	data, repairs, err := l.read(data)
	if err != nil {
		return nil, false, err
	}
	if data[0] == '{' {
		m, err := l.message(data, repairs)
		return []*Message{m}, false, err
	}
	if data[0] != '[' {
		return nil, false, invalidJSONError("", "a message must be an object, or an array of objects")
	}
	for element := range strictjson.Elements(data) {
		if len(list) == MaxBatch {
			return nil, true, invalidJSONError("", "a batch must have at most %d messages", MaxBatch)
		}
		if element[0] != '{' {
			return nil, true, invalidJSONError("", "message %d of the batch is not an object", len(list))
		}
		// Copy the element, so that retaining one message does not retain the whole batch.
		m, err := l.message(bytes.Clone(element), within(repairs, fmt.Sprintf("/%d", len(list))))
		if err != nil {
			return nil, true, err
		}
		list = append(list, m)
	}
	if len(list) == 0 {
		return nil, true, invalidJSONError("", "a batch must not be empty")
	}
	return list, true, nil
}

// read validates or repairs data, and returns it on one line without surrounding white space.
func (l Limits) read(data []byte) ([]byte, []strictjson.Repair, error) {
	if len(data) > l.Bytes {
		return nil, nil, invalidJSONError("", "larger than the limit of %d bytes", l.Bytes)
	}
	rules := strictjson.Rules{Depth: l.Depth}
	err := rules.Valid(data)
	if err == nil {
		whole := len(data)
		data = bytes.Trim(bytes.TrimPrefix(data, byteOrderMark), " \t\r\n")
		if len(data) < whole/2 {
			data = bytes.Clone(data) // do not retain a large amount of padding
		}
		if hasLineBreak(data) {
			data = strictjson.Compact(data)
		}
		return data, nil, nil
	}
	tolerance := strictjson.MendStrings
	if l.Lenient {
		tolerance = strictjson.MendStructure
	}
	mended, repairs, err := rules.Mend(data, tolerance)
	if err != nil {
		return nil, nil, unreadable(err)
	}
	return mended, repairs, nil
}

var byteOrderMark = []byte("\xef\xbb\xbf")

// unreadable returns the error for a message that is not strictly valid JSON.
func unreadable(err error) *Error {
	code := CodeParse
	if errors.Is(err, strictjson.ErrDuplicateName) || errors.Is(err, strictjson.ErrTooDeep) {
		code = CodeInvalidRequest
	}
	return &Error{Code: code, Message: "cannot parse the message: " + err.Error()}
}

// invalidJSONError returns the error for JSON that is not a valid message.
func invalidJSONError(id ID, format string, args ...any) *Error {
	return &Error{Code: CodeInvalidRequest, Message: "message rejected: " + fmt.Sprintf(format, args...), ID: id}
}

// within returns the repairs under path, with paths relative to it.
func within(repairs []strictjson.Repair, path string) []strictjson.Repair {
	var out []strictjson.Repair
	for _, r := range repairs {
		if rest, ok := strings.CutPrefix(r.Path, path); ok && (rest == "" || rest[0] == '/') {
			out = append(out, strictjson.Repair{Path: rest, Reason: r.Reason})
		}
	}
	return out
}

// message parses the envelope of a valid JSON object.
func (l Limits) message(data []byte, repairs []strictjson.Repair) (*Message, error) {
	m := &Message{wire: data, repairs: repairs}
	if err := m.find(); err != nil {
		return nil, err
	}
	return l.checked(m)
}

// checked completes a message whose parts have been located, or rejects its envelope.
func (l Limits) checked(m *Message) (*Message, error) {
	if err := m.dropNulls(); err != nil {
		return nil, err
	}
	id, idErr := m.readID()
	m.id = id
	if version := m.part(partVersion); string(version) != `"2.0"` {
		return nil, invalidJSONError(id, `"jsonrpc" must be "2.0"`)
	}
	if idErr != nil {
		return nil, idErr
	}
	var err error
	if m.parts[partMethod].none() {
		err = m.readResponse(l)
	} else {
		err = m.readCall(l)
	}
	if err != nil {
		return nil, err
	}
	return m, nil
}

// find locates the parts of m.
func (m *Message) find() error {
	for member := range strictjson.Members(m.wire) {
		p, known := partOf(member.Name)
		if known {
			m.parts[p] = span{member.At, member.At + len(member.Value)}
			continue
		}
		if err := lookalike(member.Name, partNames[:]); err != nil {
			return err
		}
	}
	return nil
}

// partOf returns the part with the given quoted name.
func partOf(quoted []byte) (part, bool) {
	for p, name := range partNames {
		if string(quoted) == name {
			return part(p), true
		}
	}
	return 0, false
}

// readID parses the ID. It can be absent, or null in an error response.
func (m *Message) readID() (ID, error) {
	raw := m.part(partID)
	if raw == nil {
		return "", nil
	}
	if raw[0] == 'n' && m.parts[partMethod].none() && !m.parts[partError].none() {
		return "", nil
	}
	id, ok := ParseID(raw)
	if !ok {
		return "", invalidJSONError("", `"id" must be a string or an integer of at most %d bytes`, MaxID)
	}
	return id, nil
}

// readCall parses a request or notification.
func (m *Message) readCall(l Limits) error {
	if !m.parts[partResult].none() || !m.parts[partError].none() {
		return invalidJSONError(m.id, "it has both a method and a result or an error")
	}
	method, ok := methodOf(m.part(partMethod))
	if !ok || method == "" || len(method) > maxMethod {
		return invalidJSONError(m.id, `"method" must be a string of 1 to %d bytes`, maxMethod)
	}
	m.method, m.kind = method, KindRequest
	if m.id == "" {
		m.kind = KindNotification
	}
	params := m.Params()
	if params == nil {
		return nil
	}
	if params[0] != '{' {
		return invalidJSONError(m.id, `"params" must be an object`)
	}
	if l.Lenient {
		return nil
	}
	return m.checkParams(params)
}

// checkParams rejects names that resemble a name in routingNames.
func (m *Message) checkParams(params []byte) error {
	for member := range strictjson.Members(params) {
		if err := lookalike(member.Name, routingNames); err != nil {
			err.ID = m.id
			return err
		}
	}
	return nil
}

// routingNames holds the quoted names in params on which routing and authorization depend.
var routingNames = []string{
	`"_meta"`, `"name"`, `"uri"`, `"arguments"`, `"ref"`, `"taskId"`, `"requestId"`, `"progressToken"`,
	`"level"`, `"cursor"`, `"notifications"`, `"inputResponses"`, `"requestState"`, `"protocolVersion"`, `"capabilities"`,
}

// lookalike rejects a quoted name that another parser could mistake for a known name, because it
// differs only in case or escaping. It also rejects control characters, which some parsers strip.
func lookalike(quoted []byte, known []string) *Error {
	plain := quoted
	if bytes.IndexByte(quoted, '\\') >= 0 {
		text, _ := strictjson.Text(quoted)
		if strings.ContainsFunc(text, unicode.IsControl) {
			return invalidJSONError("", "the name %s contains control characters", quoted)
		}
		plain = strictjson.AppendQuote(nil, text)
	}
	for _, name := range known {
		if len(plain) < len(name) || !bytes.EqualFold(plain, []byte(name)) {
			continue
		}
		if string(quoted) != name {
			return invalidJSONError("", "the name %s must be written as %s", truncate(quoted), name)
		}
		return nil
	}
	return nil
}

// truncate truncates input for use in an error message.
func truncate(input []byte) []byte { return input[:min(len(input), 64)] }

// methodOf decodes a method name. Known methods do not allocate.
func methodOf(raw []byte) (string, bool) {
	if len(raw) > 2 {
		if method, ok := methods[string(raw[1:len(raw)-1])]; ok && raw[0] == '"' {
			return method, true
		}
	}
	return strictjson.Text(raw)
}

// readResponse parses a result or error response.
func (m *Message) readResponse(l Limits) error {
	hasResult, hasError := !m.parts[partResult].none(), !m.parts[partError].none()
	switch {
	case hasResult && hasError:
		return invalidJSONError(m.id, "it has both a result and an error")
	case hasError:
		m.kind = KindFailure
		return m.readError(l)
	case !hasResult:
		return invalidJSONError(m.id, "it has no method, result or error")
	case m.id == "":
		return invalidJSONError("", "a result must have an id")
	}
	m.kind = KindResult
	switch result := m.Result(); {
	case result[0] == '{':
		return nil
	case result[0] == 'n' && l.Lenient:
		m.repair(partResult, []byte("{}"))
		return nil
	default:
		return invalidJSONError(m.id, `"result" must be an object`)
	}
}

// readError parses the error of an error response.
func (m *Message) readError(l Limits) error {
	raw := m.part(partError)
	e, ok := parseError(raw)
	if !ok && !l.Lenient {
		return invalidJSONError(m.id, `"error" must be an object with an integer "code" and a string "message"`)
	}
	if !ok {
		e = &Error{Code: CodeInternal, Message: "the server responded with a malformed JSON-RPC error", Data: raw}
		m.repair(partError, e.encode())
	}
	m.failure = e
	return nil
}

// dropNulls removes a null method, result or error that accompanies another of the three. Some
// libraries write {"result":{},"error":null}, and some parsers reject it.
func (m *Message) dropNulls() error {
	kinds, present := [...]part{partMethod, partError, partResult}, 0
	for _, p := range kinds {
		if !m.parts[p].none() {
			present++
		}
	}
	for _, p := range kinds {
		if present < 2 || string(m.part(p)) != "null" {
			continue
		}
		present--
		m.wire, m.parts = WithoutField(m.wire, strings.Trim(partNames[p], `"`)), [partCount]span{}
		if err := m.find(); err != nil {
			return err
		}
	}
	return nil
}

// repair replaces one part during parsing and records the repair.
func (m *Message) repair(p part, value []byte) {
	repairs := append(m.repairs, strictjson.Repair{Path: "/" + strings.Trim(partNames[p], `"`), Reason: strictjson.ErrValue})
	*m = *m.with(p, value)
	m.repairs = repairs
}
