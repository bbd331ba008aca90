package events

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// auditView opens a linearizable view by default. Without a leader it falls back to the local
// state, because the audit log matters most during an outage. The second result then describes what
// may be missing.
func auditView(ctx context.Context, c *operation.Call, o adminapi.ReadOptions) (*fsm.View, string, adminapi.Info, error) {
	view, info, err := c.View(ctx, o, adminapi.Linearizable)
	if fault.Of(err) != fault.NoLeader || o.Consistency != 0 {
		return view, "", info, err
	}
	o.Consistency = adminapi.Any
	view, info, err = c.View(ctx, o, adminapi.Any)
	return view, "the cluster has no leader: this node may not have the latest configuration changes", info, err
}

// Audit returns one page of the events that r selects.
func (h *Handlers) Audit(ctx context.Context, c *operation.Call, r *adminapi.AuditRequest) (adminapi.AuditPage, adminapi.Info, error) {
	page := adminapi.AuditPage{Page: adminapi.Page[adminapi.AuditRow]{Items: []adminapi.AuditRow{}}}
	q, misspelled, err := h.auditQuery(ctx, c, r)
	if err != nil {
		return page, adminapi.Info{}, err
	}
	view, missing, info, err := auditView(ctx, c, r.ReadOptions)
	if err != nil {
		return page, info, err
	}
	defer view.Close()
	find := h.Reader.Find
	if r.Calls {
		find = h.Reader.Calls
		if page.Omitted, err = audit.OmittedCalls(view); err != nil {
			return page, info, err
		}
	}
	if misspelled != nil && r.Cursor == "" && !h.anyMatch(ctx, view, audit.Filter{Action: q.Filter.Action, Users: q.Filter.Users}) {
		return page, adminapi.Info{}, misspelled
	}
	found, err := find(ctx, view, q)
	if err != nil {
		return page, info, err
	}
	for _, f := range found.Rows {
		page.Items = append(page.Items, f.Row)
	}
	if missing != "" {
		page.Missing = append(page.Missing, missing)
	}
	page.Missing = append(page.Missing, found.Missing...)
	if found.Reached != nil {
		page.Next, page.Searched = cursorOf(found.Reached), adminapi.TimeOf(time.UnixMicro(found.Reached.Time))
		if found.Reached.Time == math.MaxInt64 { // a busy node has not started, and clients cannot parse that year
			page.Searched = adminapi.TimeOf(time.Now())
		}
	}
	return page, info, nil
}

// anyMatch reports whether a search finds an event that matches f.
func (h *Handlers) anyMatch(ctx context.Context, view *fsm.View, f audit.Filter) bool {
	found, err := h.Reader.Find(ctx, view, &audit.Query{Limit: 1, Filter: f})
	return err == nil && len(found.Rows) > 0
}

// generatedID matches the IDs that nodes give to requests and tasks.
var generatedID = regexp.MustCompile(`^([0-9a-f]{8}-[0-9a-z]+|t-[0-9a-f]{32})$`)

// auditQuery validates r and resolves the names in its filter. misspelled describes an action or an issuer that
// this node does not know. It is an error only if no event has that name, because the log can come from another
// release or configuration.
func (h *Handlers) auditQuery(ctx context.Context, c *operation.Call, r *adminapi.AuditRequest) (q *audit.Query, misspelled, err error) {
	if r.Limit > adminapi.MaxAuditRows {
		return nil, nil, fault.InvalidValue("limit", "%d: must be at most %d", r.Limit, adminapi.MaxAuditRows)
	}
	q = &audit.Query{Oldest: r.Oldest, Limit: int(r.Limit), Filter: audit.Filter{Text: r.Text, Names: c.CheckReadsUsers() == nil}}
	if q.Limit == 0 {
		q.Limit = adminapi.DefaultListLimit
	}
	if r.Since != 0 {
		q.Filter.Since = r.Since.Time().UnixMicro()
	}
	if r.Until != 0 {
		q.Filter.Until = r.Until.Time().UnixMicro()
	}
	if r.Since != 0 && r.Until != 0 && r.Until <= r.Since {
		return nil, nil, fault.InvalidValue("until", "%v: must be later than since %v", r.Until, r.Since)
	}
	if err := setDetailFilters(&q.Filter, &r.AuditFilter); err != nil {
		return nil, nil, err
	}
	if id := strings.TrimSpace(r.Text); r.Calls && r.RequestID == "" && generatedID.MatchString(id) { // uses the index, and finds routine failures
		q.Filter.Text, q.Filter.IDs = "", []string{id}
	}
	if r.Action != "" {
		q.Filter.Action, misspelled = r.Action, knownAction(r.Action)
	}
	if r.User != "" || r.Resource != "" {
		n, err := h.Names.NewResolver(ctx, c)
		if err != nil {
			return nil, nil, err
		}
		if q.Filter.Users, err = auditUsers(n, r.User); err != nil {
			s, invalid := record.ParseSubject(lookup.WithKind(r.User))
			if invalid != nil || s.Kind != record.SubjectUser || fault.Of(err) != fault.Invalid {
				return nil, nil, err
			}
			if q.Filter.Users = []string{s.String()}; s.Issuer != record.SCIMIssuer {
				misspelled = err
			}
		}
		if r.Resource != "" {
			if q.Filter.On, err = n.Pattern("resource", r.Resource); err != nil {
				return nil, nil, err
			}
		}
	}
	q.After, err = parseCursor(r.Cursor)
	return q, misspelled, err
}

// auditUsers returns the users that a user filter matches. A bare name matches that name at every
// issuer, and the API token of that name.
func auditUsers(n *lookup.Resolver, text string) ([]string, error) {
	switch {
	case text == "":
		return nil, nil
	case text == "nobody":
		return []string{""}, nil
	case strings.HasPrefix(text, record.NodeIssuer+":"), text == record.DirectoryOwner:
		return []string{text}, nil
	case strings.HasPrefix(text, string(record.SubjectEmail)+":"):
		user, err := n.FindUser(text)
		return []string{audit.UserOf(user)}, err
	case strings.HasPrefix(text, lookup.TokenPrefix) || strings.ContainsAny(text, ":#"):
		user, err := n.AuditSubject("user", text)
		return []string{user}, err
	}
	users := []string{lookup.TokenUser(text)}
	for _, url := range n.Names.Issuers {
		users = append(users, audit.UserOf(record.Principal{Issuer: url, Subject: text}))
	}
	return n.AuditUsersCalled(text, users)
}

// knownAction rejects an action that is not in the tables of the code that writes events.
// A misspelled action would match nothing and wrongly suggest that nothing happened.
func knownAction(text string) error {
	known := slices.Concat(operation.Permissions(), audit.Actions)
	known = slices.DeleteFunc(known, func(one string) bool { return one == access.MayGrant }) // its uses are audited as access.change
	if slices.ContainsFunc(known, func(one string) bool { return record.Permits(text, one) }) {
		return nil
	}
	for _, one := range known {
		if noun, verb, ok := strings.Cut(one, "."); ok {
			known = append(known, noun+".*", "*."+verb)
		}
	}
	err := unknownAs(fault.Invalid, "action", text, known)
	if record.Permits(text, access.MayGrant) {
		err.WithHint("changes to roles, grants and blocks are logged as access.change: filter by that action, or by resource=role/*")
	}
	return err
}

func unknownAs(kind fault.Kind, noun, name string, known []string) *fault.Error {
	e := lookup.Unknown(noun, name, known)
	e.Kind = kind
	return e
}

// cursorOf encodes p as a cursor: its time, followed by the event ID if it has one.
func cursorOf(p *audit.Position) string {
	if p.Chain == "" {
		return strconv.FormatInt(p.Time, 10)
	}
	return fmt.Sprintf("%d.%s", p.Time, auditstore.ID(p.Chain, p.Number))
}

func parseCursor(text string) (*audit.Position, error) {
	if text == "" {
		return nil, nil
	}
	at, id, row := strings.Cut(text, ".")
	p := new(audit.Position)
	var err error
	ok := true
	if p.Time, err = strconv.ParseInt(at, 10, 64); row {
		p.Chain, p.Number, ok = auditstore.ParseID(id)
	}
	if err != nil || !ok {
		return nil, fault.InvalidValue("cursor", "%.80q: must be the next value of a previous page", text).WithHint("omit the cursor to start from the first page")
	}
	return p, nil
}

func (h *Handlers) auditRow(ctx context.Context, c *operation.Call, r *adminapi.AuditRowRequest) (adminapi.AuditRow, adminapi.Info, error) {
	view, _, info, err := auditView(ctx, c, r.ReadOptions)
	if err != nil {
		return adminapi.AuditRow{}, info, err
	}
	defer view.Close()
	row, err := h.Reader.Row(ctx, view, r.ID)
	audit.SummarizeWith(view, &row)
	return row, info, err
}

func (h *Handlers) auditSettings(ctx context.Context, c *operation.Call, r *adminapi.AuditSettingsRequest) (adminapi.AuditState, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return adminapi.AuditState{}, info, err
	}
	defer view.Close()
	s, err := view.AuditSettings(0)
	if err != nil {
		return adminapi.AuditState{}, info, err
	}
	state := adminapi.AuditState{AuditSettings: adminapi.AuditSettingsOf(&s), Revision: s.Revision}
	if s.TotalsByDefault {
		state.DefaultUsage = string(record.UsageTotals)
	}
	state.Nodes, err = h.Reader.Rooms(ctx, view)
	for i := range state.Nodes {
		n := &state.Nodes[i]
		n.Lasts = state.KeepFor
		if n.Rate > 0 && n.Rows > 0 {
			perSecond := n.Rate * float64(n.Bytes) / float64(n.Rows)
			n.Lasts = min(n.Lasts, adminapi.Duration(min(float64(state.KeepBytes)/perSecond, 1e9)*1000))
		}
	}
	info.Revision = s.Revision
	return state, info, err
}

// storedAuditSettings returns the body that a patch of the audit settings changes.
func storedAuditSettings(view *fsm.View, _ operation.Request) (any, uint64, error) {
	settings, err := view.AuditSettings(0)
	if err != nil {
		return nil, 0, err
	}
	return adminapi.AuditSettingsOf(&settings), settings.Revision, nil
}

func (h *Handlers) putAuditSettings(ctx context.Context, c *operation.Call, r *adminapi.PutAuditSettingsRequest) (adminapi.Receipt, adminapi.Info, error) {
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	wanted := r.AuditSettings
	if r.RecordErrors != "" {
		if err := record.ValidAlias(r.RecordErrors); err != nil {
			return adminapi.Receipt{}, adminapi.Info{}, operation.WithField("record_errors", err)
		}
		wanted.Rules = adminapi.WithErrorText(r.Rules, r.RecordErrors)
	}
	settings, err := auditRecord(&wanted, n.AuditSubject, n.Pattern)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	command := &fsm.PutAuditSettings{Settings: settings, IfRevision: r.IfMatch}
	if r.IfMatch == 0 {
		view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
		if err != nil {
			return adminapi.Receipt{}, info, err
		}
		stored, err := view.AuditSettings(0)
		view.Close()
		if err != nil {
			return adminapi.Receipt{}, info, err
		}
		command.IfRevision = stored.Revision
	}
	return c.Write(ctx, r.WriteOptions, r, command)
}

// auditRecord validates s, resolves its names and converts it to the stored form.
func auditRecord(s *adminapi.AuditSettings, subject, pattern func(field, text string) (string, error)) (to record.AuditSettings, err error) {
	if s.KeepFor < 0 {
		return to, fault.InvalidValue("keep_for", "%v: must not be negative", s.KeepFor)
	}
	to = record.AuditSettings{Calls: s.Calls, MaxAge: uint64(s.KeepFor), MaxBytes: s.KeepBytes, Usage: record.UsageMode(s.Usage)}
	switch s.WhenFull {
	case adminapi.AuditDrop:
		to.Drop = true
	case "", adminapi.AuditRefuse:
	default:
		return to, fault.InvalidValue("when_full", "%.40q: must be refuse or drop", s.WhenFull)
	}
	for i, r := range s.Rules {
		rule := record.AuditRule{Level: record.AuditLevel(r.Level), Arguments: record.AuditArguments(r.Arguments), Fields: r.Fields, Before: r.Before, Errors: r.Errors}
		if r.Level == adminapi.AuditCalls {
			rule.Level = record.AuditCalls
		}
		if r.Arguments == adminapi.AuditNames {
			rule.Arguments = record.ArgumentNames
		}
		if rule.Subjects, err = lookup.ResolveEach(fmt.Sprintf("rules[%d].subjects", i), r.Subjects, subject); err != nil {
			return to, err
		}
		if rule.On, err = lookup.ResolveEach(fmt.Sprintf("rules[%d].on", i), r.On, pattern); err != nil {
			return to, err
		}
		to.Rules = append(to.Rules, rule)
	}
	return to, to.Validate()
}

func (h *Handlers) verifyAudit(ctx context.Context, c *operation.Call, _ *adminapi.VerifyAuditSpec) (adminapi.AuditVerification, adminapi.Info, error) {
	view, missing, info, err := auditView(ctx, c, adminapi.ReadOptions{})
	if err != nil {
		return adminapi.AuditVerification{}, info, err
	}
	defer view.Close()
	v, err := h.Reader.Verify(ctx, view)
	for i := range v.Chains {
		if v.Chains[i].Findings == nil {
			v.Chains[i].Findings = []adminapi.AuditFinding{}
		}
	}
	if missing != "" {
		v.Missing = append(v.Missing, missing)
	}
	return v, info, err
}

func (h *Handlers) hashAudit(_ context.Context, _ *operation.Call, r *adminapi.HashAuditSpec) (adminapi.HashedValue, adminapi.Info, error) {
	if len(r.Value) == 0 {
		return adminapi.HashedValue{}, adminapi.Info{}, fault.New(fault.Invalid, "value is missing").
			AtField("value").
			WithReason(fault.ReasonMissing).
			WithHint(`send {"value": "ARGUMENT VALUE"}`)
	}
	return adminapi.HashedValue{Hash: h.Reader.Hash(r.Value)}, adminapi.Info{}, nil
}

func auditKind() *objects.Kind {
	return objects.Singleton(&objects.Kind{
		Ops: adminapi.ObjectOps{Put: adminapi.OpPutAuditSettings, Show: adminapi.OpAuditSettings},
		Check: func(d *objects.Document) error {
			_, err := auditRecord(d.Value.(*adminapi.AuditSettings), lookup.OfflineSubject, lookup.OfflinePattern)
			return err
		},
		Put: func(p *objects.Planner, d *objects.Document, old *objects.Stored) error {
			return p.Run(adminapi.OpPutAuditSettings, &adminapi.PutAuditSettingsRequest{WriteOptions: old.IfMatch(), AuditSettings: *d.Value.(*adminapi.AuditSettings)})
		},
	}, (*fsm.View).AuditSettings, func(s *record.AuditSettings) (any, uint64) { return adminapi.AuditSettingsOf(s), s.Revision })
}
