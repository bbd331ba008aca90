package roles

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// A proposedChange is a request to change the access rules. It is validated and authorized against
// the rules that it changes, and it accumulates the command to propose.
type proposedChange struct {
	*operation.Call
	resolver *lookup.Resolver
	policy   *access.Policy
	roles    []record.Role  // existing roles, sorted by name
	grants   []record.Grant // sorted by subject and role
	blocks   []record.Block // sorted by subject

	tokens map[record.Principal][]record.Token // see tokensOf

	r        *adminapi.AccessChange
	remove   adminapi.AccessRemoval // what r removes, explicitly or through Only
	named    map[string]bool        // the rules that r writes, keyed by ChangedRule.What
	command  fsm.ChangeAccess
	cleared  []record.Principal // the users whose deactivation r ends
	changes  []adminapi.ChangedRule
	warnings []string
}

func (h *Handlers) newProposedChange(ctx context.Context, c *operation.Call, r *adminapi.ChangeAccessRequest) (*proposedChange, adminapi.Info, error) {
	policy, info, err := c.Rules(ctx, adminapi.ReadOptions{})
	if err != nil {
		return nil, info, err
	}
	terms, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return nil, info, err
	}
	c.Rights = policy.Of(&c.Caller)
	d := &proposedChange{Call: c, resolver: terms, policy: policy, r: &r.AccessChange, remove: r.Remove, named: make(map[string]bool), changes: []adminapi.ChangedRule{}}
	d.command.IfRevision = policy.Revision
	d.roles, d.grants, d.blocks = policy.Rules()
	if r.IfMatch != 0 && r.IfMatch != policy.Revision {
		return nil, info, d.changedSince(r.IfMatch)
	}
	for _, step := range []func() error{d.settings, d.putRoles, d.putGrants, d.putBlocks, d.warnBlockedTokens, d.removeUnlisted, d.removeGrants, d.removeBlocks, d.removeRoles} {
		if err := step(); err != nil {
			return nil, info, err
		}
	}
	return d, info, h.checkAdminRemains(d)
}

// changedSince returns a precondition error that lists the rules changed after revision.
func (d *proposedChange) changedSince(revision uint64) error {
	var what []string
	note := func(on record.Pattern, at uint64, by *record.Principal, format string, args ...any) {
		if at > revision && d.CanSeeRule(on) {
			text := fmt.Sprintf(format, args...)
			if by != nil {
				text += " by " + by.String()
			}
			what = append(what, text)
		}
	}
	for _, r := range d.roles {
		note(operation.RoleNamed(r.Name), r.Revision, nil, "role %s", r.Name)
	}
	for _, g := range d.grants {
		note(operation.RoleNamed(g.Role), g.Revision, &g.By, "grant of %s to %s", g.Role, d.resolver.Short(g.Subject))
	}
	for _, b := range d.blocks {
		note(operation.SubjectNamed(b.Subject), b.Revision, &b.By, "block of %s", d.resolver.Short(b.Subject))
	}
	if len(what) == 0 {
		what = []string{"a removed rule, or the settings"}
	}
	return fault.New(fault.Precondition, "the access rules are at revision %d, not %d; changed since then: %s", d.policy.Revision, revision, operation.AbbreviateList(what)).
		WithHint("read the rules again, and send your changes with If-Match: %s", adminapi.ETag(d.policy.Revision)).
		WithDetail("revision", fmt.Sprint(d.policy.Revision))
}

// change records the state of a rule before and after the change, where nil means that the rule
// does not exist. It returns false if the rule is unchanged.
func (d *proposedChange) change(what string, before, after any) bool {
	d.named[what] = true
	text := func(v any) json.RawMessage {
		if v == nil {
			return nil
		}
		data, _ := json.Marshal(v) // wire types always encode
		return data
	}
	rule := adminapi.ChangedRule{What: what, Before: text(before), After: text(after)}
	if bytes.Equal(rule.Before, rule.After) {
		return false
	}
	d.changes = append(d.changes, rule)
	return true
}

func (d *proposedChange) settings() error {
	to := d.r.Settings
	if to == nil {
		return nil
	}
	if err := d.CheckAllowed(d.Route.Op.Name, record.Pattern{What: record.PatternCluster}); err != nil {
		return err
	}
	s := d.policy.Settings
	if to.Mode != "" {
		mode, err := record.ParseAccessMode(to.Mode)
		if err != nil {
			return fault.At("settings.mode", fault.New(fault.Invalid, "%v", err))
		}
		if mode != s.Mode && s.Mode == record.AccessEnforce { // the other modes allow every MCP request
			if err := d.Require(d.DelegablePermissions(), d.Route.Op.Name, record.Pattern{What: record.PatternCluster}); err != nil {
				return err
			}
		}
		s.Mode = mode
	}
	if to.Disclose != nil {
		s.Disclose = *to.Disclose
	}
	if to.MaxStaleness != nil {
		s.MaxStaleness = uint64(*to.MaxStaleness) // a negative value wraps and fails validation
	}
	before := d.policy.Settings.WithDefaults()
	after := s.WithDefaults()
	if !d.change("settings", adminapi.AccessSettingsOf(&before), adminapi.AccessSettingsOf(&after)) {
		return nil
	}
	d.command.Settings = &s
	if s.Mode == record.AccessEnforce && len(d.grants)+len(d.r.Grants) == 0 {
		d.warnings = append(d.warnings, "no roles are granted: users with tokens from an issuer now see no tools, and API tokens work as before; to give access, run: mcpraft auth grant user SUBJECT --on server/NAME")
	}
	return s.Validate()
}

// warnUnknownNames adds warnings for names in a rule that do not exist yet.
func (d *proposedChange) warnUnknownNames(names, resources []string) {
	for _, name := range names {
		note := fmt.Sprintf("%s not found; check the spelling", name)
		if server, ok := strings.CutPrefix(name, "server "); ok {
			if near := notation.Nearest(server, slices.Sorted(maps.Keys(d.resolver.Servers))); near != "" {
				note = fmt.Sprintf("%s not found; did you mean %s?", name, near)
			}
		}
		d.warn(note)
	}
	for _, resource := range resources {
		if len(d.warnings) < operation.MaxWarnings {
			d.warn(d.resolver.NoMatchWarning(resource))
		}
	}
}

// warnUnknownUser suggests only a better subject, because a command would lack the other terms of the request.
func (d *proposedChange) warnUnknownUser(subject, effect string) {
	if len(d.warnings) < operation.MaxWarnings {
		d.caution(d.resolver.UnknownUserWarning(subject, effect, ""))
	}
}

// caution adds a note that is labeled as a warning. A plan labels its warnings itself.
func (d *proposedChange) caution(text string) {
	if text != "" && d.Plan == nil {
		text = "warning: " + text
	}
	d.warn(text)
}

func (d *proposedChange) warn(text string) {
	if text != "" && len(d.warnings) < operation.MaxWarnings && !slices.Contains(d.warnings, text) {
		d.warnings = append(d.warnings, text)
	}
}

func (d *proposedChange) block(subject string) (int, bool) {
	return slices.BinarySearchFunc(d.blocks, subject, func(b record.Block, subject string) int { return strings.Compare(b.Subject, subject) })
}

func (d *proposedChange) putBlocks() error {
	return operation.Each("blocks", d.r.Blocks, func(field string, spec *adminapi.BlockSpec) error {
		subject, err := d.resolver.ResolveSubject(field+".subject", spec.Subject)
		if err != nil {
			return err
		}
		b := record.Block{Subject: subject, Reason: spec.Reason, Until: LogTime(spec.Until)}
		if err := cmp.Or(b.Validate(), d.checkBlockAllowed(subject)); err != nil {
			return err
		}
		if slices.ContainsFunc(d.resolver.Names.Standing, func(p record.Principal) bool { return record.UserOf(p).String() == subject }) {
			return fault.New(fault.Invalid, "cannot block %s: it holds the bootstrap token, which is needed to recover access", subject).
				WithStep(fault.StepReplaceToken).
				WithHint("to replace the token, change the file in auth.bootstrap_token_file on every node")
		}
		users := d.resolver.Spellings(d.resolver.OwnerOf(subject))
		if s, _ := record.ParseSubject(subject); (slices.Contains(users, record.UserOf(d.Caller.Principal).String()) || s.Kind == record.SubjectEmail && d.Caller.Match(s) != exchange.No) && !d.r.Force {
			return fault.New(fault.Conflict, "cannot block %s: you would block yourself, and all your requests would be denied", d.resolver.Short(subject)).WithHint("to block yourself anyway, add --force (force: true)")
		}
		if slices.ContainsFunc(d.resolver.BlockedBy(subject), func(user string) bool { return slices.Contains(lookup.SubjectsOf(d.Caller.Creators), user) }) && !d.r.Force {
			return fault.New(fault.Conflict, "cannot block %s: the block would also stop your own API token, which that user created", d.resolver.Short(subject)).
				WithHint("use another token, or add --force (force: true)")
		}
		var before any
		if at, ok := d.block(subject); ok {
			before = adminapi.BlockOf(&d.blocks[at]).BlockSpec
		}
		if before != adminapi.BlockOf(&b).BlockSpec {
			if offboarded, err := d.staysOffboarded(subject); offboarded || err != nil {
				return err
			}
		}
		b.Kind = record.BlockRule
		if d.change("block of "+subject, before, adminapi.BlockOf(&b).BlockSpec) {
			d.command.PutBlocks = append(d.command.PutBlocks, b)
			if !d.warnUnverified(subject) {
				d.warnUnknownUser(subject, "block")
			}
			return cmp.Or(inFuture(d.Call, field+".until", spec.Until), d.signOutOtherIDs(subject))
		}
		return nil
	})
}

// checkBlockAllowed authorizes a change to the block of subject, which applies to all its spellings,
// and to the holders of an address.
func (d *proposedChange) checkBlockAllowed(subject string) error {
	d.resolver.Names.FlushUsers(d.resolver.Ctx, d.Call)
	for _, spelling := range d.resolver.Spellings(subject) {
		if err := d.CheckAllowed(d.Route.Op.Name, operation.SubjectNamed(spelling)); err != nil {
			return err
		}
	}
	stopped := d.resolver.BlockedBy(subject)
	for _, exception := range d.exceptedSubjects() {
		for _, user := range stopped {
			if id, ok := spellingIn(exception, user); ok && d.CheckAllowed(d.Route.Op.Name, operation.SubjectNamed(id)) != nil {
				return fault.New(fault.Forbidden, "cannot change the block of %s: it also applies to a user whom your roles exclude", d.resolver.Short(subject)).
					WithHint("ask a full administrator")
			}
		}
	}
	return nil
}

// exceptedSubjects returns the subjects that any role or grant excludes, or the caller's API token.
func (d *proposedChange) exceptedSubjects() (list []record.Pattern) {
	add := func(resources []string) {
		for _, text := range resources {
			if strings.HasPrefix(text, "!subject/") {
				p, _ := record.ParseResource(text[1:]) // stored rules are valid
				list = append(list, p)
			}
		}
	}
	for i := range d.roles {
		add(d.roles[i].Resources)
	}
	for i := range d.grants {
		add(resourcesOf(d.grants[i].Parts()))
	}
	for _, held := range d.Caller.Roles {
		add(held.On)
	}
	return list
}

// spellingIn returns the spelling of a subject that p matches, if there is one.
func spellingIn(p record.Pattern, subject string) (id string, ok bool) {
	if id = p.Name; p.Prefix && len(subject) > len(id) {
		id += subject[len(id):]
	}
	s, _ := record.ParseSubject(subject)
	return id, id == subject || s.Kind != record.SubjectGroup && record.IsEmail(s.Name) && record.FoldASCII(id) == record.FoldASCII(subject)
}

// signOutOtherIDs ends the sign-ins that the block of subject denies under other IDs.
func (d *proposedChange) signOutOtherIDs(subject string) error {
	return d.resolver.Read(func(view *fsm.View) error {
		s, _ := record.ParseSubject(subject)
		others, err := d.resolver.Names.OtherSubjects(view, s)
		d.command.SignOut = append(d.command.SignOut, others...)
		return err
	})
}

// warnUnverified reports whether subject is an address that users present without a verification, and
// names them. Anyone can present such an address, so a block of it can stop the wrong person.
func (d *proposedChange) warnUnverified(subject string) bool {
	s, _ := record.ParseSubject(subject)
	if s.Kind != record.SubjectEmail || lookup.HidesAddress(d.Call, subject) || len(d.warnings) >= operation.MaxWarnings || d.resolver.OwnerOf(subject) != subject {
		return false
	}
	var ids []string
	d.resolver.Names.FlushUsers(d.resolver.Ctx, d.Call)
	_ = d.resolver.Read(func(view *fsm.View) error { // a warning is optional
		found, err := lookup.UsersCalled(view, s.Name)
		for _, p := range found {
			if u, _ := view.UserOrNew(0, p); p.Issuer == s.Issuer && u.Identity.Email == s.Name && u.Identity.VerifiedEmail() == "" {
				ids = append(ids, d.resolver.ShortID(p))
			}
		}
		return err
	})
	if len(ids) > 0 {
		d.caution(fmt.Sprintf("the address %s is not verified, so the block stops %s only while that is the user's address; to be certain, also block the ID", s.Name, operation.AbbreviateList(ids)))
	}
	return len(ids) > 0
}

// warnBlockedTokens names the API tokens that the new blocks stop because of who created them.
func (d *proposedChange) warnBlockedTokens() error {
	if len(d.command.PutBlocks) == 0 {
		return nil
	}
	created := make(map[string][]string) // by creator
	_, err := d.resolver.Tokens(func(t *record.Token) bool {
		if d.CanSeeToken(t.Name) {
			for _, creator := range lookup.SubjectsOf(t.Creators) {
				created[creator] = append(created[creator], t.Name)
			}
		}
		return false
	})
	for _, b := range d.command.PutBlocks {
		var names []string
		for _, user := range d.resolver.BlockedBy(b.Subject) {
			names = append(names, created[user]...)
		}
		if len(names) > 0 && !lookup.HidesAddress(d.Call, b.Subject) {
			d.warn(fmt.Sprintf("the block also stops the API tokens that %s created: %s", d.resolver.Short(b.Subject), operation.AbbreviateList(names)))
		}
	}
	return err
}

// removeUnlisted removes the rules of the kinds in Only that the request does not list. It
// preserves offboardings, and the grants and blocks that the caller cannot see.
func (d *proposedChange) removeUnlisted() error {
	for i, kind := range d.r.Only {
		switch kind {
		case "roles":
			for _, r := range d.roles {
				if !d.named["role "+r.Name] {
					d.remove.Roles = append(slices.Clip(d.remove.Roles), r.Name)
				}
			}
		case "grants":
			for _, g := range d.grants {
				if !d.named["grant of "+g.Role+" to "+g.Subject] && d.CanSeeRule(operation.RoleNamed(g.Role)) {
					d.remove.Grants = append(slices.Clip(d.remove.Grants), adminapi.RemovedGrant{Subject: g.Subject, Role: g.Role})
				}
			}
		case "blocks":
			for _, b := range d.blocks {
				if d.named["block of "+b.Subject] || !d.CanSeeRule(operation.SubjectNamed(b.Subject)) {
					continue
				}
				if offboarded, err := d.staysOffboarded(b.Subject); err != nil {
					return err
				} else if !offboarded {
					d.remove.Blocks = append(slices.Clip(d.remove.Blocks), b.Subject)
				}
			}
		default:
			return fault.New(fault.Invalid, "only[%d]: invalid value %.40q: must be roles, grants or blocks", i, kind)
		}
	}
	return nil
}

func (d *proposedChange) removeBlocks() error {
	for i, text := range d.remove.Blocks {
		subject, err := d.resolver.ResolveSubject(fmt.Sprintf("remove.blocks[%d]", i), text)
		if _, stored := d.block(lookup.WithKind(text)); err != nil && stored && d.CanSeeRule(operation.SubjectNamed(lookup.WithKind(text))) {
			subject, err = lookup.WithKind(text), nil // its issuer is no longer configured
		}
		if err != nil {
			return err
		}
		if _, ok := d.block(subject); !ok { // users offboard blocks the ID
			subject = d.resolver.VisibleOwnerOf(subject)
		}
		if err := d.checkBlockAllowed(subject); err != nil {
			return err
		}
		at, ok := d.block(subject)
		if i < len(d.r.Remove.Blocks) { // only a request that names the user ends a deactivation
			if deactivated, err := d.clearDeactivation(subject, ok); err != nil {
				return err
			} else if deactivated && !ok {
				continue
			}
		}
		if !ok {
			return fault.New(fault.NotFound, "%s is not blocked", d.resolver.Short(subject))
		}
		d.change("block of "+subject, adminapi.BlockOf(&d.blocks[at]).BlockSpec, nil)
		d.command.RemoveBlocks = append(d.command.RemoveBlocks, subject)
	}
	return nil
}

// checkAdminRemains rejects a change that would leave no holder of the admin role, unless it is
// forced.
func (h *Handlers) checkAdminRemains(d *proposedChange) error {
	isAdmin := func(role string) bool { return role == record.RoleAdmin }
	touched := len(d.command.PutBlocks) > 0 ||
		slices.ContainsFunc(d.command.RemoveGrants, func(id fsm.GrantID) bool { return isAdmin(id.Role) }) ||
		slices.ContainsFunc(d.command.PutGrants, func(g record.Grant) bool { return isAdmin(g.Role) })
	if !touched || d.r.Force {
		return nil
	}
	grants, blocks := d.after()
	left, err := h.hasAdmin(d.resolver, grants, blocks)
	if left || err != nil {
		return err
	}
	if had, err := h.hasAdmin(d.resolver, d.grants, d.blocks); !had || err != nil {
		return err
	}
	return fault.New(fault.Conflict, "this change would leave no user or token with the admin role").
		WithStep(fault.StepReplaceToken).
		WithHint("to apply it anyway, add --force (force: true); to regain admin access afterward, put a token in a node's auth.bootstrap_token_file and restart the node")
}

// after returns the grants and blocks that will exist after the change.
func (d *proposedChange) after() (grants []record.Grant, blocks []record.Block) {
	changed := make(map[fsm.GrantID]bool)
	for _, id := range d.command.RemoveGrants {
		changed[id] = true
	}
	for _, g := range d.command.PutGrants {
		changed[fsm.GrantID{Subject: g.Subject, Role: g.Role}] = true
	}
	for _, g := range d.grants {
		if !changed[fsm.GrantID{Subject: g.Subject, Role: g.Role}] {
			grants = append(grants, g)
		}
	}
	for _, b := range d.blocks {
		if !slices.Contains(d.command.RemoveBlocks, b.Subject) {
			blocks = append(blocks, b)
		}
	}
	return append(grants, d.command.PutGrants...), append(blocks, d.command.PutBlocks...)
}

// hasAdmin reports whether any subject holds an unrestricted, unexpired admin role and is not
// blocked.
func (h *Handlers) hasAdmin(terms *lookup.Resolver, grants []record.Grant, blocks []record.Block) (bool, error) {
	now := record.LogTimeAt(terms.Call.Now())
	blocked := make(map[string]bool)
	for _, b := range blocks {
		for _, subject := range terms.BlockedBy(b.Subject) {
			blocked[subject] = true
		}
	}
	counts := func(h record.HeldRole, expires record.LogTime, subjects ...string) bool {
		return h.Role == record.RoleAdmin && len(h.On) == 0 && (expires == 0 || expires > now) &&
			!slices.ContainsFunc(subjects, func(subject string) bool { return blocked[terms.OwnerOf(subject)] })
	}
	partCounts := func(part record.Grant) bool { return counts(part.Held(), part.Expires, part.Subject) }
	if len(h.Names.Standing) > 0 || slices.ContainsFunc(grants, func(g record.Grant) bool { return slices.ContainsFunc(g.Parts(), partCounts) }) {
		return true, nil
	}
	tokens, err := terms.Tokens(func(t *record.Token) bool {
		subjects := append(lookup.SubjectsOf(t.Creators), record.UserOf(t.Principal).String())
		return !t.Limited && slices.ContainsFunc(tokenRoles(t), func(h record.HeldRole) bool { return counts(h, t.Expires, subjects...) })
	})
	return len(tokens) > 0, err
}

// clearDeactivation adds the end of a deactivation to d, and reports whether subject is deactivated. While
// the issuer uses SCIM, only the provider can end it.
func (d *proposedChange) clearDeactivation(subject string, isBlocked bool) (deactivated bool, err error) {
	s, _ := record.ParseSubject(subject)
	if s.Kind != record.SubjectUser || d.Plan != nil {
		return false, nil
	}
	var u record.DirectoryUser
	if err := d.resolver.Read(func(view *fsm.View) (err error) {
		u, err = d.resolver.Names.Binder.DirectoryUser(view, s.Principal(), nil)
		return err
	}); err != nil || !u.State.Denies() {
		return false, err
	}
	switch reason, _ := (exchange.Lockout{Standing: exchange.Deactivated}).Explain(d.resolver.Short(subject)); {
	case !d.resolver.Names.Provisions(s.Issuer) && !d.resolver.Names.Provisions(u.Issuer):
		if !slices.Contains(d.cleared, u.Principal()) {
			d.cleared = append(d.cleared, u.Principal())
			d.change("deactivation of "+subject, struct{}{}, nil)
		}
	case isBlocked:
		d.caution("the user still has no access, because " + reason)
	default:
		return true, fault.New(fault.Conflict, "cannot unblock: %s", reason).WithHint("reactivate the user at the identity provider")
	}
	return true, nil
}
