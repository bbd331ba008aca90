package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// mergeRule is the mergeFunc of access rules and erasures. These records depend on each other, so
// package recovery intersects them together, and passes the result as Recovery.Commands.
func mergeRule[T any](*merging, *T, *T) {}

// mergeUpstream disables a removed upstream, so that a restore recovers its settings but not the
// access to it.
func mergeUpstream(m *merging, own, later *record.Upstream) {
	if own == nil {
		return
	}
	put := func() *PutUpstream {
		_, revision := m.t.upstream(own.Alias)
		return &PutUpstream{Upstream: *own, IfRevision: revision}
	}
	disable := "was disabled"
	if later == nil || later.Created != own.Created && own.Compare(later).Has(record.ClassAddress|record.ClassIdentity) { // the alias was reused
		later, disable = new(*own), "was removed (preserved by disabling it)"
		later.Disabled = true
	}
	if later.Disabled && !own.Disabled {
		own.Disabled = true
		m.restrict(disable, put(), "upstreams", "disable", own.Alias)
	}
	if ranksHigher(later.RequireSandbox, own.RequireSandbox, record.SandboxShield, record.SandboxStrict) && own.Transport == later.Transport {
		own.RequireSandbox = later.RequireSandbox
		m.restrict("requires the sandbox "+own.RequireSandbox, put(), "upstreams", "set", own.Alias, "--require-sandbox", own.RequireSandbox)
	}
	if !containsAll(later.ForwardHeaders, own.ForwardHeaders) {
		own.ForwardHeaders = slices.DeleteFunc(own.ForwardHeaders, func(name string) bool { return !slices.Contains(later.ForwardHeaders, name) })
		m.restrict("receives fewer client headers", put())
	}
	if withdrawPublicRules(own.Cache, later.Cache) { // first, because separate sessions rule out public results
		m.restrict("shares fewer cached results between users", put())
	}
	if sharesSession(own) && !sharesSession(later) && own.Transport == later.Transport {
		own.SessionMode, own.Recovery = later.SessionMode, later.Recovery // takeover requires a shared process
		m.restrict("no longer shares its session or process between users", put())
	}
	if pinned := ranksHigher(later.Pin, own.Pin, record.PinChanges, record.PinEverything); pinned && own.Transport == record.TransportClient && !own.Disabled {
		own.Disabled = true // it has no listing to pin
		m.restrict("was pinned to "+later.Pin+" (preserved by disabling it)", put(), "upstreams", "disable", own.Alias)
	} else if pinned && own.Transport != record.TransportClient {
		own.Pin = later.Pin
		m.preserve(Restriction, "was pinned to "+own.Pin, func() error {
			err := m.t.applyRecovered(put())
			if listing := m.t.slice(record.SliceID{Alias: own.Alias}); err == nil && listing != nil {
				m.t.setReviewBaseline(nil, listing) // the next listing would approve the changes since the point
			}
			return err
		}, "upstreams", "set", own.Alias, "--pin", own.Pin)
	}
	mergeOperations(m, own, later, put)
	if own.Balance != "" && (own.Balance != later.Balance || !slices.Equal(own.URLs(), later.URLs()) || !slices.Equal(own.Weights, later.Weights)) {
		m.list(Undone, "was changed, including its replicas or weights") // a drained replica gets traffic again
	}
}

func sharesSession(u *record.Upstream) bool {
	return u.SessionMode == record.ModeShared || u.SessionMode == "" && u.Transport == record.TransportStdio
}

// withdrawPublicRules makes each rule of own private unless it is public in later. It reports whether
// a rule has changed.
func withdrawPublicRules(own, later []record.CacheRule) (changed bool) {
	for i, rule := range own {
		if rule.Public && !slices.ContainsFunc(later, func(r record.CacheRule) bool { return r.Public && r.What == rule.What && r.Name == rule.Name }) {
			own[i].Public, changed = false, true
		}
	}
	return changed
}

func ranksHigher(a, b string, ascending ...string) bool {
	return slices.Index(ascending, a) > slices.Index(ascending, b)
}

func mergeVirtual(m *merging, own, later *record.Virtual) {
	if own == nil {
		return
	}
	var items []record.VirtualItem
	if later != nil {
		items = intersectItems(own.Items, later.Items)
	}
	switch {
	case later != nil && slices.Equal(items, own.Items):
	case len(items) == 0:
		m.restrict("was removed, or lost all of its items", &RemoveVirtual{Name: own.Name})
	default:
		own.Items = items
		m.restrict("was narrowed", &PutVirtual{Virtual: *own, IfRevision: own.Revision})
	}
}

func mergeReview(m *merging, own, later *record.Review) {
	if later == nil || !m.t.exists(record.ObjectID{Kind: record.KindUpstream, Name: later.Alias}) {
		return
	}
	own = cmp.Or(own, &record.Review{Alias: later.Alias})
	before := len(own.Rejected)
	for _, hash := range later.Rejected {
		if !slices.ContainsFunc(own.Rejected, func(other []byte) bool { return bytes.Equal(hash, other) }) {
			own.Rejected = append(own.Rejected, hash)
		}
	}
	if len(own.Rejected) == before {
		return
	}
	m.restrict("rejects more definitions", &ReviewItems{Review: *own, IfRevision: own.Revision})
	if u, revision := m.t.upstream(own.Alias); u != nil && u.Transport == record.TransportClient && !u.Disabled {
		u.Disabled = true // it has no listing to review
		m.restrict("cannot hold rejected definitions (preserved by disabling it)", &PutUpstream{Upstream: *u, IfRevision: revision}, "upstreams", "disable", own.Alias)
	}
}

func mergeHiddenTools(m *merging, own, later *record.HiddenTools) {
	if later == nil {
		return
	}
	own = cmp.Or(own, new(record.HiddenTools))
	added := missingHidingRules(own.Rules, later.Rules)
	var patterns []string
	for _, r := range added {
		if !r.Shown {
			patterns = append(patterns, r.Of)
		}
	}
	if len(patterns) > 0 {
		m.t.fail(own.Add(added...))
		m.restrict("gained "+strings.Join(patterns, ", "), &PutHiddenTools{Rules: own.Rules, IfRevision: own.Revision}, append([]string{"tools", "hide"}, patterns...)...)
	}
}

func mergeFirewall(m *merging, own, later *record.Firewall) {
	if later == nil {
		return
	}
	own = cmp.Or(own, new(record.Firewall))
	if both := intersectFirewalls(*own, *later); both.Deny != own.Deny || !slices.Equal(both.Rules, own.Rules) {
		m.restrict("denies more connections", &PutFirewall{Firewall: both, IfRevision: own.Revision})
	}
}

func mergeTaints(m *merging, own, later *record.Taints) {
	if later == nil {
		return
	}
	for _, taint := range later.Live(m.t.now) {
		if own != nil && slices.ContainsFunc(own.List, func(t record.Taint) bool { return t.Name == taint.Name && t.Expires >= taint.Expires }) {
			continue
		}
		m.id.Name = taint.Name + " " + taintName(later.Key)
		left := taint.Expires.Sub(m.t.now) + time.Millisecond - 1 // rounded up
		m.restrict("was set until "+taint.Expires.Time().Format(time.RFC3339), &PutTaint{Key: later.Key, Name: taint.Name, For: uint64(left.Milliseconds())})
	}
}

// mergeRevokedHash keeps an apply from bringing back a token that was both declared and revoked after
// the point. Only the change event with the same time has the token's name.
func mergeRevokedHash(m *merging, own, later *record.LogTime) {
	if own != nil {
		return
	}
	hash := m.key[len(m.kind.prefix):]
	m.id = record.ObjectID{Kind: "declared secret", Name: fmt.Sprintf("%.4x of %s", hash, cmp.Or(strings.Join(m.later.tokens[*later], " or "), "an API token"))}
	m.preserve(Restriction, "was revoked; remove it from the files", func() error {
		m.t.put(m.key, m.t.encode(later))
		m.t.addCount(tableRevokedHashCount.key(0), 1)
		return nil
	})
}

func stoppedByAdmin(s *record.Session) bool { return s.ByAdmin || s.Reason == record.EndedByAdmin }

func mergeSession(m *merging, own, later *record.Session) {
	if own == nil || !own.State.Live() || own.ByAdmin && later.State == record.Suspended {
		return
	}
	move := &MoveSession{ID: own.ID, To: later.State, ByAdmin: true, Reason: later.Reason}
	if own.State != move.To && !own.State.CanMove(move.To) {
		move.To = record.Dead
	}
	m.restrict("was "+later.Reason, move)
}

func mergeLimit(m *merging, own, later *record.Limit) {
	keepStricter(m, limits, own, later, limitCovers, func(name string, revision uint64) Command {
		later.Name = name
		return &PutLimit{Limit: *later, IfRevision: revision}
	})
}

// mergeObject implements the traits of the kinds in record.Kinds.
func mergeObject(m *merging, own, later *record.Object) {
	of := record.KindByName(m.kind.name)
	put := func(name string, revision uint64) Command {
		return &PutObject{Object: record.Object{Kind: of.ID, Name: name, Spec: later.Spec}, IfRevision: revision}
	}
	switch {
	case own != nil && later != nil && bytes.Equal(own.Spec, later.Spec):
	case of.Restore == record.RestoreCarryForward && later != nil:
		m.preserve(Carried, "was written", func() error {
			return m.putWithReferences(later, put(later.Name, cmp.Or(own, new(record.Object)).Revision))
		})
	case of.Access == record.EffectRestricts:
		if blocking := m.blockingInstead(own, later); blocking != nil {
			change := "blocks instead of redacting"
			if guardrailOf(own).MayChange {
				change = "no longer changes content"
			}
			m.restrict(change+", which would hide matches from a later guardrail", &PutObject{Object: *blocking, IfRevision: own.Revision})
			own = blocking
		}
		keepStricter(m, objectsOfKind(of), own, later, objectCovers, put)
	case of == record.SourceKind:
		mergeSource(m, own, later)
	case of == record.ListingKind && own != nil && later != nil:
		if listingNarrows(later, own) { // removing it would make editors disable the server
			m.restrict("was hidden from some users", put(own.Name, own.Revision))
		}
	case of.Access == record.EffectAllows && own != nil:
		m.restrict("was removed or changed", &RemoveObject{Kind: of.ID, Name: own.Name}, of.Plural, "rm", own.Name)
	}
}

// mergeSource disables a source that was disabled or removed. The predefined source is enabled if it
// has no object. If a source has stopped using the public registry, every restore disables it, because
// update checks start before an administrator can repeat the change. The later URL is never stored,
// since an intruder may have set it.
func mergeSource(m *merging, own, later *record.Object) {
	enabled := func(o *record.Object) (s record.Source, ok bool) {
		if o == nil {
			return record.Source{URL: record.OfficialSourceURL}, m.id.Name == record.OfficialSource
		}
		_ = record.Decode(o.Spec, &s) // a stored object is valid
		return s, !s.Disabled
	}
	s, wasEnabled := enabled(own)
	next, isEnabled := enabled(later)
	how, change := Restriction, "was disabled"
	if isPublicRegistry(s) {
		how = Carried
	}
	switch {
	case !wasEnabled:
		return
	case isEnabled && isPublicRegistry(s) && !isPublicRegistry(next):
		change = "was redirected (preserved by disabling it)"
	case isEnabled:
		return
	case later == nil:
		change = "was removed (preserved by disabling it)"
	}
	s.Disabled = true
	disabled := record.Object{Kind: record.SourceKind.ID, Name: m.id.Name}
	disabled.Spec, _ = record.Encode(&s) // it is plain data
	put := &PutObject{Object: disabled, IfRevision: cmp.Or(own, new(record.Object)).Revision}
	m.preserve(how, change, func() error { return m.putOwned(put) }, "sources", "put", m.id.Name, "--disabled")
}

func isPublicRegistry(s record.Source) bool {
	u, err := url.Parse(s.URL)
	return err == nil && strings.EqualFold("https://"+strings.TrimSuffix(u.Hostname(), "."), record.OfficialSourceURL)
}

func listingNarrows(later, own *record.Object) bool {
	var now, earlier record.Listing
	return record.Decode(later.Spec, &now) != nil || record.Decode(own.Spec, &earlier) != nil || now.Narrows(&earlier)
}

// blockingInstead returns a version of own that decides without changing content, or nil if none is needed.
// Changes run first. If own was removed or narrowed, it would thus hide content from the guardrails that
// have replaced it.
func (m *merging) blockingInstead(own, later *record.Object) *record.Object {
	g := guardrailOf(own)
	if g == nil || g.Observe || g.Action != record.ActionRedact && !g.MayChange || later != nil && objectCovers(later, own) || !m.hidesContent(g) {
		return nil
	}
	if g.In, g.MayChange = g.Inspects(), false; g.Action == record.ActionRedact {
		g.Action = record.ActionBlock
	}
	blocking := *own
	blocking.Spec, _ = record.Encode(g) // it was just decoded
	return &blocking
}

// hidesContent reports whether a guardrail of the later state decides on content that g can change.
func (m *merging) hidesContent(g *record.Guardrail) bool {
	for _, key := range slices.Sorted(maps.Keys(m.later.tables[m.kind.tables[0]])) {
		next := guardrailOf(laterRecord[record.Object](m, []byte(key)))
		if next == nil || next.Observe {
			continue
		}
		in := []string{g.Inspects(), next.Inspects()}
		opposite := slices.Contains(in, record.InArguments) && slices.Contains(in, record.InResults)
		decides := next.Action != record.ActionRedact && next.Action != record.ActionTruncate && (next.Detects() || next.External() || next.MaxSize != 0)
		reads := decides && !opposite || strings.Contains(next.When, "args") && in[0] != record.InResults
		if reads && (overlap(g.On, m.withVirtualItems(next.On)) || overlap(m.withVirtualItems(g.On), next.On)) {
			return true
		}
	}
	return false
}

// withVirtualItems adds to resources the items of the later virtual servers that they name.
func (m *merging) withVirtualItems(resources []string) []string {
	all := slices.Clone(resources)
	for _, key := range slices.Sorted(maps.Keys(m.later.tables[tableVirtual])) {
		if v := laterRecord[record.Virtual](m, []byte(key)); v != nil && overlap(resources, []string{"server/" + v.Name}) {
			for _, item := range v.Items {
				all = append(all, item.Of)
			}
		}
	}
	return all
}

// overlap reports whether two lists of resources can match the same item.
func overlap(first, second []string) bool {
	for _, a := range first {
		x, errA := record.ParseResource(a)
		for _, b := range second {
			if y, errB := record.ParseResource(b); errA != nil || errB != nil || x.Meets(y) {
				return true
			}
		}
	}
	return false
}

// guardrailOf returns the spec of o, or nil if o is not a guardrail.
func guardrailOf(o *record.Object) *record.Guardrail {
	if o == nil {
		return nil
	}
	spec, _ := o.Decode() // a stored object is valid
	g, _ := spec.(*record.Guardrail)
	return g
}

// keepStricter preserves a record of a kind whose records all apply together. If neither version
// covers the other, it stores the later version under a second name.
func keepStricter[T any](m *merging, c *collection[T], own, later *T, covers func(a, b *T) bool, put func(name string, revision uint64) Command) {
	if later == nil {
		return
	}
	name, change := m.id.Name, "was added"
	if own != nil {
		change = "was tightened"
	}
	for n := 1; own != nil; n++ {
		if covers(own, later) {
			return
		}
		if covers(later, own) {
			break
		}
		suffix := fmt.Sprintf("-kept-%d", n)
		name = m.id.Name[:min(len(m.id.Name), record.MaxName-len(suffix))] + suffix
		change = "was changed (preserved by adding the later version as " + name + ")"
		own, _ = c.find(m.t, name)
	}
	_, revision := c.find(m.t, name)
	m.preserve(Restriction, change, func() error { return m.putWithReferences(later, put(name, revision)) })
}

// putWithReferences applies c, which stores v, and adds the missing credentials that v refers to.
func (m *merging) putWithReferences(v any, c Command) error {
	if err := m.putOwned(c); err != nil {
		return err
	}
	for _, id := range referencesOf(v) {
		if id.Kind != record.KindCredential || m.t.exists(id) {
			continue
		}
		needed := laterRecord[record.Credential](m, credentials.keyOf(0, id.Name))
		if needed == nil {
			continue
		}
		needed.Token, needed.TokenExpires = nil, 0
		err := m.reseal(record.PurposeCredential, id.Name, &needed.Secret)
		if err == nil {
			err = m.putOwned(&PutCredential{Credential: *needed})
		}
		if err != nil {
			return fmt.Errorf("it is stored without %v: %w", id, err)
		}
		m.found = append(m.found, Difference{Record: id, Change: "is needed by " + m.id.String(), Treatment: Carried})
	}
	return nil
}

// putOwned applies c, and gives its object the later owner, so that the next apply need not adopt it.
func (m *merging) putOwned(c Command) error {
	if err := m.t.applyRecovered(c); err != nil {
		return err
	}
	ids, _ := ObjectsOf(c)
	if key := ownershipKey(0, ids[0]); m.t.get(key) == nil && m.later.get(key) != nil {
		m.t.put(key, m.later.get(key))
	}
	return nil
}
