package fsm

import (
	"bytes"
	"cmp"
	"fmt"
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
	if restored, _ := m.restored.Upstream(0, own.Alias); later != nil && len(later.SealedURLs) > 0 && later.Updated == restored.Updated {
		m.named = true // the leader has only sealed or resealed its URLs
		return
	}
	put := func() *PutUpstream {
		_, revision := m.t.upstream(own.Alias)
		return &PutUpstream{Upstream: *own, IfRevision: revision}
	}
	restrict := func(change string, lifted record.Upstream) {
		m.undo = EditOf(*own, lifted)
		m.restrict(change, put())
	}
	disable := "was disabled"
	if later == nil || later.Created != own.Created && own.Compare(later).Has(record.ClassAddress|record.ClassIdentity) { // the alias was reused
		later, disable = new(*own), "was removed"+m.by("disabling it")
		later.Disabled = true
	}
	if later.Disabled && !own.Disabled {
		own.Disabled = true
		m.restrict(disable, put(), "upstreams", "enable", own.Alias)
	}
	if ranksHigher(later.RequireSandbox, own.RequireSandbox, record.SandboxShield, record.SandboxStrict) && own.Transport == later.Transport {
		lifted := *own
		own.RequireSandbox = later.RequireSandbox
		restrict("requires the sandbox "+own.RequireSandbox, lifted)
	}
	if later.WithholdIncompatible && !own.WithholdIncompatible && own.Transport == later.Transport {
		lifted := *own
		own.WithholdIncompatible = true
		restrict("withholds incompatible tools", lifted)
	}
	if own.EventWebhooks && !later.EventWebhooks {
		lifted := *own
		own.EventWebhooks = false
		restrict("no longer allows event webhooks", lifted)
	}
	m.mergeDownloads(own, later, put)
	if own.Transport == later.Transport && later.ResultLimit() < own.ResultLimit() {
		lifted := *own
		own.MaxResult = later.MaxResult
		restrict("truncates results earlier", lifted)
	}
	if !containsAll(later.ForwardHeaders, own.ForwardHeaders) {
		lifted := *own
		own.ForwardHeaders = slices.DeleteFunc(slices.Clone(own.ForwardHeaders), func(name string) bool { return !slices.Contains(later.ForwardHeaders, name) })
		restrict("receives fewer client headers", lifted)
	}
	// The cache comes before the session mode, because separate sessions rule out public results.
	if rules, changes := mergeCacheRules(own.Cache, later.Cache); len(changes) > 0 {
		lifted := *own
		own.Cache = rules
		restrict(strings.Join(changes, "; "), lifted)
	}
	if later.Files == record.FilesKeep && own.Files != record.FilesKeep && own.Transport == later.Transport {
		lifted := *own
		lifted.Files = record.FilesDiscard // the default of a document is keep
		own.Files = later.Files            // the nodes still have the homes
		own.Recovery = later.Recovery
		restrict("keeps its files", lifted)
	}
	if own.NodeHome != later.NodeHome && own.Files != "" && later.Files != "" {
		lifted := *own
		own.NodeHome = later.NodeHome // the nodes have the latest files there
		restrict("stays in its latest home", lifted)
	}
	separates := ranksHigher(sessionModeOf(later), sessionModeOf(own), record.ModeShared, record.ModePerPrincipal, record.ModePerSession, record.ModePerCall)
	if separates && own.Transport == later.Transport {
		lifted := *own
		if own.Transport == record.TransportStdio { // the default of a document depends on its credential
			lifted.SessionMode = sessionModeOf(own)
		}
		own.SessionMode = sessionModeOf(later)
		own.Recovery = later.Recovery // takeover requires a shared process
		if own.Files == record.FilesKeep && own.MovesOnFailure() {
			own.Recovery = record.RecoverRestart
		}
		restrict("no longer shares its sessions or processes as widely", lifted)
	}
	if pinned := ranksHigher(later.Pin, own.Pin, record.PinChanges, record.PinEverything); pinned && own.Transport == record.TransportClient && !own.Disabled {
		own.Disabled = true // it has no listing to pin
		m.restrict("was pinned to "+later.Pin+m.by("disabling it"), put(), "upstreams", "enable", own.Alias)
	} else if pinned && own.Transport != record.TransportClient {
		lifted := *own
		own.Pin = later.Pin
		m.undo = EditOf(*own, lifted)
		m.preserve(Restriction, "was pinned to "+own.Pin, func() error {
			err := m.t.applyRecovered(put())
			if listing := m.t.slice(record.SliceID{Alias: own.Alias}); err == nil && listing != nil {
				m.t.setReviewBaseline(listing, listing) // the next listing would approve the changes since the point
			}
			return err
		})
	}
	if own.Pin == record.PinOff && later.Pin == record.PinReport && m.laterReviewHolds(own.Alias) {
		lifted := *own
		own.Pin = later.Pin
		restrict("no longer has the pin off", lifted)
	}
	m.mergeOverrides(own, later.Overrides, put)
	mergeOperations(m, own, later, put)
	own.Operations = later.Operations // mergeOperations has named them
	fields := upstreamConflicts(own, *later)
	adopt := adoptionOf(own, later, fields)
	steps := m.missingCredentials(later.References())
	switch {
	case len(fields) > 0 && !own.Disabled:
		m.suspend("was changed in "+strings.Join(fields, ", "), steps, adopt)
	case adopt.Edit != nil:
		m.adopt = adopt
		m.list(Undone, describeChange(&upstreams.table, own, later)+steps)
		return
	}
	listRemainingChanges(m, &upstreams.table, own, later)
}

// sessionModeOf returns the effective session mode of u.
func sessionModeOf(u *record.Upstream) string {
	if u.Transport == record.TransportStdio {
		return cmp.Or(u.SessionMode, record.ModeShared)
	}
	return cmp.Or(u.SessionMode, record.ModePerSession)
}

func ranksHigher[T comparable](a, b T, ascending ...T) bool {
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
	if later != nil && slices.Equal(items, own.Items) {
		return
	}
	m.undo.Write = &PutVirtual{Virtual: *own}
	if len(items) == 0 {
		m.restrict("was removed, or lost all of its items", &RemoveVirtual{Name: own.Name})
		return
	}
	own.Items = items
	m.restrict("was narrowed", &PutVirtual{Virtual: *own, IfRevision: own.Revision})
	listRemainingChanges(m, &virtuals.table, own, later)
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
		m.restrict("gained "+strings.Join(patterns, ", "), &PutHiddenTools{Rules: own.Rules, IfRevision: own.Revision}, append([]string{"tools", "unhide"}, patterns...)...)
	}
}

func mergeFirewall(m *merging, own, later *record.Firewall) {
	if later == nil {
		return
	}
	own = cmp.Or(own, new(record.Firewall))
	if both := intersectFirewalls(*own, *later); both.Deny != own.Deny || !slices.Equal(both.Rules, own.Rules) {
		m.undo.Write = &PutFirewall{Firewall: *own}
		m.restrict("denies more connections", &PutFirewall{Firewall: both, IfRevision: own.Revision})
	}
}

// mergeSessionSettings preserves the lower limits.
func mergeSessionSettings(m *merging, own, later *record.SessionSettings) {
	own, later = cmp.Or(own, new(record.DefaultSessionSettings())), cmp.Or(later, new(record.DefaultSessionSettings()))
	both := *own
	both.TTL, both.MaxTotal, both.MaxPerPrincipal = min(own.TTL, later.TTL), min(own.MaxTotal, later.MaxTotal), min(own.MaxPerPrincipal, later.MaxPerPrincipal)
	if both != *own {
		m.undo = EditOf(both, *own)
		m.restrict("has lower limits"+changedValues(valuesOf(own), valuesOf(&both)), &PutSessionSettings{Settings: both})
		listRemainingChanges(m, &sessionSettings, &both, later)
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
		m.restrict("was set until "+taint.Expires.Time().Format(time.RFC3339), &PutTaint{Key: later.Key, Name: taint.Name, For: uint64(left.Milliseconds())},
			"guardrails", "untaint", later.Key.User.String(), "--taint", taint.Name)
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
	if move.To == record.Suspended {
		m.undo.Write = &MoveSession{ID: own.ID, To: own.State}
	}
	m.restrict("was "+later.Reason, move)
}

func mergeLimit(m *merging, own, later *record.Limit) {
	keepStricter(m, limits, own, later, limitCovers, func(l *record.Limit, name string, revision uint64) Command {
		c := &PutLimit{Limit: *l, IfRevision: revision}
		c.Limit.Name = name
		return c
	})
}

// mergeObject implements the traits of the kinds in record.Kinds.
func mergeObject(m *merging, own, later *record.Object) {
	of := record.KindByName(m.kind.name)
	put := func(o *record.Object, name string, revision uint64) Command {
		return &PutObject{Object: record.Object{Kind: of.ID, Name: name, Spec: o.Spec}, IfRevision: revision}
	}
	switch {
	case own != nil && later != nil && bytes.Equal(own.Spec, later.Spec):
	case of.Restore == record.RestoreCarryForward && later != nil:
		m.preserve(Carried, "was written", func() error {
			return m.putWithReferences(later, put(later, later.Name, cmp.Or(own, new(record.Object)).Revision))
		})
	case of.Access == record.EffectRestricts:
		later = m.withoutNewRecipients(own, later)
		m.listHiddenMatches(own, later)
		if blocking := m.blockingInstead(own, later); blocking != nil {
			change := "blocks instead of redacting"
			if guardrailOf(own).MayChange {
				change = "no longer changes content"
			}
			m.undo.Write = &PutObject{Object: *own}
			m.restrict(change+", which would hide matches from a later guardrail", &PutObject{Object: *blocking, IfRevision: own.Revision})
			own = blocking
		}
		keepStricter(m, objectsOfKind(of), own, later, objectCovers, put)
	case of == record.SourceKind:
		mergeSource(m, own, later)
	case of == record.ListingKind && own != nil && later != nil:
		mergeListing(m, own, later)
	case of.Access == record.EffectAllows && own != nil:
		m.undo.Write = &PutObject{Object: *own}
		m.restrict("was removed or changed", &RemoveObject{Kind: of.ID, Name: own.Name})
	}
}

// mergeSource disables a source that was disabled, removed or changed. The predefined source is enabled if it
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
		change = "was redirected"
	case isEnabled && len(Conflicts(&s, &next)) > 0:
		how, change = Restriction, "was changed in "+strings.Join(Conflicts(&s, &next), ", ")
	case isEnabled:
		return
	case later == nil:
		change = "was removed"
	}
	if (isEnabled || later == nil) && (how == Carried || m.KeepRestrictions) {
		change += " (preserved by disabling it)"
	}
	s.Disabled = true
	disabled := record.Object{Kind: record.SourceKind.ID, Name: m.id.Name}
	disabled.Spec, _ = record.Encode(&s) // it is plain data
	put := &PutObject{Object: disabled, IfRevision: cmp.Or(own, new(record.Object)).Revision}
	m.preserve(how, change, func() error { return m.putOwned(put) }, "sources", "put", m.id.Name, "--disabled=false")
}

func isPublicRegistry(s record.Source) bool {
	u, err := url.Parse(s.URL)
	return err == nil && strings.EqualFold("https://"+strings.TrimSuffix(u.Hostname(), "."), record.OfficialSourceURL)
}

// mergeListing retains the restored content, and shows it only to the users who can see both versions.
// It removes the listing only if nobody can, because editors then disable the server. A listing that
// advertises another server or document gets the status deleted.
func mergeListing(m *merging, own, later *record.Object) {
	var both, next record.Listing
	_, _ = record.Decode(own.Spec, &both), record.Decode(later.Spec, &next) // stored objects are valid
	if len(Conflicts(&both, &next)) > 0 && next.Status != record.ListingDeleted && both.Status != record.ListingDeleted {
		next.Status = record.ListingDeleted
	}
	if !next.Narrows(&both) {
		return
	}
	before, undo, visible := valuesOf(own), &PutObject{Object: *own}, true
	both.Public = both.Public && next.Public
	if both.VisibleTo, visible = intersectSubjects(both.VisibleTo, next.VisibleTo); !visible {
		m.undo.Write = undo
		m.restrict("was hidden from all of its users", &RemoveObject{Kind: own.Kind, Name: own.Name})
		return
	}
	if next.Status == record.ListingDeleted {
		both.Status = next.Status
	}
	own.Spec, _ = record.Encode(&both) // it was just decoded
	if change := changedValues(before, valuesOf(own)); change != "" {
		m.undo.Write = undo
		m.restrict("was hidden from some users"+change, &PutObject{Object: *own, IfRevision: own.Revision})
		listRemainingChanges(m, &objectsOfKind(record.ListingKind).table, own, later)
	}
}

// keepStricter preserves a record of a kind whose records all apply together. If neither version
// covers the other, it stores the later version under a second name.
func keepStricter[T any](m *merging, c *collection[T], own, later *T, covers func(a, b *T) bool, put func(v *T, name string, revision uint64) Command) {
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
		name = keptName(m.id.Name, n)
		change = "was changed" + m.by("adding the later version as "+name)
		own, _ = c.find(m.t, name)
	}
	_, revision := c.find(m.t, name)
	undo := []string{m.kind.name + "s", "rm", name}
	if own != nil && name == m.id.Name {
		undo = nil
		m.undo = replacementOf(put(later, name, 0), put(own, name, 0))
	}
	command := put(later, name, revision)
	m.command = command
	m.preserve(Restriction, change, func() error { return m.putWithReferences(later, command) }, undo...)
}

// keptName returns the nth name for another version of a record.
func keptName(name string, n int) string {
	suffix := fmt.Sprintf("-kept-%d", n)
	return name[:min(len(name), record.MaxName-len(suffix))] + suffix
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
