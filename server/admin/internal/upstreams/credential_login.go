package upstreams

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// loginCredential returns the record for a request of kind login, key or exchange. For a login, and for an
// exchange with a client, it contacts the MCP server and its provider.
func (h *Handlers) loginCredential(ctx context.Context, c *operation.Call, r *adminapi.PutCredentialRequest) (login record.Credential, err error) {
	l, discovered := r.Login, IsDiscovered(&r.CredentialSpec)
	switch {
	case l == nil:
		return login, fault.New(fault.Invalid, "invalid credential: kind %s requires login", r.Kind).WithHint("use mcpraft upstreams add with --login or --personal-key")
	case r.TokenURL != "" && !discovered:
		return login, fault.InvalidField("token_url", "kind %s does not take one", r.Kind).WithHint("to choose the provider, set login.issuer")
	case (l.OmitResource || l.HeaderCredential != "") && !discovered:
		return login, fault.New(fault.Invalid, "invalid credential: login.omit_resource and login.header_credential require kind login, or kind exchange with a client_id")
	case r.Kind == record.CredentialKey && (r.Secret+r.ClientID+r.Resource+l.Issuer != "" || len(r.Scopes) > 0):
		return login, fault.New(fault.Invalid, "invalid credential: kind key cannot be used with a secret or with OAuth settings")
	case r.Kind == record.CredentialExchange && h.SignInURL == "":
		return login, fault.New(fault.Unsupported, "a token exchange needs users' tokens from the identity provider, but they do not sign in at this gateway").
			WithStep(fault.StepConfigure).
			WithHint("set auth.sign_in on every node")
	case r.Kind == record.CredentialExchange && !discovered && r.Secret+l.Issuer+l.Registration+l.AuthMethod != "":
		return login, fault.New(fault.Invalid, "invalid credential: a token exchange uses the issuer and the client of the user's sign-in, and takes no others").
			WithHint("if the server has its own authorization server, pass your client there with --client-id and --client-secret-file")
	case r.Kind == record.CredentialExchange && cmp.Or(l.Registration, record.RegistrationManual) != record.RegistrationManual:
		return login, fault.InvalidValue("registration", "%.40q: a token exchange needs a preregistered client", l.Registration).WithHint("omit the registration")
	}
	if err := record.ValidCredentialName(r.Name); err != nil {
		return login, operation.InvalidName(err)
	}
	if err := upstream.ValidHeader(r.Header); err != nil {
		return login, fault.New(fault.Invalid, "%v", err).AtField("header")
	}
	if r.Secret != "" {
		if err := validSecret(r); err != nil {
			return login, err
		}
	}
	login = record.Credential{Name: r.Name, Kind: r.Kind}
	if discovered {
		if login, err = h.discoverLogin(ctx, c, r); err != nil {
			return login, err
		}
	} else if r.Kind == record.CredentialExchange {
		login.Scopes, login.Resource, login.Login.Params = r.Scopes, r.Resource, l.Params
		if err := cmp.Or(checkSecureOrigins(l.Origins), useraccount.CheckParams(l.Params)); err != nil {
			return login, err
		}
	}
	login.Header, login.Login.Personal = r.Header, l.Personal || r.Kind != record.CredentialLogin
	login.Query, login.User, login.Basic = r.Query, r.User, r.Basic
	login.Login.Origins = slices.Compact(slices.Sorted(slices.Values(l.Origins)))
	return login, nil
}

// IsDiscovered reports whether the cluster discovers the authorization server of a credential.
func IsDiscovered(c *adminapi.CredentialSpec) bool {
	return c.Kind == record.CredentialLogin || c.Kind == record.CredentialExchange && c.ClientID != ""
}

// putLoginCredential stores the result of loginCredential. If that invalidates connections, the
// request must allow it, and their tokens are revoked.
func (h *Handlers) putLoginCredential(ctx context.Context, c *operation.Call, r *adminapi.PutCredentialRequest, now *record.Credential) (adminapi.Receipt, adminapi.Info, error) {
	old, connected, err := credentialInUse(ctx, c, r.Name)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	changed := now.ChangedDestination(&old)
	disconnects := len(connected) > 0 && changed != "" && old.Revision == r.IfMatch
	if disconnects && !r.Login.Disconnect {
		return adminapi.Receipt{}, adminapi.Info{}, fault.New(fault.Conflict, "cannot change the %s of credential %s without disconnecting its accounts", changed, r.Name).
			WithHint("to disconnect them, set login.disconnect").WithDetail(adminapi.DetailDisconnects, changed)
	}
	receipt, info, err := c.Write(ctx, r.WriteOptions, r, &fsm.PutCredential{Credential: *now, IfRevision: r.IfMatch})
	if err == nil && disconnects {
		h.revokeAfterCommit(ctx, c, &old, connected)
	}
	return receipt, info, err
}

// credentialInUse returns a credential, if it exists, and up to a page of its valid connections.
func credentialInUse(ctx context.Context, c *operation.Call, name string) (stored record.Credential, connected []record.Connection, err error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return stored, nil, err
	}
	defer view.Close()
	if stored, err = operation.Optional(view.Credential(0, name)); err != nil || !stored.HasConnections() {
		return stored, nil, err
	}
	connected, err = firstConnections(view, &stored, nil)
	return stored, connected, err
}

func (h *Handlers) discoverLogin(ctx context.Context, c *operation.Call, r *adminapi.PutCredentialRequest) (none record.Credential, err error) {
	l, idJAG := r.Login, r.Kind == record.CredentialExchange
	if err := record.ValidAlias(l.Upstream); err != nil && (!idJAG || l.Upstream != "") {
		return none, operation.WithField("login.upstream", err)
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return none, err
	}
	old, err := operation.Optional(view.Credential(0, r.Name))
	var named record.Upstream
	var unread error
	if l.Upstream != "" {
		named, unread = h.openUpstream(view, l.Upstream)
	}
	view.Close()
	if err := cmp.Or(err, unread); err != nil {
		return none, err
	}
	fixed := cmp.Or(l.HeaderCredential, inheritedHeaders(r, &named))
	if named.Credential != r.Name {
		named.URL, named.ServerCA = "", "" // the caller may not be allowed to use that upstream's key
	}
	if old.Name == "" && objects.PlanOf(c) != nil && objects.PlanOf(c).Single { // the same request can remove the CA
		named.ServerCA = ""
	}
	address, ok := redact.Restore(l.ServerURL, named.URL)
	if !ok {
		return none, redactedURLError("login.server_url", r.IfMatch, old.Revision)
	}
	if origin := (&record.Login{Origins: l.Origins}).Unpinned(&record.Upstream{URL: address}); origin != "" && (!idJAG || address != "") {
		return none, fault.InvalidField("login.origins", "must include the origin of login.server_url, %s", origin)
	}
	if err := checkSecureOrigins(l.Origins); err != nil {
		return none, err
	}
	ca, err := serverCA(l.ServerCA)
	if err != nil {
		return none, err
	}
	tokenURL, ok := redact.Restore(r.TokenURL, old.TokenURL)
	if !ok {
		return none, redactedURLError("token_url", r.IfMatch, old.Revision)
	}
	if idJAG && tokenURL != "" && tokenURL != old.TokenURL { // a client can return the stored value
		return none, fault.InvalidField("token_url", "kind exchange does not take one").WithHint("to choose the authorization server, set login.issuer")
	} else if idJAG {
		tokenURL = ""
	}
	if discovers(c, r.Name) {
		if err := checkMovedCredentials(ctx, c, r.WriteOptions, &record.Upstream{Alias: l.Upstream, URL: address, HeaderCredential: fixed}); err != nil {
			return none, err
		}
		if ctx, err = h.withFixedHeaders(ctx, c, address, fixed); err != nil {
			return none, err
		}
	}
	login, err := h.configureLogin(ctx, c, useraccount.Setup{
		URL: address, Issuer: l.Issuer, Resource: r.Resource, Scopes: r.Scopes, Params: l.Params,
		Name: r.Name, Alias: l.Upstream, Registration: l.Registration, ServerCA: cmp.Or(ca, named.ServerCA),
		Client:       oauth.Client{ID: r.ClientID, Secret: r.Secret, AuthMethod: l.AuthMethod},
		AuthorizeURL: l.AuthorizeURL, TokenURL: tokenURL, OmitResource: l.OmitResource, IDJAG: idJAG,
	}, &old)
	if l.OmitResource { // also with explicit endpoints
		login.Resource, login.Login.OmitResource = "", true
	}
	return login, err
}

func checkSecureOrigins(origins []string) error {
	for _, origin := range origins {
		if oauth.CheckURL(strings.NewReplacer("wss://", "https://", "ws://", "http://").Replace(origin)) != nil {
			return fault.New(fault.Invalid, "cannot send users' tokens to %s: a login needs an https:// or wss:// URL", origin)
		}
	}
	return nil
}

// checkAccounts rejects an upstream that could not use the accounts of its credential, or could not
// tell its server who is calling.
func (h *Handlers) checkAccounts(ctx context.Context, caller *operation.Call, u *record.Upstream) error {
	for _, name := range u.ForwardHeaders {
		if err := upstream.ValidForwardHeader(name); err != nil {
			return fault.InvalidField("forward_headers", "%v", err)
		}
	}
	if err := upstream.ValidHeader(u.IdentityHeader); err != nil {
		return fault.InvalidField("identity_header", "%v", err)
	}
	if u.Credential+u.HeaderCredential == "" || u.Validate() != nil { // the state machine reports those errors
		return nil
	}
	view, _, err := caller.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	forwarded := func(header string) bool { return hasHeader(u.ForwardHeaders, header) }
	switch fixed, err := fixedHeaderNames(view, u); {
	case err != nil:
		return err
	case !u.Disabled && (hasHeader(fixed, u.IdentityHeader) || slices.ContainsFunc(fixed, forwarded)):
		return fault.New(fault.Invalid, "invalid upstream: identity_header and forward_headers must differ from the fixed headers %s", strings.Join(fixed, ", ")).
			WithHint("use another header, or remove the fixed header with --unset header=NAME")
	}
	c, err := operation.Optional(view.Credential(0, u.Credential))
	switch {
	case err != nil:
		return err
	case c.NeedsREST() && u.Transport != record.TransportREST && !u.Disabled:
		return fault.InvalidField("credential", "%s has a query key or explicit OAuth endpoints, which require transport rest", c.Name).
			WithHint("give an MCP server a key in a header, or a login whose provider publishes metadata")
	case u.Transport == record.TransportStdio && u.Package == nil && c.Kind != record.CredentialKey: // see variableCredentials
		return fault.InvalidField("credential", "a stdio server takes only personal API keys").WithHint("use --personal-key")
	case c.Name != "" && hasHeader(record.HeaderNames(c.SentIn()), u.IdentityHeader):
		return fault.InvalidField("identity_header", "credential %s is sent in the header %s", c.Name, u.IdentityHeader).WithHint("use another header, such as X-Mcpraft-Identity")
	case c.Name != "" && slices.ContainsFunc(record.HeaderNames(c.SentIn()), forwarded):
		return fault.InvalidField("forward_headers", "credential %s is sent in one of these headers", c.Name).WithHint("do not forward %s", c.Header)
	case !c.HasConnections():
		return nil
	}
	if err := useraccount.CheckPinned(u, &c); err != nil {
		return err
	}
	connected, err := firstConnections(view, &c, nil)
	if err != nil {
		return err
	}
	unverified, err := useraccount.CheckPaths(view, h.Keys, u, &c, len(connected) > 0)
	if unverified && !caller.IsAdmin() {
		return fault.New(fault.Forbidden, "permission denied: the accounts of credential %s may belong to another server on the same host", c.Name).
			WithHint("ask a full administrator to add the upstream, or use a new credential")
	}
	return err
}
