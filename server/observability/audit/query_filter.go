package audit

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// A Filter selects audit events. A zero field matches every event.
type Filter struct {
	Since   int64    `cbor:"1,keyasint,omitempty"` // inclusive, in Unix µs
	Until   int64    `cbor:"2,keyasint,omitempty"` // exclusive, in Unix µs
	Users   []string `cbor:"3,keyasint,omitempty"` // any of user:ISSUER#NAME, node:NAME, "" (anonymous); or one issuer:ISSUER or client:ISSUER#ID
	Action  string   `cbor:"4,keyasint,omitempty"` // a permission as in roles, with an optional wildcard at one end
	On      string   `cbor:"5,keyasint,omitempty"` // a pattern for record.ParseResource
	Outcome string   `cbor:"6,keyasint,omitempty"`
	Text    string   `cbor:"7,keyasint,omitempty"` // words that the event must show; see textMatcher

	// Chain and Number select a single event by ID.
	Chain  string `cbor:"8,keyasint,omitempty"`
	Number uint64 `cbor:"9,keyasint,omitempty"`

	// A list matches any of its values.
	Outcomes    []string `cbor:"10,keyasint,omitempty"`
	Causes      []string `cbor:"11,keyasint,omitempty"` // can include subcauses and "errors"
	Denials     []string `cbor:"12,keyasint,omitempty"`
	IDs         []string `cbor:"13,keyasint,omitempty"` // of requests or tasks
	Guardrail   string   `cbor:"14,keyasint,omitempty"`
	Calls       bool     `cbor:"15,keyasint,omitempty"` // only the events of calls
	HiddenReads []string `cbor:"16,keyasint,omitempty"` // admin operations to omit unless they were denied
	Failures    bool     `cbor:"17,keyasint,omitempty"` // only the events of calls and of other failed MCP requests
	Changes     bool     `cbor:"18,keyasint,omitempty"` // only configuration changes
	Names       bool     `cbor:"19,keyasint,omitempty"` // Text also matches the names of users and clients
}

// Outcomes lists the possible outcomes of an event.
var Outcomes = []string{"ok", "tool_error", "failed", "refused", "lost", "began"}

// Actions lists the actions of messages, commands and the node's own events. Admin operations are named after
// their permissions.
var Actions = func() []string {
	list := append(fsm.Actions(), "audit.missing", "audit.begin", "audit.trim", "signins.exchange", repeatedResult, sandboxConnect)
	for _, a := range slices.AppendSeq([]action{deleteAction, listening, unreadAction, anonymousAction, notification, responseAction, other}, maps.Values(actions)) {
		list = append(list, a.name)
	}
	slices.Sort(list)
	return slices.Compact(list)
}()

// A matcher is a compiled Filter.
type matcher struct {
	Filter
	on      *record.Pattern // nil matches every target
	issuer  string          // required prefix of the user; "" matches all
	client  string          // required OAuth client; "" matches all
	users   []record.Hash   // hashes of Users, for skipping blocks
	needles [][]byte        // substrings of every matching event's encoding
	ids     map[string]bool // the set of IDs
}

func (f *Filter) matcher() (*matcher, error) {
	m := &matcher{Filter: *f}
	if f.On != "" {
		p, err := record.ParseResource(f.On)
		if err != nil {
			return nil, err
		}
		m.on = &p
		m.needName(p)
		if p.OneServer() {
			m.need(p.Server)
		}
	}
	if err := m.of(f.Users); err != nil {
		return nil, err
	}
	m.need(strings.Trim(f.Action, "*"))
	if f.Outcome != changed {
		m.need(f.Outcome)
	}
	m.need(f.Guardrail)
	if len(f.IDs) == 1 {
		m.need(f.IDs[0])
	}
	m.ids = make(map[string]bool, len(f.IDs))
	for _, id := range f.IDs {
		m.ids[id] = true
	}
	if f.Chain == auditstore.Changes { // the event was moved to a node's chain
		number, err := record.Encode(f.Number)
		if err != nil {
			return nil, err
		}
		m.needles = append(m.needles, append([]byte{1}, number...)) // the first field of a record.ChangeRow
	}
	return m, nil
}

// of compiles the user filter.
func (m *matcher) of(users []string) error {
	for _, text := range users {
		if text != "" && text != record.DirectoryOwner && !strings.HasPrefix(text, record.NodeIssuer+":") {
			s, err := record.ParseSubject(text)
			switch {
			case err != nil:
				return err
			case s.Kind == record.SubjectIssuer && len(users) == 1:
				m.Users, m.issuer = nil, record.UserOf(record.Principal{Issuer: s.Issuer}).String()
				m.need(m.issuer)
				return nil
			case s.Kind == record.SubjectClient && len(users) == 1:
				m.Users, m.client = nil, s.Name
				m.need(m.client)
				return nil
			case s.Kind != record.SubjectUser:
				return fault.New(fault.Invalid, "cannot filter by %.80q: audit events do not record membership", text).
					WithHint("use user:ISSUER#NAME, issuer:ISSUER, client:ISSUER#ID, node:NAME, or \"nobody\" for requests without credentials")
			}
		}
		m.users = append(m.users, record.ErasureOf(text))
	}
	if len(users) == 1 {
		m.need(users[0])
	}
	return nil
}

func (m *matcher) need(text string) {
	if text != "" {
		m.needles = append(m.needles, []byte(text))
	}
}

// needName requires the parts of p's name that every matching event contains. Events have the
// upstream's name of a tool, in which an underscore can be another character.
func (m *matcher) needName(p record.Pattern) {
	if p.What != record.PatternTool {
		m.need(p.Name)
		return
	}
	for part := range strings.FieldsFuncSeq(p.Name, func(r rune) bool { return r == '*' || r == '_' }) {
		m.need(part)
	}
}

// mayMatchBlock reports whether a block could contain matching events, ignoring the time range.
func (m *matcher) mayMatchBlock(h *auditstore.Head) bool {
	if len(m.users) > 0 && !slices.ContainsFunc(m.users, h.MayHave) {
		return false
	}
	return m.Chain == "" || m.Chain == auditstore.Changes || m.Number >= h.First && m.Number <= h.Last()
}

// mayMatch reports whether an encoded event could match. It is much
// faster than decoding.
func (m *matcher) mayMatch(encoded []byte) bool {
	if len(m.Users) > 0 {
		_, user := auditstore.Peek(encoded)
		if !slices.ContainsFunc(m.Users, func(wanted string) bool { return wanted == string(user) }) {
			return false
		}
	}
	for _, needle := range m.needles {
		if !bytes.Contains(encoded, needle) {
			return false
		}
	}
	return true
}

// match reports whether an event that passed mayMatch matches the filter.
func (m *matcher) match(row *adminapi.AuditRow) bool {
	if m.Chain != "" && row.ID != auditstore.ID(m.Chain, m.Number) {
		return false
	}
	at := row.Timestamp.UnixMicro()
	return at >= m.Since && (m.Until == 0 || at < m.Until) &&
		(len(m.Users) == 0 || slices.Contains(m.Users, row.User)) &&
		strings.HasPrefix(row.User, m.issuer) &&
		(m.client == "" || row.Details.Client == m.client) &&
		(m.Action == "" || record.Permits(m.Action, row.Action)) &&
		(m.Outcome == "" || row.Details.Outcome == m.Outcome) &&
		(m.on == nil || covers(*m.on, patternOf(row))) &&
		m.matchDetails(row)
}

// matchDetails applies the filters on the details of an event.
func (m *matcher) matchDetails(row *adminapi.AuditRow) bool {
	d := &row.Details
	if d.Endpoint == adminEndpoint && d.Outcome != "refused" && slices.Contains(m.HiddenReads, row.Action) {
		return false
	}
	byGuardrail := func(g adminapi.GuardrailDecision) bool { return g.Guardrail == m.Guardrail }
	return (!m.Calls || isCall(row.Action)) &&
		(!m.Changes || d.Endpoint == "" && d.Outcome == changed) && // see also search.add
		(!m.Failures || isCall(row.Action) || m.matchFailure(row)) &&
		(len(m.Outcomes) == 0 || slices.Contains(m.Outcomes, d.Outcome)) &&
		(len(m.Denials) == 0 || slices.Contains(m.Denials, d.Denial)) &&
		(len(m.IDs) == 0 || m.ids[d.RequestID] || m.ids[d.Task]) &&
		(m.Guardrail == "" || slices.ContainsFunc(d.Guardrails, byGuardrail)) &&
		(len(m.Causes) == 0 || d.Endpoint != adminEndpoint && (m.matchCause(outcomeOf(d).Code()) || slices.Contains(m.Causes, d.Subcause)))
}

func (m *matcher) matchCause(code string) bool {
	return slices.Contains(m.Causes, code) || callcause.IsError(code) && slices.Contains(m.Causes, callcause.Errors)
}

// covers reports whether p selects the resource of an event. The current catalog says
// nothing about past events, so a tool is matched by its own name and its sanitized name.
func covers(p, on record.Pattern) bool {
	if p.What == record.PatternTool && on.What == record.PatternTool {
		return p.CoversTool(record.NameLookup(nil).Tool(on.Server, on.Name))
	}
	return on.Within(p)
}

// patternOf returns the target of an event as a pattern.
func patternOf(row *adminapi.AuditRow) record.Pattern {
	p := record.Pattern{What: record.PatternKind(row.ResourceType), Name: row.ResourceID}
	switch p.What {
	case record.PatternTool, record.PatternPrompt, record.PatternResource:
		p.Server, p.Name, _ = strings.Cut(row.ResourceID, "/")
	}
	return p
}
