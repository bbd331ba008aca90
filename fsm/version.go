package fsm

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A VersionGate is a version gate. It describes a part of a proposal that members at older cluster
// versions cannot decode or would validate differently, such as a new field or a new value for a
// field. An older member that received such a proposal would have to stop or diverge.
type VersionGate struct {
	Since uint32 // first cluster version that supports it: the latest release's version plus one
	What  string // subject for messages such as "... needs cluster version 2"
	In    func(*Proposal) bool
}

// HeldConnectionsSince is the cluster version from which one node holds the network connections to an
// upstream for all nodes.
const HeldConnectionsSince = 2

// CacheSince is the cluster version from which results are cached. Caching requires every node to
// report changes to the others.
const CacheSince = 2

// BackendsSince is the cluster version from which a session may be stored on a single node.
const BackendsSince = 2

// CookiesSince is the cluster version from which session records store the cookies of upstream sessions.
const CookiesSince = 3

// SandboxesSince is the cluster version from which members report their sandboxes, and upstreams can
// require one.
const SandboxesSince = 3

// SkillsSince is the cluster version from which upstream listings contain skills.
const SkillsSince = 3

// CallRequestsSince is the cluster version from which call records store their request, and stored
// requests name their abridged arguments.
const CallRequestsSince = 4

// ReceiptsSince is the cluster version from which nodes exchange the receipts of calls, tasks and
// sessions store the instance of their server, and request states are sealed.
const ReceiptsSince = 5

// SubcausesSince is the cluster version from which audit events have subcauses, and failed listings have
// a cause.
const SubcausesSince = 5

// ClientProcessesSince is the cluster version from which an upstream can run in its clients.
const ClientProcessesSince = 5

// OffboardingSince is the cluster version from which blocks have a kind, and end the browser sessions of
// API tokens and clients. From the same version, shared connections record their administrator, and usage
// history records whether a user's groups vary.
const OffboardingSince = 5

// ApproverSince is the cluster version from which the built-in role approver can be assigned.
const ApproverSince = 5

// FixedHeadersSince is the cluster version from which an upstream can send fixed headers with any credential.
const FixedHeadersSince = 6

// OmitResourceSince is the cluster version from which a login can omit the resource indicator.
const OmitResourceSince = 6

// RemovedToolsSince is the cluster version from which a listing names the removed tools that rules match.
const RemovedToolsSince = 7

// VersionGates lists the version gates for additions to existing commands. A new command has its version
// in kinds instead. Only tests that simulate a newer release modify VersionGates.
var VersionGates = []VersionGate{
	{AuditSince, "a request that records its origin", func(p *Proposal) bool { return p.Origin != (record.Origin{}) }},
	{2, "an API token with roles", func(p *Proposal) bool {
		c, ok := p.Command.(*PutToken)
		return ok && len(c.Token.Roles) > 0
	}},
	{BackendsSince, "an API token with a session backend", func(p *Proposal) bool {
		c, ok := p.Command.(*PutToken)
		return ok && c.Token.Sessions != 0
	}},
	{TokenCreatorsSince, "an API token that records its creators", func(p *Proposal) bool {
		c, ok := p.Command.(*PutToken)
		return ok && len(c.Token.Creators) > 0
	}},
	{BackendsSince, "a session backend other than replicated", func(p *Proposal) bool {
		c, ok := p.Command.(*PutSessionSettings)
		return ok && c.Settings.Backend != 0
	}},
	{2, "an upstream whose definitions are pinned", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.Pin != record.PinReport
	}},
	{CacheSince, "a response cache rule", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && len(c.Upstream.Cache) > 0
	}},
	{HeldConnectionsSince, "an upstream over TCP or WebSocket", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && (record.Piped(c.Upstream.Transport) || c.Upstream.Plain)
	}},
	{HeldConnectionsSince, "a failover timeout for an HTTP+SSE upstream with one URL", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.Transport == record.TransportSSE && c.Upstream.FailoverTimeout != 0 && len(c.Upstream.FallbackURLs) == 0
	}},
	{3, "a firewall comment with accents or punctuation", func(p *Proposal) bool {
		c, ok := p.Command.(*PutFirewall)
		return ok && c.Firewall.HasFreeTextComment()
	}},
	{PatternsSince, "a pattern with a listed name or an inner wildcard", hasExtendedPattern},
	{3, "an upstream with a pinned protocol version", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.ProtocolVersion != ""
	}},
	{3, "a grant with a scope of more than 63 bytes", hasLongScope},
	{SinkRejectionsSince, "a count of rejected audit events", hasSinkRejections},
	{3, "an upstream with a Host header or TLS settings", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.HostHeader+c.Upstream.ServerName+c.Upstream.ServerCA+c.Upstream.ClientCredential != ""
	}},
	{3, "restarting an upstream", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.RestartRequests != 0
	}},
	{3, "a pool size or overflow above 1024", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && max(c.Upstream.Pool.Size, c.Upstream.Pool.MaxOverflow) > record.SmallPool
	}},
	{SandboxesSince, "an upstream that requires a sandbox", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.RequireSandbox != ""
	}},
	{SandboxesSince, "a member that reports its sandboxes", func(p *Proposal) bool {
		c, ok := p.Command.(*PutMember)
		return ok && len(c.Member.Sandboxes) > 0
	}},
	{3, "a client certificate", func(p *Proposal) bool {
		c, ok := p.Command.(*PutCredential)
		return ok && (c.Credential.Kind == record.CredentialCertificate || c.Credential.CertificateSubject != "" || c.Credential.CertificateExpires != 0)
	}},
	{CookiesSince, "an upstream session with cookies", anyAttachment(func(a record.Attachment) bool { return len(a.Cookies) > 0 })},
	{LoginsSince, "an upstream session of a user's account", anyAttachment(func(a record.Attachment) bool { return a.Login != 0 })},
	{LoginsSince, "a login or a personal API key", func(p *Proposal) bool {
		c, ok := p.Command.(*PutCredential)
		return ok && (c.Credential.HasConnections() || !c.Credential.Login.IsZero())
	}},
	{ApplySince, "a change by a plan, or to an object that has an owner", func(p *Proposal) bool { return p.Origin.Plan != "" || p.Origin.Forced }},
	{ApplySince, "an API token that a file declares", func(p *Proposal) bool {
		c, ok := p.Command.(*PutToken)
		return ok && c.Token.Declared
	}},
	{LoginsSince, "an upstream that learns who is calling", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && (c.Upstream.IdentifiesCallers() || c.Upstream.Transport == record.TransportStdio && c.Upstream.Credential != "")
	}},
	{RESTSince, "a REST upstream", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		if !ok {
			return false
		}
		u := &c.Upstream
		return u.Transport == record.TransportREST || u.Operations != record.OperationSet{} || u.OpenAPI != "" || u.MaxResult != 0 ||
			len(c.Operations) > 0 || !c.Staged.IsZero() || c.Pages != 0
	}},
	{RESTSince, "a query key, basic authentication or a login with explicit endpoints", func(p *Proposal) bool {
		c, ok := p.Command.(*PutCredential)
		return ok && (c.Credential.NeedsREST() || c.Credential.Kind == record.CredentialBasic || c.Credential.User != "" || c.Credential.Basic)
	}},
	{4, "a guardrail with notify_url_credential, qualified_ids or the format teams", func(p *Proposal) bool {
		c, ok := p.Command.(*PutObject)
		if !ok {
			return false
		}
		spec, _ := c.Object.Decode() // validation reports the error
		g, ok := spec.(*record.Guardrail)
		return ok && (g.NotifyURLCredential != "" || g.QualifiedIDs || g.NotifyFormat == record.NotifyTeams)
	}},
	{OnceSince, "the guardrail action once", usesOnce},
	{4, "an audit rule that records error messages", func(p *Proposal) bool {
		c, ok := p.Command.(*PutAuditSettings)
		return ok && slices.ContainsFunc(c.Settings.Rules, func(r record.AuditRule) bool { return r.Errors != "" })
	}},
	{4, "an upstream from a registry entry", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.Origin != nil
	}},
	{4, "an upstream with balanced replicas", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && (c.Upstream.Balance != "" || len(c.Upstream.Weights) > 0)
	}},
	{4, "an upstream session at a replica", anyAttachment(func(a record.Attachment) bool { return a.Replica != 0 })},
	{4, "an upstream that withholds incompatible tools", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.WithholdIncompatible
	}},
	{UsersSince, "a rule by email address", hasEmailSubject},
	{UsageSince, "a setting for usage history", func(p *Proposal) bool {
		c, ok := p.Command.(*PutAuditSettings)
		return ok && c.Settings.Usage != record.UsageDefault
	}},
	{UsersSince, "a change to a user's record", func(p *Proposal) bool {
		var profile *record.Profile
		switch c := p.Command.(type) {
		case *ChangeAccess:
			return c.Revoke != nil || len(c.SignOut) > 0
		case *EraseAudit:
			return c.User != nil
		case *PutConnection:
			profile = c.Profile
		case *FinishRefresh:
			profile = c.Profile
		}
		return profile != nil && profile.Identity != record.Identity{}
	}},
	{ReceiptsSince, "an upstream session that names its address", anyAttachment(func(a record.Attachment) bool { return !a.Address.IsZero() })},
	{SubcausesSince, "the cause of a failed listing", func(p *Proposal) bool {
		failed, isFailure := p.Command.(*FailSlice)
		listed, isListing := p.Command.(*SwapSlice)
		return isFailure && failed.Failure != record.ListFailure{} || isListing && listed.Slice.Failure != record.ListFailure{}
	}},
	{ClientProcessesSince, "an upstream that runs in its clients", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.Transport == record.TransportClient
	}},
	{OffboardingSince, "a block with a kind", func(p *Proposal) bool {
		c, ok := p.Command.(*ChangeAccess)
		return ok && slices.ContainsFunc(c.PutBlocks, func(b record.Block) bool { return b.Kind != 0 })
	}},
	{OffboardingSince, "usage of a user whose groups vary", func(p *Proposal) bool {
		c, ok := p.Command.(*AddUsage)
		return ok && slices.ContainsFunc(c.Users, func(u record.UserUsage) bool { return u.GroupsVary })
	}},
	{OffboardingSince, "a connection that names its administrator", func(p *Proposal) bool {
		c, ok := p.Command.(*PutConnection)
		return ok && c.Connection.By != record.Principal{}
	}},
	{OffboardingSince, "usage totals by default", func(p *Proposal) bool {
		c, ok := p.Command.(*PutAuditSettings)
		return ok && c.Settings.TotalsByDefault
	}},
	{ApproverSince, "an API token with the built-in role approver", func(p *Proposal) bool {
		c, ok := p.Command.(*PutToken)
		return ok && slices.ContainsFunc(c.Token.Roles, func(h record.HeldRole) bool { return h.BuiltIn })
	}},
	{RemovedToolsSince, "a listing that names removed tools", func(p *Proposal) bool {
		c, ok := p.Command.(*SwapSlice)
		return ok && len(c.Slice.Removed) > 0
	}},
	{SkillsSince, "an upstream listing with skills", hasSkills},
	{TasksSince, "a session with tasks", func(p *Proposal) bool {
		c, ok := p.Command.(*CreateSession)
		return ok && c.Session.Tasks
	}},
	{CallRequestsSince, "a call record with its request", func(p *Proposal) bool {
		c, ok := p.Command.(*PutCalls)
		return ok && slices.ContainsFunc(c.Calls, func(call record.Call) bool { return len(call.Request) > 0 })
	}},
	{FixedHeadersSince, "an upstream with fixed headers besides its credential", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.HeaderCredential != ""
	}},
	{DirectorySince, "a user with former subjects", func(p *Proposal) bool {
		c, ok := p.Command.(*ObserveUsers)
		return ok && slices.ContainsFunc(c.Observations, func(o Observation) bool { return len(o.FormerIDs) > 0 })
	}},
	{6, "an upstream that allows event webhooks", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && c.Upstream.EventWebhooks
	}},
	{7, "an upstream with tool overrides", func(p *Proposal) bool {
		c, ok := p.Command.(*PutUpstream)
		return ok && len(c.Upstream.Overrides) > 0
	}},
	{SubjectClaimsSince, "the subject claim of an issuer", func(p *Proposal) bool {
		c, ok := p.Command.(*RecordIssuer)
		return ok && c.Claim != ""
	}},
	{7, "a credential with a private key or a client assertion", func(p *Proposal) bool {
		c, ok := p.Command.(*PutCredential)
		return ok && c.Credential.HasAssertionSettings()
	}},
	{IDJAGSince, "a token exchange with a client ID", func(p *Proposal) bool {
		c, ok := p.Command.(*PutCredential)
		return ok && c.Credential.UsesIDJAG()
	}},
	{OmitResourceSince, "a login that omits the resource", func(p *Proposal) bool {
		c, ok := p.Command.(*PutCredential)
		return ok && c.Credential.Login.OmitResource
	}},
	{7, "a rate limit that lets calls wait", func(p *Proposal) bool {
		c, ok := p.Command.(*PutLimit)
		return ok && c.Limit.Wait != 0
	}},
}

// anyAttachment returns a function that reports whether a proposal stores a matching Attachment.
func anyAttachment(matches func(record.Attachment) bool) func(*Proposal) bool {
	return func(p *Proposal) bool {
		switch c := p.Command.(type) {
		case *BindSession:
			return matches(c.Attachment)
		case *CreateSession:
			return slices.ContainsFunc(c.Session.Attachments, matches)
		}
		return false
	}
}

// MaxVersion is the highest cluster version that this binary supports, derived from its newest
// command or version gate. Only tests that simulate a newer release modify it.
var MaxVersion = newestVersion()

func newestVersion() uint32 {
	version := uint32(ReceiptsSince)
	for _, row := range kinds {
		version = max(version, row.since)
	}
	for _, n := range VersionGates {
		version = max(version, n.Since)
	}
	for _, k := range record.Kinds {
		version = max(version, k.Since)
	}
	return version
}

// Needs returns the minimum cluster version for proposing p, and a description of the part that
// requires it.
func Needs(p *Proposal) (version uint32, what string) {
	row := &kinds[p.Command.kind()]
	version, what = row.since, row.name
	for _, n := range VersionGates {
		if n.Since > version && n.In(p) {
			version, what = n.Since, n.What
		}
	}
	if c, ok := p.Command.(*ApplyChanges); ok {
		return max(version, c.Version), "applying a configuration"
	}
	for _, k := range record.Kinds {
		if k.Since >= version && usesKind(p.Command, k) {
			version, what = k.Since, "the kind "+k.Name
		}
	}
	return version, what
}

// usesKind reports whether c changes an object of kind k, or stores a pattern that names one.
func usesKind(c Command, k *record.Kind) bool {
	switch c := c.(type) {
	case *PutObject:
		if c.Object.Kind == k.ID {
			return true
		}
	case *RemoveObject:
		return c.Kind == k.ID
	}
	return slices.ContainsFunc(patternsIn(c), func(text string) bool { return strings.HasPrefix(strings.TrimPrefix(text, "!"), k.Name+"/") })
}

// checkVersion returns an error if the state's cluster version is newer than this binary supports.
// The binary must not continue from such a state, because it would decode and apply entries
// differently from other members.
func (m *Meta) checkVersion() error {
	if m.ClusterVersion <= MaxVersion {
		return nil
	}
	return fault.New(fault.Unsupported, "the state has cluster version %d, but this binary supports up to %d", m.ClusterVersion, MaxVersion).
		WithHint("use the same binary as the other nodes; the cluster version cannot be downgraded")
}
