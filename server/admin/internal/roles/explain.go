package roles

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A Refusal counts one user's attempts at an action that no role allowed. Nodes exchange these
// records.
type Refusal struct {
	Who        record.Principal `cbor:"1,keyasint"`
	Permission string           `cbor:"2,keyasint"`
	On         string           `cbor:"3,keyasint"`
	Via        string           `cbor:"4,keyasint,omitempty"` // the virtual server that was used, if any
	Passed     bool             `cbor:"5,keyasint,omitempty"` // let through because the cluster was not in enforce mode
	Times      uint64           `cbor:"6,keyasint"`
	Last       int64            `cbor:"7,keyasint"` // ms since the Unix epoch
}

// A permissionQuery holds the parsed arguments of a permission check.
type permissionQuery struct {
	*lookup.Resolver
	policy *access.Policy
	act    *access.Act
	mcp    bool   // the permission applies to MCP requests
	prefix string // path of the public URL

	virtuals func() map[record.Pattern][]string // caches virtualsByItem for all copies of the query

	asked    string // the permission in the request
	anywhere bool   // the request names no resource

	known    bool // the caller is allowed to know the item's definition and state
	sample   bool // the request has the arguments of a call
	appOnly  bool // see catalog.Item.AppOnly
	fixed    catalog.FixedArguments
	rejected string // why an override stops the call; "" if none does
}

// parsePermissionQuery parses a permission and the resource to check it on. others is true if the
// caller is asking about other users and is allowed to.
func (h *Handlers) parsePermissionQuery(ctx context.Context, c *operation.Call, o adminapi.ReadOptions, permission, on string, args []byte, others bool) (*permissionQuery, adminapi.Info, error) {
	policy, info, err := c.Rules(ctx, o)
	if err != nil {
		return nil, info, err
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return nil, info, err
	}
	if permission == "" {
		return nil, info, fault.New(fault.Invalid, "permission is missing").WithHint("specify a permission, such as tools.call or upstreams.put")
	}
	if !slices.Contains(operation.Permissions(), permission) {
		if strings.Contains(permission, "*") {
			return nil, info, fault.New(fault.Invalid, "invalid permission %.80q: must be a single permission, without a wildcard", permission)
		}
		return nil, info, lookup.KnownPermission(permission)
	}
	q := &permissionQuery{Resolver: n, policy: policy, act: &access.Act{Operation: operation.PermissionFor(permission)}, prefix: weburl.Prefix(h.Observer.Status().PublicURL)}
	q.virtuals = sync.OnceValue(q.virtualsByItem)
	about, visible := h.resourcesFor(permission), false
	q.mcp, q.asked, q.anywhere = slices.Contains(operation.Uses, permission), permission, on == ""
	if q.act.On = about; on != "" {
		text, err := n.Pattern("on", on)
		if err != nil {
			return nil, info, err
		}
		if q.act.On, _ = record.ParseResource(text); q.act.On.One() && n.Call.CanSeeServer(q.act.On.Server) {
			q.act.On = n.Snapshot.ByOwnNames(q.act.On)
		}
		if q.mcp && q.act.On.One() && n.Servers[q.act.On.Server] && slices.Contains(n.Virtuals, q.act.On.Server) {
			visible, err = true, q.resolveAtVirtual(others)
		} else {
			visible, err = listed(n, q.act.On)
		}
		if err != nil {
			return nil, info, err
		}
	}
	if rt := h.Operations[permission]; rt != nil && rt.Guard == operation.ClusterWide {
		q.act.On = about // the request ignores any other resource
	}
	if given := q.act.On; q.mcp && given.What != about.What && given.What != record.PatternAll && given.What != record.PatternServer {
		return nil, info, fault.New(fault.Invalid, "%s applies to %s or a whole server, not to %s", permission, about, given)
	}
	if len(args) > 0 && !(q.mcp && (q.act.On.What == record.PatternTool || q.act.On.What == record.PatternPrompt) && q.act.On.One()) {
		return nil, info, fault.New(fault.Invalid, "args requires a single tool or prompt: specify it with on")
	}
	if q.mcp && q.act.On.One() && q.act.On.What != record.PatternServer && q.act.On.What != record.PatternAll {
		q.act.Operation, q.act.Args = "", args // model a client request, so that conditions see the tool's properties
		q.known, q.sample = visible || others || c.Inspects(q.act.On), len(args) > 0
		if q.act.On.What == record.PatternTool {
			q.describeTool()
		}
	}
	return q, info, nil
}

// describeTool adds the effective definition of a tool to q, as the dispatcher does for a call. If the caller
// must not know the tool, it counts as unlisted and has no override.
func (q *permissionQuery) describeTool() {
	var tool catalog.Effective
	if s, ok := q.Snapshot.All.Slice(q.act.On.Server); ok && q.known {
		tool = s.Effective(q.act.On.Name)
		if i := s.Tool(q.act.On.Name); i != nil {
			q.act.Tool, q.appOnly = i.Raw, i.AppOnly()
		}
	}
	args, conflict := tool.Fixed.Insert(q.act.Args)
	q.act.Args, q.act.ReadOnly, q.act.Destructive, q.fixed = args, tool.Hints().ReadOnly, tool.Hints().Destructive, tool.Fixed
	if tool.Withheld != "" {
		q.rejected = "an override withholds the tool: " + tool.Withheld
	} else if conflict != nil {
		q.rejected = conflict.Message
	}
}

// resolveAtVirtual replaces an item of a virtual server with the target that a client's request for it
// has. An item that the caller cannot see is not found.
func (q *permissionQuery) resolveAtVirtual(others bool) error {
	on := q.act.On
	missing := lookup.Unknown(fmt.Sprintf("%s of %s", on.What, on.Server), on.Name, nil).WithHint("to see its items, run: mcpraft virtual show %s", on.Server)
	view, ok := q.Snapshot.Virtual(on.Server)
	if !ok {
		return missing
	}
	target, item, ok := dispatch.Resolve(view, on.What, on.Name)
	if alias, own, listed := q.Snapshot.Origin(view, on.What, on.Name); !ok && listed {
		return withAbsence(q.Resolver, record.Pattern{What: on.What, Server: alias, Name: own}, missing)
	}
	act := access.Act{On: target, Via: on.Server}
	if item != nil {
		act.ReadOnly, act.Destructive = item.ReadOnly, item.Destructive
	}
	if c := q.Call; !ok || !others && c.Rights.Mode == record.AccessEnforce && !c.Rights.Sees(&act) && !c.Inspects(target) {
		return missing
	}
	q.act.On, q.act.Via = target, on.Server
	return nil
}

// listed reports whether the caller sees a tool or prompt. It rejects an item that the caller would
// see if it existed, because a result for a misspelled name would mislead.
func listed(n *lookup.Resolver, p record.Pattern) (visible bool, err error) {
	k, ok := lookup.ItemKinds[p.What]
	if !ok || !p.One() || !n.Call.CanSeeServer(p.Server) {
		return false, nil
	}
	if !n.Servers[p.Server] {
		return false, lookup.Unknown("server", p.Server, slices.Sorted(maps.Keys(n.Servers)))
	}
	items, listed := n.VisibleItems(p, k)
	var known []string
	for _, i := range items {
		known = append(known, i.Name)
	}
	if slices.Contains(known, p.Name) {
		return true, nil
	}
	if !listed || !n.Call.Inspects(p) && !n.Call.WouldList(p, catalog.HintsOf(nil)) {
		return false, nil
	}
	missing := lookup.Unknown(fmt.Sprintf("%s of %s", p.What, p.Server), p.Name, known)
	s, _ := n.Snapshot.All.Slice(p.Server)
	quarantined := slices.ContainsFunc(s.Quarantined, func(q record.Quarantined) bool { return q.Name == p.Name })
	if s.Outdated(p.What) || quarantined {
		return false, withAbsence(n, p, missing)
	}
	return false, missing
}

// withAbsence replaces the hint for an item that was not found with the reason, if the caller is allowed to know it.
func withAbsence(n *lookup.Resolver, item record.Pattern, missing *fault.Error) error {
	v, err := n.Absence(item)
	if err != nil {
		return err
	}
	if v.Next != "" && n.Call.Inspects(item) {
		return missing.WithHint("%s; run: %s", v.Why, v.Next)
	}
	return missing
}

// resourcesFor returns the resources that a permission can apply to. The zero Pattern means that it
// concerns only the caller.
func (h *Handlers) resourcesFor(permission string) record.Pattern {
	switch permission {
	case record.MayCallTools:
		return record.Pattern{What: record.PatternTool, Server: record.AnyServer, Prefix: true}
	case record.MayGetPrompts:
		return record.Pattern{What: record.PatternPrompt, Server: record.AnyServer, Prefix: true}
	case record.MayReadResources:
		return record.Pattern{What: record.PatternResource, Server: record.AnyServer, Prefix: true}
	case access.MayGrant:
		return record.Pattern{What: record.PatternRole, Prefix: true}
	}
	if rt := h.Operations[permission]; rt != nil {
		return rt.Resources
	}
	return record.Pattern{}
}

func (h *Handlers) explain(ctx context.Context, c *operation.Call, r *adminapi.ExplainRequest) (e adminapi.Explanation, info adminapi.Info, err error) {
	q, info, err := h.parsePermissionQuery(ctx, c, r.ReadOptions, r.Permission, r.On, r.Args, r.As != nil)
	if err != nil {
		return e, info, err
	}
	id, err := q.identify(r.As)
	if err != nil {
		return e, info, err
	}
	e = h.explainRoles(q, id)
	var v adminapi.Verdict
	if q.act.Operation == "" && q.Servers[q.act.On.Server] { // otherwise the item's state is unknown
		var guardrails *guardrail.Set
		if guardrails, err = h.Guardrails.Now(ctx); err == nil {
			v, err = h.verdict(q, id, guardrails)
		}
	} else if q.mcp && q.act.On.What == record.PatternServer && q.act.On.One() {
		if v, err = q.Outage(q.act.On.Name); err == nil && v.State == "" && q.asked == record.MayCallTools && (r.As != nil || c.Inspects(q.act.On)) {
			v, err = h.summarize(ctx, q, id, &e)
		}
	}
	if v.State != "" {
		e.Verdict = &v
	}
	return e, info, err
}

// explainRoles explains whether the access rules allow the action of q.
func (h *Handlers) explainRoles(q *permissionQuery, id *identity) adminapi.Explanation {
	c, who, caller, directory := q.Call, id.who, id.caller, id.denial
	if directory.On = q.act.On.String(); directory.Why != "" {
		return directory
	}
	e := q.policy.Explain(&caller, q.act)
	by := e.By
	hidden := func(subject string) bool { return id.other && subject != who && lookup.HidesAddress(c, subject) }
	if e.By != nil && hidden(e.By.Subject) {
		e.By = nil
	}
	if e.Block != nil && hidden(e.Block.Subject) {
		return adminapi.Explanation{Who: who, On: q.act.On.String(), Why: q.Short(who) + " is blocked", Mode: q.policy.Settings.Mode.String()}
	}
	if e.Nearest != "" && !q.policy.Settings.Disclose && !c.CanSeeRole(e.Nearest) {
		e.Nearest = q.policy.Nearest(q.act, c.CanSeeRole)
	}
	answer := adminapi.Explanation{
		Allowed: e.OK, Who: who, On: q.act.On.String(), Role: cmp.Or(e.Role, e.Nearest), Pattern: e.Pattern, Scopes: e.Scopes, Mode: q.policy.Settings.Mode.String(),
		Provisioning: directory.Provisioning,
	}
	if e.By != nil {
		g := showGrant(q.Resolver, e.By)
		answer.Grant = &g
	}
	answer.Why = q.describe(who, &caller, &e) + q.assumption(&e)
	e.By = by                                           // a suggestion retains the terms of a hidden grant, too
	if q.act.On.What == "" && e.Why != access.Blocked { // adminapi.Resource.Own
		return adminapi.Explanation{Allowed: true, Who: who, Why: "any caller with a valid token is allowed to do this", Mode: answer.Mode}
	}
	if role := q.policy.Of(&caller).MaySome(q.act); q.anywhere && !e.OK && role != "" && e.Why != access.Blocked {
		answer.Allowed, answer.Role, answer.Grant, answer.Pattern = true, role, nil, ""
		answer.Why = fmt.Sprintf("the role %s, held by %s, allows %s on part of %s", role, q.Short(who), q.asked, q.act.On)
	}
	if h.isAdminOnly(q.asked) && e.Why != access.Blocked && !q.policy.Of(&caller).Lasting().Unrestricted() {
		why := fmt.Sprintf("%s cannot be delegated, and %s is not a permanent administrator of the whole cluster", q.asked, q.Short(who))
		return adminapi.Explanation{Who: who, On: answer.On, Role: record.RoleAdmin, Why: why, Mode: answer.Mode}
	}
	answer.Warning = id.warning
	if q.rejected != "" { // no role and no mode changes that
		return adminapi.Explanation{Who: who, On: answer.On, Why: q.rejected, Mode: answer.Mode}
	}
	if !answer.Allowed {
		if doubt := q.policy.Doubt(&caller, q.act); doubt != "" {
			answer.Why += "; " + doubt
		}
		if answer.Next = q.next(who, &caller, &e); e.OfUser {
			answer.Next = q.nextForUser(who, caller, &e)
		}
		if q.mcp && q.policy.Settings.Mode != record.AccessEnforce && len(caller.Roles) == 0 && e.Why != access.Blocked {
			answer.Why += fmt.Sprintf("; the request is allowed anyway, because the mode is %s", q.policy.Settings.Mode)
		}
	}
	return answer
}

// isRevoked reports whether a revocation of its user has ended an API token. So does an error.
func isRevoked(n *lookup.Resolver, t *record.Token) (revoked bool) {
	return n.Read(func(view *fsm.View) error {
		u, err := view.UserOrNew(0, t.Principal)
		revoked = auth.IsRevoked(view, &u, t)
		return err
	}) != nil || revoked
}

// callerNamed returns the name of a caller in the notation of rules.
func callerNamed(c *exchange.Caller) string {
	if c.Method != auth.MethodJWT && c.Principal.Issuer == record.TokenIssuer {
		return operation.TokenNamed(c.Principal.Subject).String()
	}
	return record.UserOf(c.Principal).String()
}

// resolveCaller returns the name of the identity that s describes, and a Caller that simulates it.
func resolveCaller(n *lookup.Resolver, s *adminapi.Somebody) (who string, caller exchange.Caller, err error) {
	if s.Token != "" {
		if s.User != "" || s.Client != "" || len(s.Groups)+len(s.Scopes) > 0 {
			return "", caller, fault.New(fault.Invalid, "as.token cannot be used with user, client, groups or scopes: the API token determines them")
		}
		err = n.Read(func(view *fsm.View) error {
			t, err := view.Token(0, s.Token)
			if caller = auth.HolderOf(&t); err != nil {
				return err
			}
			u, err := view.UserOrNew(0, t.Principal)
			return cmp.Or(err, n.Names.Binder.BindUser(view, &u, &caller))
		})
		return operation.TokenNamed(s.Token).String(), caller, err
	}
	text := s.User
	if text == "" && len(s.Groups) > 0 { // any member of the groups
		if text = strings.TrimPrefix(s.Groups[0], "group:"); !strings.Contains(text, "#") && len(n.Names.Issuers) == 1 {
			text = slices.Collect(maps.Keys(n.Names.Issuers))[0] + "#" + text
		}
		if text = "group:" + text; !strings.Contains(text, "#") {
			return "", caller, fault.New(fault.Invalid, "invalid group %.80q: must name its identity provider", s.Groups[0]).WithHint("write it as ISSUER#NAME, or also name a user")
		}
	}
	if !strings.Contains(text, ":") && text != string(record.SubjectAnyone) && n.FindsUser(text) {
		user, err := n.FindUser(text)
		if err == nil {
			text = record.UserOf(user).String()
		} else if !lookup.IsBareAddress(text) || fault.Of(err) == fault.Invalid {
			return "", caller, err
		}
	}
	if kind, _, ok := strings.Cut(text, ":"); !ok && text != string(record.SubjectAnyone) && !lookup.IsBareAddress(text) || strings.Contains(kind, "#") || kind == "https" || kind == "http" {
		text = "user:" + text
	}
	if who, err = n.Subject("as.user", text); err != nil {
		return "", caller, err
	}
	subject, _ := record.ParseSubject(who)
	caller = exchange.Caller{Principal: record.Principal{Issuer: subject.Issuer}, ClientID: s.Client, Method: auth.MethodJWT, Scopes: s.Scopes}
	for _, group := range s.Groups {
		if g, err := n.Subject("", "group:"+strings.TrimPrefix(group, "group:")); err == nil { // also accept the notation of rules
			group = strings.TrimPrefix(g, "group:"+subject.Issuer+"#")
		}
		caller.Groups = append(caller.Groups, group)
	}
	switch subject.Kind {
	case record.SubjectUser:
		caller.Principal.Subject = subject.Name
	case record.SubjectClient:
		caller.ClientID = subject.Name
	case record.SubjectGroup:
		caller.Groups = append(slices.Clip(caller.Groups), subject.Name)
	}
	err = n.Simulate(subject, &caller)
	return who, caller, err
}

// assumption returns a remark if the condition that decided e reads annotations that the node does not know.
func (q *permissionQuery) assumption(e *access.Explanation) (text string) {
	if strings.Contains(q.policy.When(e.Role), "tool.") && q.Servers[q.act.On.Server] {
		_ = q.Read(func(view *fsm.View) error { // on error, the explanation has no remark
			if lookup.RunsInClients(view, q.act.On.Server) {
				text = " (this assumes a destructive tool: the server runs in its clients, and a real call uses the tool's annotations)"
			}
			return nil
		})
	}
	return text
}

// describe returns a human-readable sentence for an explanation.
func (q *permissionQuery) describe(who string, c *exchange.Caller, e *access.Explanation) string {
	if e.OfUser {
		ofUser := *e
		ofUser.OfUser = false
		return who + " is limited to the access of its user, and " + q.describe(record.UserOf(c.Principal).String(), c, &ofUser)
	}
	who = q.Short(who)
	what := q.permission() + " on " + q.act.On.String()
	if q.act.Via != "" {
		what += " through " + q.act.Via
	}
	has := who + " has"
	if e.By != nil && q.Short(e.By.Subject) != who {
		has += " through " + q.Short(e.By.Subject)
	}
	if e.By != nil && len(e.By.On) > 0 {
		has += " on " + operation.AbbreviateList(e.By.On)
	}
	role := fmt.Sprintf("the role %s, which %s", e.Role, has)
	switch e.Why {
	case access.Allowed:
		text := fmt.Sprintf("%s, allows %s", role, what)
		if e.Pattern != string(record.PatternAll) {
			text += ": it matches " + e.Pattern
		}
		return text
	case access.Blocked:
		return fmt.Sprintf("%s is blocked by %s%s", q.Short(e.Block.Subject), e.Block.By, reason(e.Block.Reason))
	case access.Expired:
		text := fmt.Sprintf("%s, would allow %s, but its grant expired", strings.Replace(role, who+" has", who+" had", 1), what)
		if e.By != nil {
			text += " at " + adminapi.TimeAt(e.By.Expires).String()
		}
		return text
	case access.NoScope:
		return fmt.Sprintf("%s, would allow %s, but applies only to tokens with the scopes %s: request such a token from the issuer", role, what, strings.Join(e.Scopes, ", "))
	case access.NotSo:
		text := fmt.Sprintf("%s, would allow %s, but its condition is false: %s", role, what, q.policy.When(e.Role))
		if e.Err != nil {
			text = fmt.Sprintf("%s, would allow %s, but its condition cannot be evaluated: %v", role, what, e.Err)
		}
		if q.mcp && len(q.act.Args) == 0 && strings.Contains(q.policy.When(e.Role), "args") {
			text += " (no tool arguments were given; use --args)"
		}
		return text
	case access.TakenAway:
		return fmt.Sprintf("%s, excludes %s with the pattern %s", role, what, e.Pattern)
	}
	if via := q.throughVirtual(c); via != "" {
		return fmt.Sprintf("%s can use %s only through the virtual server %s, at %s/servers/%s/mcp", who, q.act.On, via, q.prefix, via)
	} else if e.Why == access.Elsewhere {
		return fmt.Sprintf("%s, does not cover %s", role, q.act.On)
	}
	return fmt.Sprintf("no role of %s allows %s", who, what)
}

func reason(text string) string {
	if text == "" {
		return ""
	}
	return ": " + text
}

func (q *permissionQuery) permission() string {
	return cmp.Or(q.act.Operation, operation.PermissionOf[q.act.On.What])
}

// throughVirtual returns a virtual server through which c is allowed the otherwise denied action,
// or "".
func (q *permissionQuery) throughVirtual(c *exchange.Caller) string {
	for act := range q.atVirtuals {
		if q.policy.ExplainHeld(c, act).OK {
			return act.Via
		}
	}
	return ""
}

// atVirtuals yields the action of q at each virtual server that has its item.
func (q *permissionQuery) atVirtuals(yield func(*access.Act) bool) {
	if q.act.Operation != "" {
		return
	}
	for _, name := range q.virtuals()[record.Pattern{What: q.act.On.What, Server: q.act.On.Server, Name: q.act.On.Name}] {
		act := *q.act
		if act.Via = name; !yield(&act) {
			return
		}
	}
}

// virtualsByItem returns the sorted names of the virtual servers that have each item.
func (q *permissionQuery) virtualsByItem() map[record.Pattern][]string {
	names := make(map[record.Pattern][]string)
	for _, name := range slices.Sorted(maps.Keys(q.Servers)) {
		view, ok := q.Snapshot.Virtual(name)
		if !ok {
			continue
		}
		for _, k := range catalog.AllKinds() {
			for _, i := range view.Items(k) {
				item := record.Pattern{What: record.PatternOf(k), Server: i.Alias, Name: i.Name}
				names[item] = append(names[item], name)
			}
		}
	}
	return names
}

// next returns commands, the narrowest first, any one of which would give who the permission and no more.
func (q *permissionQuery) next(who string, c *exchange.Caller, e *access.Explanation) (list []string) {
	if e.Why == access.Blocked && (e.Block.Subject == who || slices.Contains(q.Spellings(q.OwnerOf(e.Block.Subject)), who)) {
		return []string{"mcpraft auth unblock " + shell.Quote(q.Short(e.Block.Subject))} // another block also applies to others
	}
	on := q.act.On.String()
	token, isToken := strings.CutPrefix(who, "token/")
	if strings.Contains(on, ",") && (isToken || q.act.On.What != record.PatternResource) || q.act.On.One() && strings.Contains(q.act.On.Name, "*") {
		return nil // the command would read a list or a wildcard
	}
	for _, s := range q.policy.Suggest(c, who, q.act, e, func(role string) bool { return q.policy.Settings.Disclose || q.Call.CanSeeRole(role) }) {
		words := []string{"mcpraft", "auth", "grant", s.Role, q.Short(who), "--on", on}
		for _, scope := range s.Scopes {
			words = append(words, "--scope", scope)
		}
		if s.For != 0 {
			words = append(words, "--for", notation.Duration(s.For).String())
		}
		if isToken {
			if words = []string{"mcpraft", "token", "roles", token, "--add", s.Role + "@" + on}; len(c.Roles) == 0 {
				words = append(words, "--add", record.TokenRoles(nil, c.Admin)[0].Role) // the first role replaces this default
			}
		}
		command := shell.Join(words...)
		if s.NewOn != "" {
			command = shell.Join("mcpraft", "auth", "roles", "put", s.Role, "--permissions", q.permission(), "--on", s.NewOn) + " && " + command
		}
		list = append(list, command)
	}
	return list
}

// nextForUser is like next, for a token whose user lacks the permission. The token can lack it too.
func (q *permissionQuery) nextForUser(who string, token exchange.Caller, e *access.Explanation) []string {
	list := q.next(record.UserOf(token.Principal).String(), token.TokenUser(), e)
	token.Limited = false
	own := q.policy.ExplainHeld(&token, q.act)
	if own.OK {
		return list
	}
	more := q.next(who, &token, &own)
	if len(more) == 0 {
		return nil
	}
	for i := range list {
		list[i] += " && " + more[0]
	}
	return list
}

func (h *Handlers) who(ctx context.Context, c *operation.Call, r *adminapi.WhoRequest) (adminapi.Page[adminapi.Holder], adminapi.Info, error) {
	var none adminapi.Page[adminapi.Holder]
	q, info, err := h.parsePermissionQuery(ctx, c, r.ReadOptions, r.Permission, r.On, nil, true)
	if err != nil {
		return none, info, err
	}
	if h.isAdminOnly(r.Permission) {
		q.act = &access.Act{Operation: "*", On: record.Pattern{What: record.PatternAll}}
	}
	var list []adminapi.Holder
	acts, seen := []*access.Act{q.act}, make(map[string]bool)
	if q.act.Via == "" {
		acts = slices.AppendSeq(acts, q.atVirtuals)
	}
	for _, act := range acts {
		for _, h := range q.policy.Who(act) {
			holder := adminapi.Holder{Subject: h.Subject, HeldRole: adminapi.HeldRoleOf(h.Held()), Scopes: h.Scopes, When: h.When, Expires: adminapi.TimeAt(h.Expires)}
			if key := holderKey(&holder); !seen[key] {
				list, seen[key] = append(list, holder), true
			}
		}
	}
	if list, err = q.withoutLockedOut(list); err != nil {
		return none, info, err
	}
	_, err = q.Tokens(func(t *record.Token) bool {
		holder := auth.HolderOf(t)
		if q.Bind(&holder) == nil && holder.Lockout(nil).Denies() {
			return false
		}
		for _, h := range tokenRoles(t) {
			c := auth.HolderOf(t)
			if c.Roles = []record.HeldRole{h}; t.Limited {
				c.Inherited = []exchange.Caller{*holder.TokenUser()}
			}
			e := q.policy.ExplainHeld(&c, q.act)
			allowed := e.OK || e.Why == access.NotSo
			if !allowed && q.act.Via == "" {
				via := q.throughVirtual(&c)
				allowed, h.On = via != "", []string{"server/" + via}
			}
			if allowed {
				list = append(list, adminapi.Holder{Subject: operation.TokenNamed(t.Name).String(), HeldRole: adminapi.HeldRoleOf(h), When: cmp.Or(q.policy.When(h.Role), q.policy.When(e.Role)), Expires: adminapi.TimeAt(t.Expires)})
			}
		}
		return false
	})
	if err != nil {
		return none, info, err
	}
	page, err := pageOf(list, r.After, r.Limit, holderKey)
	return page, info, err
}

// pageOf sorts an in-memory list and returns one page of it.
func pageOf[T any](list []T, after string, limit uint64, key func(*T) string) (adminapi.Page[T], error) {
	most, err := operation.PageLimit(limit)
	if err != nil {
		return adminapi.Page[T]{}, err
	}
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(key(&a), key(&b)) })
	page := adminapi.Page[T]{Items: []T{}}
	for i := range list {
		switch {
		case key(&list[i]) <= after:
		case len(page.Items) == most:
			page.Next = key(&list[i-1])
			return page, nil
		default:
			page.Items = append(page.Items, list[i])
		}
	}
	return page, nil
}

func (h *Handlers) whoAmI(ctx context.Context, c *operation.Call, r *adminapi.WhoAmIRequest) (adminapi.Identity, adminapi.Info, error) {
	policy, info, err := c.Rules(ctx, r.ReadOptions)
	if err != nil {
		return adminapi.Identity{}, info, err
	}
	me := adminapi.Identity{
		Subject: record.UserOf(c.Caller.Principal).String(), User: adminapi.Principal(c.Caller.Principal), Client: c.Caller.ClientID,
		Groups: c.Caller.Groups, Scopes: c.Caller.Scopes, Expires: adminapi.TimeOf(c.Caller.Expires), Remarks: c.Caller.Remarks, Mode: policy.Settings.Mode.String(), Roles: []adminapi.Holder{},
		Issuers: h.Names.Issuers,
	}
	if name, ok := strings.CutPrefix(callerNamed(&c.Caller), "token/"); ok {
		me.Token = name
	}
	if c.Caller.Limited {
		me.Remarks = append(slices.Clip(me.Remarks), "the roles of this token allow only what its user is also allowed; to check a permission, run: mcpraft auth can-i")
	}
	for _, h := range policy.Held(&c.Caller) {
		holder := adminapi.Holder{Subject: callerNamed(&c.Caller), Role: h.Role, On: h.On, Scopes: h.Lacking, When: policy.When(h.Role)}
		if h.Grant != nil {
			holder.Subject, holder.Expires = h.Grant.Subject, adminapi.TimeAt(h.Grant.Expires)
		}
		me.Roles = append(me.Roles, holder)
	}
	return me, info, nil
}

func (h *Handlers) review(ctx context.Context, c *operation.Call, r *adminapi.ReviewRequest) (adminapi.Review, adminapi.Info, error) {
	policy, info, err := c.Rules(ctx, r.ReadOptions)
	if err != nil {
		return adminapi.Review{}, info, err
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return adminapi.Review{}, info, err
	}
	all := make(map[string]*adminapi.Reviewed)
	of := func(subject string) *adminapi.Reviewed {
		if all[subject] == nil {
			all[subject] = &adminapi.Reviewed{Subject: subject, Roles: []adminapi.Reason{}}
		}
		return all[subject]
	}
	_, grants, _ := policy.Rules()
	for _, g := range grants {
		s := of(g.Subject)
		for _, part := range g.Parts() {
			s.Roles = append(s.Roles, adminapi.Reason{HeldRole: adminapi.HeldRoleOf(part.Held()), By: adminapi.Principal(g.By), At: adminapi.TimeAt(g.At), Expires: adminapi.TimeAt(part.Expires)})
		}
	}
	if _, err := n.Tokens(func(t *record.Token) bool {
		s := of(operation.TokenNamed(t.Name).String())
		for _, h := range tokenRoles(t) {
			s.Roles = append(s.Roles, adminapi.Reason{HeldRole: adminapi.HeldRoleOf(h), At: adminapi.TimeAt(t.Created), Expires: adminapi.TimeAt(t.Expires)})
		}
		return false
	}); err != nil {
		return adminapi.Review{}, info, err
	}
	review := adminapi.Review{Mode: policy.Settings.Mode.String()}
	if review.Silent, err = h.addDenials(ctx, n, of); err != nil {
		return review, info, err
	}
	list := make([]adminapi.Reviewed, 0, len(all))
	for _, s := range all {
		list = append(list, *s)
	}
	review.Page, err = pageOf(list, r.After, r.Limit, func(s *adminapi.Reviewed) string { return s.Subject })
	return review, info, err
}

// addDenials adds the denied requests from all nodes to the review. It returns the nodes that did
// not respond.
func (h *Handlers) addDenials(ctx context.Context, n *lookup.Resolver, of func(subject string) *adminapi.Reviewed) (silent []string, err error) {
	var nodes []string
	if err := n.Read(func(view *fsm.View) (err error) { nodes, err = operation.NodeNames(view); return err }); err != nil {
		return nil, err
	}
	for _, told := range operation.QueryNodes(ctx, nodes, h.Nodes.Refusals) {
		if told.Err != nil {
			silent = append(silent, told.Node)
		}
		for _, t := range told.Value {
			s := of(callerNamed(&exchange.Caller{Principal: t.Who}))
			at := slices.IndexFunc(s.Refused, func(r adminapi.Refusal) bool {
				return r.Permission == t.Permission && r.On == t.On && r.Via == t.Via && r.Passed == t.Passed
			})
			if at < 0 {
				s.Refused = append(s.Refused, adminapi.Refusal{Permission: t.Permission, On: t.On, Via: t.Via, Passed: t.Passed, Times: t.Times, Last: adminapi.Time(t.Last)})
				continue
			}
			s.Refused[at].Times += t.Times
			s.Refused[at].Last = max(s.Refused[at].Last, adminapi.Time(t.Last))
		}
	}
	return silent, nil
}
