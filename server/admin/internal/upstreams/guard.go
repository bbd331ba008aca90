package upstreams

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/sealedurl"
)

// pinStrength orders pins by strictness. It includes "report", which is how a request can spell the
// default.
var pinStrength = map[string]int{record.PinOff: 0, record.PinReport: 1, "report": 1, record.PinChanges: 2, record.PinEverything: 3}

// guardPutUpstream checks what the request changes. Settings that stay as they are need no permission,
// so a team can maintain an upstream that an administrator has set up.
func (h *Handlers) guardPutUpstream(d *objects.Delegate, r *adminapi.PutUpstreamRequest) error {
	resetOmitted(r)
	old, err := h.restoreUpstreamURLs(d.Resolver.Ctx, d.Resolver.Call, r) // a redacted URL is unchanged
	if err != nil {
		return err
	}
	if err := cmp.Or(checkOrigin(d, r, &old), selectRunner(d.Resolver.Ctx, d.Resolver.Call, r)); err != nil {
		return err
	}
	pin := cmp.Or(r.Pin, old.Pin) // as in PinOf
	if strength, valid := pinStrength[pin]; valid && old.Alias != "" && strength < pinStrength[old.Pin] {
		if err := checkSkipApproval(d, r.Alias); err != nil {
			return err
		}
	}
	if old.Alias == "" {
		if err := checkReusedName(d, r); err != nil {
			return err
		}
	}
	if r.Transport == record.TransportClient && old.Alias != "" && old.Transport != r.Transport { // no review applies to it
		if err := checkDropReview(d, &old); err != nil {
			return err
		}
	}
	next := r.Record(r.Alias)
	if next.Operations = old.Operations; !retainsOperations(r, &old) {
		next.Operations.Digest = "changed" // the handler computes the digest
	}
	change := old.Compare(&next)
	rerouted := change.Has(record.ClassAddress | record.ClassRoute)
	// After a move, another upstream could take the former address without the overrides.
	if r.Overrides != nil && !record.SameOverrides(r.Overrides, old.Overrides) || rerouted && len(old.Overrides) > 0 {
		return errOverrideDenied(r.Alias)
	}
	// A client of /mcp sends the same headers for every upstream, including those of other teams.
	if slices.ContainsFunc(r.ForwardHeaders, func(name string) bool { return rerouted || !slices.Contains(old.ForwardHeaders, name) }) {
		return fault.New(fault.Forbidden, "permission denied: only a full administrator can forward clients' headers to %s, or change where they go", r.Alias).
			WithHint("ask an administrator to make the change")
	}
	if r.EventWebhooks && (rerouted || !old.EventWebhooks) {
		return fault.New(fault.Forbidden, "permission denied: only a full administrator can allow event webhooks for %s, or change its server while they are allowed", r.Alias).
			WithHint("ask an administrator to make the change, or turn them off with --unset event-webhooks")
	}
	if next.NodeHome && !old.UsesNodeHome() { // other servers can have their files there
		return fault.New(fault.Forbidden, "permission denied: only a full administrator can run %s in the node's home", r.Alias).
			WithHint("ask an administrator to make the change")
	}
	getsOtherKey := rerouted || change.Has(record.ClassIdentity)
	if r.Downloads == record.DownloadsOn && (getsOtherKey || old.Downloads != record.DownloadsOn) {
		return fault.New(fault.Forbidden, "permission denied: only a full administrator can turn on downloads for %s, or change its server or credential while they are on", r.Alias).
			WithHint("ask an administrator to make the change, or return to the default with --unset downloads")
	}
	if old.Alias != "" && !rerouted && !change.Has(record.ClassIdentity) {
		return nil
	}
	if next.Package != nil { // other variables can also supply code
		if err := checkRunner(d, r.Command); err != nil {
			return err
		}
	}
	if r.HeaderCredential != old.HeaderCredential || r.Credential != old.Credential || r.SecretRef != old.SecretRef { // a credential can override them
		if err := checkLiftHeaders(d, &old); err != nil {
			return err
		}
	}
	// The server at a new address receives the credential. Another Host header or server name can
	// select another server, and another CA can let one impersonate it.
	for _, name := range []string{r.Credential, r.SecretRef, r.ClientCredential, r.HeaderCredential} {
		if name == "" {
			continue
		}
		if err := d.Require(d.Backing, adminapi.OpPutCredential.String(), operation.CredentialNamed(name)); err != nil {
			return err
		}
		if _, err := upstreamsUsing(d, name); err != nil {
			return err
		}
		if c, err := operation.Optional(d.View.Credential(0, name)); err != nil {
			return err
		} else if c.Kind == record.CredentialExchange {
			return errExchangeDenied()
		}
	}
	// The new server could list forbidden tools under the names that the caller is allowed to use.
	whole := operation.ServerNamed(r.Alias)
	if permission := d.GainedPermission(whole, whole); permission != "" {
		return fault.New(fault.Forbidden, "permission denied: you are allowed to use only part of %s, so you cannot change its address, command or credential", r.Alias).
			WithHint("to see how to get access, run: mcpraft auth can-i %s %s", permission, shell.Quote(whole.String()))
	}
	if err := h.checkConnect(d, &next, &old, change.Added); err != nil {
		return err
	}
	operations, err := requestedOperations(d.Resolver.Ctx, d.Resolver.Call, r, &record.Upstream{Disabled: true}) // the handler checks the credential
	if err != nil {
		return err
	}
	return checkFacts(d, &old, &next, operations)
}

// checkConnect checks the command and the URLs that are new to an upstream. Each belongs to the
// upstreams that already use it. An unused command belongs to the upstream of the same name.
func (h *Handlers) checkConnect(d *objects.Delegate, r, old *record.Upstream, addresses []record.UpstreamAddress) error {
	if r.Operations != old.Operations { // they decide where below each URL a request goes
		addresses = r.Addresses()
	}
	added := addressesOf(withVirtualHosts(addresses))
	newCommand := r.Command != "" && r.Program() != old.Program()
	commandInUse := false
	for other, err := range d.View.Upstreams(0, "") {
		if err != nil {
			return err
		}
		if sealedurl.Open(h.Keys, &other) != nil || other.HasRedactedURL() { // its paths are unknown, so any path overlaps
			other.SetURLSecrets(record.URLSecrets{URLs: other.Origins()}, nil)
		}
		sameCommand := newCommand && other.Program() == r.Program()
		if other.Alias == r.Alias || !sameCommand && !overlap(added, addressesOf(other.URLs())) {
			continue
		}
		switch {
		case d.Owns(other.Alias):
			if err := checkCopy(d, &other, r.Alias); err != nil {
				return err
			}
			commandInUse = commandInUse || sameCommand
		case sameCommand && r.Package != nil: // it gives no access to the other upstream's secrets or files
		case sameCommand:
			return foreignCommand(r.Command)
		default:
			return fault.New(fault.Forbidden, "permission denied: %s has the same address, and you do not administer it", d.UpstreamCalled(other.Alias)).
				WithHint("ask an administrator to set the URLs of %s; you can still change its other settings afterward", r.Alias)
		}
	}
	if newCommand && !commandInUse && !d.Owns(r.Command) {
		return foreignCommand(r.Command)
	}
	return nil
}

// withVirtualHosts returns the URLs of addresses, and the URLs that a proxy there serves when it routes by
// the Host header or the TLS name.
func withVirtualHosts(addresses []record.UpstreamAddress) (all []string) {
	for _, address := range addresses {
		all = append(all, address.URL)
		for _, host := range []string{address.Host, address.TLSName} {
			if u, err := url.Parse(address.URL); err == nil && host != "" {
				port := u.Port()
				u.Host = host
				all = append(all, u.String())
				if port != "" { // proxies usually ignore the port in the Host header
					u.Host = net.JoinHostPort(u.Hostname(), port)
					all = append(all, u.String())
				}
			}
		}
	}
	return all
}

// foreignCommand returns the same error whether or not the command exists.
func foreignCommand(name string) error {
	return fault.New(fault.Forbidden, "permission denied: the command %.80q does not belong to your upstreams", name).
		WithHint("use a command that only your upstreams run, or an unused command that is named like an upstream of yours; otherwise ask an administrator to set the command")
}

// checkCopy denies serving one of the caller's own upstreams under a second name, if the copy would
// escape a restriction that the caller is not allowed to lift.
func checkCopy(d *objects.Delegate, source *record.Upstream, alias string) error {
	denied := func(reason string) error {
		return fault.New(fault.Forbidden, "permission denied: %s would be a copy of %s, %s", alias, source.Alias, reason).
			WithHint("ask an administrator to add the copy")
	}
	if len(source.Overrides) > 0 {
		return denied("which has tool overrides")
	}
	names := []string{alias}
	for v, err := range d.View.Virtuals(0, "") {
		if err != nil {
			return err
		}
		if slices.ContainsFunc(v.Items, func(item record.VirtualItem) bool {
			of, err := record.ParsePattern(item.Of)
			return err != nil || of.Meets(operation.ServerNamed(alias))
		}) {
			names = append(names, v.Name)
		}
	}
	if slices.ContainsFunc(names, func(name string) bool {
		return d.GainedPermission(operation.ServerNamed(source.Alias), operation.ServerNamed(name)) != ""
	}) {
		return denied("which you are not allowed to use in full")
	}
	if err := checkDropReview(d, source); fault.Of(err) == fault.Forbidden {
		return denied("whose definitions you are not allowed to approve")
	} else if err != nil {
		return err
	}
	if err := checkLiftHeaders(d, source); fault.Of(err) == fault.Forbidden {
		return denied("whose fixed headers you are not allowed to change")
	} else if err != nil {
		return err
	}
	escapes := func(text string) bool {
		on, err := record.ParseResource(text)
		return err != nil || on.Meets(operation.ServerNamed(source.Alias)) && !on.MatchServer(alias) && !operation.ServerNamed(alias).Within(on)
	}
	hidden, err := d.View.HiddenTools(0)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(hidden.Rules, func(rule record.HidingRule) bool { return !rule.Shown && escapes(rule.Of) }) &&
		!d.Has(adminapi.OpHideTools.String(), record.Pattern{What: record.PatternTool, Server: source.Alias, Prefix: true}) {
		return denied("whose hidden tools you are not allowed to show")
	}
	for l, err := range d.View.Limits(0, "") {
		if err != nil {
			return err
		}
		if slices.ContainsFunc(l.Resources, escapes) && !d.Has(adminapi.OpRemoveLimit.String(), record.Pattern{What: record.PatternLimit, Name: l.Name}) {
			return denied("which has a limit that you are not allowed to remove")
		}
	}
	exempts := func(text string) bool {
		except, err := record.ParseResource(text)
		return err != nil || except.Meets(operation.ServerNamed(alias)) && !operation.ServerNamed(source.Alias).Within(except)
	}
	for o, err := range d.View.Objects(0, record.GuardrailKind, "") {
		if err != nil {
			return err
		}
		spec, err := o.Decode()
		if err != nil {
			return err
		}
		g := spec.(*record.Guardrail)
		covers := slices.ContainsFunc(g.On, func(text string) bool {
			on, err := record.ParseResource(text)
			return err != nil || on.Meets(operation.ServerNamed(source.Alias))
		})
		// A condition or a service can read the name of the server, and then differ for the copy.
		if slices.ContainsFunc(g.On, escapes) || covers && (slices.ContainsFunc(g.Except, exempts) || strings.Contains(g.When, "server") || g.External()) {
			return denied("which has a guardrail")
		}
	}
	if guarded, err := hasGuardedHints(d, source); !guarded || err != nil {
		return err
	}
	return denied("which has a guardrail")
}

// guardRemoveUpstream treats the removal as a weaker pin, because the upstream could be added again
// without its pin, its rejected definitions and its fixed headers.
func guardRemoveUpstream(d *objects.Delegate, r *adminapi.RemoveUpstreamRequest) error {
	old, err := operation.Optional(d.View.Upstream(0, r.Alias))
	if err != nil || old.Alias == "" {
		return err
	}
	if len(old.Overrides) > 0 {
		return errOverrideDenied(old.Alias)
	}
	return cmp.Or(checkDropReview(d, &old), checkLiftHeaders(d, &old), checkFacts(d, &old, new(record.Upstream), nil))
}

func errOverrideDenied(alias string) error {
	return fault.New(fault.Forbidden, "permission denied: only a full administrator can change the tool overrides of %s, or move or remove it while it has any", alias).
		WithHint("ask an administrator to make the change; you can still disable %s, and change its other settings", alias)
}

// checkReusedName denies a new upstream that would lift what restricted the removed upstream of its name.
func checkReusedName(d *objects.Delegate, r *adminapi.PutUpstreamRequest) error {
	review, err := d.View.Review(0, r.Alias)
	if err != nil || review.Revision == 0 {
		return err
	}
	if r.Overrides != nil && len(review.History.Overrides) > 0 {
		return errOverrideDenied(r.Alias)
	}
	inheritsPin := r.Pin == "" && r.Transport != record.TransportClient
	if !inheritsPin && pinStrength[r.Pin] < pinStrength[review.History.Pin] {
		return checkSkipApproval(d, r.Alias)
	}
	return nil
}

func checkDropReview(d *objects.Delegate, u *record.Upstream) error {
	review, err := d.View.Review(0, u.Alias)
	listing, listed := d.Resolver.Snapshot.All.Slice(u.Alias)
	waits := listed && len(listing.Waiting()) > 0
	if err != nil || !waits && len(review.Rejected) == 0 && pinStrength[u.Pin] <= pinStrength[record.PinReport] {
		return err
	}
	return checkSkipApproval(d, u.Alias)
}

// checkSkipApproval denies a change that lets definitions through without approval.
func checkSkipApproval(d *objects.Delegate, alias string) error {
	if d.CheckAllowed(adminapi.OpJudge.String(), operation.UpstreamNamed(alias)) == nil {
		return nil
	}
	return fault.New(fault.Forbidden, "permission denied: this change would release definitions of %s that are not approved", alias).
		WithHint("to see how to get access, run: mcpraft auth can-i %s %s", adminapi.OpJudge, operation.UpstreamNamed(alias))
}

// guardPutCredential denies writing a credential that an upstream of another team sends. A role that
// only rotates secrets qualifies by its permission on the credential that is named like the upstream.
func (h *Handlers) guardPutCredential(d *objects.Delegate, r *adminapi.PutCredentialRequest) error {
	if r.Kind == record.CredentialExchange {
		return errExchangeDenied()
	}
	if r.ClientAssertion != "" {
		return fault.New(fault.Forbidden, "permission denied: only a full administrator can use a client assertion, because it is the identity of the nodes").
			WithHint("ask an administrator to add the credential")
	}
	if namesMethodOverride(r.Header + " " + strings.Join(r.Query, " ")) {
		return fault.New(fault.Forbidden, "permission denied: only a full administrator can store a credential that overrides the method of requests").
			WithHint("ask an administrator")
	}
	return cmp.Or(checkLoginEndpoints(d, r), checkCredentialUsers(d, r.Name), h.checkHeaderUse(d, r), checkAddedVariables(d, r))
}

// checkAddedVariables applies checkRunner to the packages that would receive a new variable, which can supply code.
func checkAddedVariables(d *objects.Delegate, r *adminapi.PutCredentialRequest) error {
	old, err := operation.Optional(d.View.Credential(0, r.Name))
	if err != nil {
		return err
	}
	isNew := func(name string) bool { return !slices.Contains(old.Variables, name) }
	if !slices.ContainsFunc(r.Variables, isNew) {
		return nil
	}
	aliases, err := upstreamsUsing(d, r.Name)
	if err != nil {
		return err
	}
	for _, alias := range aliases {
		u, err := d.View.Upstream(0, alias)
		if err != nil {
			return err
		}
		if u.Package == nil {
			continue
		}
		if err := checkRunner(d, u.Command); err != nil {
			return err
		}
	}
	return nil
}

// checkLoginEndpoints denies new explicit endpoints. No metadata shows that they belong together, so the
// codes of a trusted provider could go to any token URL.
func checkLoginEndpoints(d *objects.Delegate, r *adminapi.PutCredentialRequest) error {
	if r.Kind != record.CredentialLogin || r.TokenURL == "" || r.Login == nil {
		return nil
	}
	old, err := operation.Optional(d.View.Credential(0, r.Name))
	was := &old.Login
	if err != nil || was.Explicit && old.TokenURL == r.TokenURL && was.AuthorizeURL == r.Login.AuthorizeURL && slices.Equal(was.Origins, r.Login.Origins) {
		return err
	}
	return fault.New(fault.Forbidden, "permission denied: only a full administrator can set the authorization URL and the token URL of a login").
		WithHint("ask an administrator")
}

func errExchangeDenied() error {
	return fault.New(fault.Forbidden, "permission denied: only a full administrator can set up a token exchange or change its server, because it sends users' tokens without their consent").
		WithHint("ask an administrator")
}

func checkCredentialUsers(d *objects.Delegate, name string) error {
	put := adminapi.OpPutCredential.String()
	aliases, err := upstreamsUsing(d, name)
	for _, alias := range aliases {
		if !d.Owns(alias) && !d.Has(put, operation.UpstreamNamed(alias)) && !d.Has(put, operation.CredentialNamed(alias)) {
			return fault.New(fault.Forbidden, "permission denied: %s uses credential %s, and you do not administer that upstream", d.UpstreamCalled(alias), name).
				WithHint("ask an administrator to replace the credential, or to give you %s on that upstream", put)
		}
	}
	return err
}

// upstreamsUsing returns the upstreams that refer to a credential. It denies the request if an object
// of another kind refers to the credential, and the caller is not allowed to write that object.
func upstreamsUsing(d *objects.Delegate, credential string) (aliases []string, err error) {
	users, err := d.View.Referrers(record.ObjectID{Kind: record.KindCredential, Name: credential})
	for _, user := range users {
		switch k := record.KindByName(user.Kind); {
		case user.Kind == record.KindUpstream:
			aliases = append(aliases, user.Name)
		case k == nil || !k.Confined || !d.Has(adminapi.OpsOf(k).Put.String(), record.Pattern{What: record.PatternKind(k.Name), Name: user.Name}):
			return nil, fault.New(fault.Forbidden, "permission denied: credential %s belongs to a %s that you do not administer", credential, user.Kind).
				WithHint("ask an administrator to make the change, or use another credential")
		}
	}
	return aliases, err
}
