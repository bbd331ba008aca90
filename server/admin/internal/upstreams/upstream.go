package upstreams

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/tools"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/sealedurl"
)

func (h *Handlers) upstreamCollection() objects.Collection[record.Upstream, adminapi.Upstream] {
	return objects.Collection[record.Upstream, adminapi.Upstream]{
		Pattern: record.PatternUpstream,
		Ops:     adminapi.ObjectOps{Put: adminapi.OpPutUpstream, List: adminapi.OpUpstreams, Show: adminapi.OpUpstream, Remove: adminapi.OpRemoveUpstream},
		Get:     (*fsm.View).Upstream, All: (*fsm.View).Upstreams, Size: upstreamSize, Convert: adminapi.UpstreamOf, Document: upstreamDocument,
		Identify:  func(u *record.Upstream) (string, uint64) { return u.Alias, u.Revision },
		ListRoute: operation.On(adminapi.OpUpstreams, h.listUpstreams), Detail: h.describeUpstream,
	}
}

func (h *Handlers) upstreamKind() *objects.Kind {
	return h.upstreamCollection().Declare(&objects.Kind{
		Check: checkUpstreamDocument, Resolve: resolveUpstreamDocument, Put: h.putUpstreamDocument, Secret: h.upstreamSecrets, Complete: withOperations,
		References: func(o *objects.Stored) []record.ObjectID { return objects.RecordOf[record.Upstream](o).References() },
		Switches: func(o *objects.Stored) []string {
			return redact.Switches(objects.RecordOf[record.Upstream](o).URLs()...)
		},
	})
}

// storedUpstream returns the body that a patch of an upstream changes.
func storedUpstream(view *fsm.View, r operation.Request) (any, uint64, error) {
	u, err := view.Upstream(0, r.(*adminapi.PutUpstreamRequest).Alias)
	if err != nil {
		return nil, 0, err
	}
	return adminapi.UpstreamOf(&u).UpstreamSpec, u.Revision, nil
}

func (h *Handlers) putUpstream(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) (none adminapi.Receipt, info adminapi.Info, err error) {
	put, err := h.checkedUpstream(ctx, c, r)
	if err != nil {
		return none, info, err
	}
	if r.IfMatch != 0 { // otherwise an existing upstream is a conflict
		if err := checkMovedCredentials(ctx, c, r.WriteOptions, &put.Upstream); err != nil {
			return none, info, err
		}
	}
	if err := h.checkHome(ctx, c, r, put); err != nil {
		return none, info, err
	}
	if err := h.sealURLs(ctx, c, &put.Upstream); err != nil {
		return none, info, err
	}
	if err := h.tryProgram(ctx, c, put); err != nil {
		return none, info, err
	}
	return writeUpstream(ctx, c, r.WriteOptions, r, put)
}

// checkedUpstream returns the command that stores r, after the checks that the state machine
// does not make.
func (h *Handlers) checkedUpstream(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) (none *fsm.PutUpstream, err error) {
	if err := selectRunner(ctx, c, r); err != nil {
		return none, err
	}
	u, err := upstreamRecord(r)
	if err = cmp.Or(err, checkPackage(&u, !u.Disabled)); err != nil {
		return none, err
	}
	if err := checkCredentialKinds(ctx, c, r); err != nil {
		return none, err
	}
	old, err := h.restoreUpstreamURLs(ctx, c, r)
	if err != nil {
		return none, err
	}
	if err := isolationDefaults(c, r.Home, &u, &old); err != nil {
		return none, err
	}
	u.URL, u.FallbackURLs, u.Origin = r.URL, r.FallbackURLs, restoreOrigin(c, r, &old)
	if !u.Disabled {
		if err := h.Upstreams.CheckSecret(&u); err != nil {
			return none, err
		}
	}
	if u.Metadata, err = restoreMetadata(u.Metadata, old.Metadata); err != nil {
		return none, err
	}
	if u.RequireSandbox, err = requiredSandbox(ctx, c, r, &old); err != nil {
		return none, err
	}
	err = explainImpliedLevel(runnable(ctx, c, r, u.RequireSandbox), r, &u, &old)
	if objects.DocumentPlanOf(c) != nil && fault.Of(err) == fault.Unsupported {
		objects.PlanOf(c).Warn("upstream %s: %s", r.Alias, fault.As(err).Message) // the nodes' configuration can change later
	} else if err != nil {
		return none, err
	}
	if u.Pin, err = tools.PinOf(ctx, c, r); err != nil {
		return none, err
	}
	if u.Cache, err = h.cacheRulesOf(ctx, c, r); err != nil {
		return none, err
	}
	operations, err := requestedOperations(ctx, c, r, &u)
	if err != nil {
		return none, err
	}
	u.Operations = record.OperationSetOf(operations)
	err = cmp.Or(h.addOverrides(ctx, c, &u), h.checkAccounts(ctx, c, &u))
	return &fsm.PutUpstream{Upstream: u, IfRevision: r.IfMatch, Operations: operations}, err
}

// upstreamRecord is like r.Record, but also checks and normalizes the values.
func upstreamRecord(r *adminapi.PutUpstreamRequest) (none record.Upstream, err error) {
	if r.RequestTimeout < 0 || r.Failover < 0 || r.Pool.KeepAlive < 0 || r.Pool.Timeout < 0 || r.HealthCheck.Interval < 0 || r.HealthCheck.Timeout < 0 {
		return none, fault.New(fault.Invalid, "invalid upstream: durations must not be negative")
	}
	if r.RequireSandbox == record.SandboxUnlessWaived { // only the node sets it
		return none, fault.InvalidValue("require_sandbox", "%q: must be off, shield or strict", r.RequireSandbox)
	}
	if r.Home != "" && r.Home != adminapi.HomePrivate && r.Home != adminapi.HomeNode {
		return none, fault.InvalidValue("home", "%.40q: must be private or node", r.Home)
	}
	u := r.Record(r.Alias)
	if u.ProtocolVersion, err = pinnedVersion(r); err == nil {
		u.ServerCA, err = serverCA(r.ServerCA)
	}
	return u, err
}

// pinnedVersion returns the protocol version to store, or "" if nodes detect the version.
func pinnedVersion(r *adminapi.PutUpstreamRequest) (string, error) {
	switch version := mcp.Version(r.ProtocolVersion); {
	case version == "" || version == "auto":
		return "", nil
	case !version.Known():
		return "", fault.InvalidValue("protocol_version", "%.40q: must be auto or one of %s", version, mcp.Versions())
	case version.Modern() && r.Transport == record.TransportSSE:
		return "", fault.InvalidValue("protocol_version", "%s: must be auto or one of %s with transport sse", version, mcp.LegacyVersions())
	}
	return r.ProtocolVersion, nil
}

// runnable rejects a command that no node can run with the required sandbox level, and a recovery
// mode that moves the process if only one node can run it. If nodes lose the command later, the
// process restarts in place. A disabled upstream can be created before its command exists.
func runnable(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest, sandbox string) error {
	if r.Transport != record.TransportStdio || r.Command == "" || r.Disabled {
		return nil
	}
	moves := r.Recovery == record.RecoverRelocate || r.Recovery == record.RecoverTakeover
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	need := record.Requirement{Command: r.Command, Sandbox: sandbox}
	var nodes, known []string
	var unfit []record.Member
	for m, err := range view.Members() {
		if err != nil {
			return err
		}
		if m.Runner(r.Command) != nil && r.Package == "" {
			return fault.New(fault.Invalid, "invalid upstream: the command %q runs packages, so it needs a package", r.Command).
				WithHint("add one, as in: mcpraft upstreams add %s -- npx -y PACKAGE", r.Alias)
		}
		known = append(known, m.Commands...)
		if need.MetBy(&m) {
			nodes = append(nodes, m.Node)
		} else {
			unfit = append(unfit, m)
		}
	}
	switch bySandbox := need.SandboxError(unfit, false); {
	case len(nodes) == 0 && bySandbox != nil:
		return bySandbox
	case len(nodes) == 1 && moves && bySandbox != nil:
		return fault.New(fault.Unsupported, "recovery %s requires two nodes, but only node %s can enforce the sandbox of the command %q", r.Recovery, nodes[0], r.Command).
			WithHint("use recovery restart, or see what each node enforces: mcpraft doctor").WithDetail(record.DetailSandbox, r.Command)
	case len(nodes) == 0:
		known = slices.DeleteFunc(known, func(name string) bool { return !c.AllowedAny(operation.UpstreamNamed(name), adminapi.OpPutUpstream) })
		return fault.New(fault.Unsupported, "no node has the command %q%s", r.Command, knownCommandsHint(known, c.IsAdmin())).
			WithReason(fault.ReasonNoCommand).
			WithStep(fault.StepAddCommand).
			WithHint("add it to upstreams.commands in the configuration of each node that should run it")
	case len(nodes) == 1 && moves:
		return fault.New(fault.Unsupported, "recovery %s requires two nodes with the command %q, but only node %s has it", r.Recovery, r.Command, nodes[0]).
			WithStep(fault.StepAddCommand).
			WithHint("add it to upstreams.commands in the configuration of another node, or use recovery restart")
	default:
		return nil
	}
}

// knownCommandsHint returns a message suffix that lists some available commands, to help with
// typos. complete is false if the list omits the commands of other teams.
func knownCommandsHint(commands []string, complete bool) string {
	slices.Sort(commands)
	commands = slices.Compact(commands)
	const most = 8
	switch {
	case len(commands) == 0 && !complete:
		return ""
	case len(commands) == 0:
		return "; no commands are configured"
	case len(commands) > most:
		commands = append(commands[:most], "…")
	}
	return "; available commands: " + strings.Join(commands, ", ")
}

func (h *Handlers) describeUpstream(ctx context.Context, c *operation.Call, view *fsm.View, u *record.Upstream, shown *adminapi.Upstream) (err error) {
	if c.IsAdmin() { // an upgrade reuses the inputs
		opened := *u
		_ = sealedurl.Open(h.Keys, &opened) // on error, sealed inputs stay hidden
		shown.Origin = opened.Origin
	}
	snapshot, _ := h.Names.Catalog.Current(ctx) // a stale catalog is sufficient, and upstream problems must stay visible
	if shown.Catalogue, err = catalogOf(view, snapshot, u.Alias); err != nil {
		return err
	}
	if shown.LastSeen = h.Tools.LastSeenOf(c, snapshot, shown); shown.Catalogue != nil {
		shown.Catalogue.ClientWarnings = tools.ClientWarnings(c, snapshot, u.Alias)
	}
	if shown.Operations, err = storedOperations(view, u); err != nil {
		return err
	}
	if err := h.undecided.add(view, shown); err != nil {
		return err
	}
	if shown.Processes, err = h.processes(ctx, view, u.Alias); err != nil {
		return err
	}
	if shown.Login, err = h.upstreamLogin(view, shown); err != nil {
		return err
	}
	if shown.Dependents, err = h.Tools.DependentsOf(c, view, snapshot, u.Alias); err != nil {
		return err
	}
	if shown.Dependents.Accounts, err = hasOwnAccounts(view, u); err != nil {
		return err
	}
	if shown.Sandboxes, err = sandboxesOf(view, u); err != nil {
		return err
	}
	if shown.Installation, err = installationOf(view, u); err != nil {
		return err
	}
	if claim, err := view.Claim(record.ChildClaim(u.Alias, record.ConnectionsSlot)); err == nil {
		shown.Holder = claim.Node
	}
	if m, _ := view.Moves(0, u.Alias); m.From != "" { // the next read reports an error
		shown.LastMove = &adminapi.Move{From: m.From, To: m.To, At: adminapi.TimeAt(m.At)}
	}
	evidence := h.collectEvidence(ctx, view)
	shown.Health, err = h.health(ctx, view, u)
	shown.State = evidence.apply(shown)
	evidence.addProblems(shown, snapshot)
	shown.Status = statusOf(shown)
	return err
}

// catalogOf summarizes the listing of an upstream. It returns nil if no listing is recorded.
func catalogOf(view *fsm.View, snapshot *catalog.Snapshot, alias string) (*adminapi.Catalogue, error) {
	s, err := view.Slice(0, record.SliceID{Alias: alias})
	if fault.Of(err) == fault.NotFound || lookup.RunsInClients(view, alias) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c := &adminapi.Catalogue{
		Tools:     s.Items.Of(record.ListTools),
		Resources: s.Items.Of(record.ListResources),
		Templates: s.Items.Of(record.ListTemplates),
		Prompts:   s.Items.Of(record.ListPrompts),
		Bytes:     s.Bytes,
		Protocol:  s.Protocol,
		Error:     s.Error,
		Partial:   catalog.IsPartial(s.Error),
		Hidden:    s.Hidden,
		Truncated: s.Truncated,
		Upstream:  s.Upstream,
	}
	c.Cause, c.Subcause = callcause.Split(s.Failure.Cause)
	if seen, ok := snapshot.Shown.Slice(alias); ok {
		listed := seen.Items(catalog.Tool)
		c.Tools, c.HiddenTools = uint32(len(listed)), uint32(len(snapshot.HiddenOf(alias)))
		c.Resources, c.Templates, c.Prompts = uint32(len(seen.Items(catalog.Resource))), uint32(len(seen.Items(catalog.Template))), uint32(len(seen.Items(catalog.Prompt)))
		c.Tokens = tools.TokensOf(listed)
	}
	if all, ok := snapshot.All.Slice(alias); ok {
		asked, held := all.Asked()
		c.Unapproved, c.Held = uint32(asked), uint32(held)
		c.Incompatible, c.IncompatibleTools = tools.IncompatibleTools(snapshot, all)
		c.FirstWithheld, c.OverrideWithholds = tools.WithheldByOverrides(snapshot, all)
	}
	if s.Listed != 0 {
		c.Listed = adminapi.TimeOf(s.Listed.Time())
	}
	if s.Failed != 0 {
		c.Failed = adminapi.TimeOf(s.Failed.Time())
	}
	for _, q := range s.Quarantined {
		c.Quarantined = append(c.Quarantined, adminapi.Quarantined{Kind: q.Kind.String(), Name: q.Name, Reason: q.Reason})
	}
	return c, nil
}

func (h *Handlers) listUpstreams(ctx context.Context, c *operation.Call, r *adminapi.UpstreamsRequest) (adminapi.Page[adminapi.Upstream], adminapi.Info, error) {
	return h.UpstreamPage(ctx, c, r, nil)
}

// UpstreamPage returns one page of upstreams. unknown, if not nil, receives the nodes whose outcomes it lacks.
func (h *Handlers) UpstreamPage(ctx context.Context, c *operation.Call, r *adminapi.UpstreamsRequest, unknown func([]adminapi.Problem)) (adminapi.Page[adminapi.Upstream], adminapi.Info, error) {
	all := h.upstreamCollection()
	all.Summarize = func(ctx context.Context, c *operation.Call, view *fsm.View, items []adminapi.Upstream) error {
		return h.summarizeUpstreams(ctx, c, view, items, r.States, unknown)
	}
	return all.Page(ctx, c, r.ReadOptions, r.After, r.Limit)
}

// summarizeUpstreams adds their status to items. call is nil if no client has asked for them.
func (h *Handlers) summarizeUpstreams(ctx context.Context, call *operation.Call, view *fsm.View, items []adminapi.Upstream, states bool, unknown func([]adminapi.Problem)) error {
	snapshot, _ := h.Names.Catalog.Current(ctx) // a stale catalog is sufficient, as in describeUpstream
	evidence := h.collectEvidence(ctx, view)
	for i := range items {
		items[i].Pin, items[i].Cache = "", nil // omitted to keep the list small
		c, err := catalogOf(view, snapshot, items[i].Alias)
		if err != nil {
			return err
		}
		if items[i].Login, err = h.upstreamLogin(view, &items[i]); err != nil {
			return err
		}
		if err := h.undecided.add(view, &items[i]); err != nil {
			return err
		}
		if items[i].Package != "" {
			u, err := view.Upstream(0, items[i].Alias)
			if err == nil {
				items[i].Installation, err = installationOf(view, &u)
			}
			if err != nil {
				return err
			}
		}
		if items[i].LastSeen = h.Tools.LastSeenOf(call, snapshot, &items[i]); c != nil {
			c.Quarantined, c.Incompatible, c.Upstream, c.Tokens, c.HiddenTools = nil, nil, 0, 0, 0 // omitted to keep the list small
			if !states {
				c.Unapproved, c.Held = 0, 0
			}
			items[i].Catalogue = c
		}
		if seen, err := h.Upstreams.Health(ctx, h.Node, items[i].Alias); err == nil { // local only
			items[i].Health = healthOf(h.Node, seen)
		}
	}
	err := h.addProcessHealth(ctx, view, items)
	for i := range items {
		if state := evidence.apply(&items[i]); states {
			items[i].State = state
		}
		if evidence.addProblems(&items[i], snapshot); states {
			items[i].Status = statusOf(&items[i])
		}
	}
	if unknown != nil && len(items) > 0 {
		unknown(evidence.unknown)
	}
	return err
}

func upstreamSize(u *record.Upstream) int {
	n := 1024 + len(u.URL) + len(u.HostHeader) + len(u.ServerName) + len(u.ServerCA) + len(u.OpenAPI) + 2*u.OverrideBytes() + operation.MetadataSize(u.Metadata)
	if p := u.Package; p != nil {
		n += 2*len(strings.Join(slices.Concat(p.Args, p.Source.With, p.Source.Extras), " ")) + operation.MetadataSize(p.Env)
	}
	if u.Origin != nil {
		n += len(u.Origin.Pinned()) + len(u.Origin.Variant) + operation.MetadataSize(u.Origin.Inputs)
	}
	for _, fallback := range u.FallbackURLs {
		n += 512 + len(fallback)
	}
	return n
}
