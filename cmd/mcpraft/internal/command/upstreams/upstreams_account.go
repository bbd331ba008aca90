package upstreams

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// keyInEnv is the value of --personal-key for a command whose personal_env names the variable.
const keyInEnv = "env"

// keyAsBasic is the value of --personal-key for basic authentication.
const keyAsBasic = "basic"

// accountFlags are the flags of add and set that make an upstream use connected accounts.
type accountFlags struct {
	mode       string // of --login
	key        string // header or variable of --personal-key
	secretFile string

	// The remaining fields replace what the cluster discovers.
	clientID, secret, authMethod, registration, issuer, resource, audience string
	scopes, params                                                         []string
	authorizeURL, tokenURL                                                 string

	omitResource, hasOmitResource bool // the second is set if the flag was given
}

var loginModes = []string{adminapi.LoginPersonal, adminapi.LoginShared, adminapi.LoginExchange}

// providerFlags are the flags that describe the provider and the client of a login.
var providerFlags = []string{"client-id", "client-secret-file", "client-auth-method", "registration", "issuer", "resource", "omit-resource", "audience", "scope", "auth-param", "authorize-url", "token-url"}

func (l *accountFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&l.mode, "login", "", "call the server with OAuth logins; `MODE` is personal (an account for each user), shared (one account for all) or exchange (tokens for signed-in users from their identity provider)")
	f.StringVar(&l.key, "personal-key", "", "send each user's own API key in the header `NAME`, with basic authentication (basic), or in the query of a REST API (query:NAME); for a program after --, in the variable NAME; for --command, specify env")
	f.StringVar(&l.clientID, "client-id", "", "login: `ID` of a client that you registered with the provider; with --login exchange, it selects enterprise-managed authorization (ID-JAG)")
	f.StringVar(&l.secretFile, "client-secret-file", "", "login: `FILE` that contains the secret of that client")
	f.StringVar(&l.authMethod, "client-auth-method", "", "login: `METHOD` for sending the secret: client_secret_basic, client_secret_post or none (default: from the provider's metadata)")
	f.StringVar(&l.registration, "registration", "", "login: `METHOD` for obtaining a client: preregistered, cimd or dynamic (default: the first that is possible)")
	f.StringVar(&l.issuer, "issuer", "", "login: `URL` of the provider (default: from the server's metadata)")
	f.StringVar(&l.authorizeURL, "authorize-url", "", "login: authorization endpoint `URL` of a REST API without OAuth metadata; requires a client secret")
	f.StringVar(&l.tokenURL, "token-url", "", "login: token endpoint `URL` of that API")
	f.StringVar(&l.resource, "resource", "", "login: resource indicator `URL` of the tokens (default: from the server's metadata)")
	f.BoolVar(&l.omitResource, "omit-resource", false, "login: send no resource indicator, for a provider that rejects it")
	f.StringVar(&l.audience, "audience", "", "login: `AUDIENCE` of the tokens; the same as --auth-param audience=AUDIENCE")
	f.StringArrayVar(&l.scopes, "scope", nil, "login: `SCOPE` to request (default: the scopes that the server names); repeatable")
	f.StringArrayVar(&l.params, "auth-param", nil, "login: additional `NAME=VALUE` parameter of the authorization request; repeatable")
	for _, name := range providerFlags { // --unset does not accept them
		_ = f.SetAnnotation(name, cli.EmptyRemedy, []string{"omit the flag" + cli.TextIf(name == "resource", "; to send no resource, use --omit-resource")})
	}
	for name, values := range map[string][]string{
		"login":              loginModes,
		"registration":       {record.RegistrationManual, record.RegistrationDocument, record.RegistrationDynamic},
		"client-auth-method": {"client_secret_basic", "client_secret_post", "none"},
	} {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
	}
}

// read validates the flags and reads the client secret. It returns nil if none of them was given.
func (l *accountFlags) read(a *cli.App, cmd *cobra.Command) (_ *accountFlags, err error) {
	given := cmd.Flags().Changed
	provider := slices.IndexFunc(providerFlags, given)
	l.hasOmitResource = given("omit-resource")
	keyName := strings.TrimPrefix(l.key, record.QueryPrefix)
	switch {
	case !given("login") && !given("personal-key") && provider < 0:
		return nil, nil //nolint:nilnil // no accounts
	case given("login") && !slices.Contains(loginModes, l.mode):
		err = fmt.Errorf("invalid --login %q: must be personal, shared or exchange", l.mode)
	case given("personal-key") && (keyName == "" || strings.ContainsAny(keyName, ":= ")):
		err = fmt.Errorf("invalid --personal-key: must be only the name of a header or variable; each user enters the key later")
	case given("personal-key") && (given("login") || provider >= 0):
		err = fmt.Errorf("--personal-key cannot be used with --login or its flags")
	case given("credential") || given("secret"):
		err = fmt.Errorf("--login and --personal-key cannot be used with --credential or --secret: only one credential is sent to the server")
	case given("client-secret-file"):
		l.secret, err = readSecret(a, l.secretFile)
	}
	l.scopes = strings.Fields(strings.Join(l.scopes, " ")) // OAuth separates them with spaces
	return l, cli.UsageError(cmd, err)
}

// managedAccountNames is like managedCredentialNames, for the credential of connected accounts.
func managedAccountNames(alias string) []string { return []string{"login-" + alias, "login2-" + alias} }

// saveAccounts stores the credential for the accounts of spec, and sets spec.Credential.
//
// It updates the current credential if the tokens still go to the same server, so that users stay
// connected. Otherwise it creates a credential. No account is disconnected before the upstream is
// saved, so an invalid flag disconnects no account.
func (s *upstreamSave) saveAccounts(ctx context.Context, c *adminapi.Client, spec, before *adminapi.UpstreamSpec) (created bool, err error) {
	to := new(spec.Record(s.alias))
	s.deferred = nil
	var old adminapi.Credential
	// Flags that only adjust a login also apply to one with another name, such as a declared login.
	managed := slices.Contains(managedAccountNames(s.alias), spec.Credential)
	if managed || spec.Credential != "" && s.accounts.mode+s.accounts.key == "" {
		if old, _, err = c.Credential(ctx, &adminapi.CredentialRequest{Name: spec.Credential}); err != nil {
			return false, err
		}
	}
	created = old.Login == nil || (&record.Login{Origins: old.Login.Origins}).Unpinned(to) != "" || changesPath(&old, before, spec)
	if created && usesIDJAG(&old) && s.accounts.key+s.accounts.clientID == "" && cmp.Or(s.accounts.mode, adminapi.LoginExchange) == adminapi.LoginExchange {
		return false, fault.New(fault.Invalid, "cannot move upstream %s without the client of its token exchange", s.alias).
			WithHint("add --login exchange --client-id ID --client-secret-file FILE")
	}
	if created {
		old = adminapi.Credential{
			Name:  spareName(managedAccountNames(s.alias), before.Credential),
			Login: &adminapi.LoginSpec{Origins: to.Origins()},
		}
	}
	r := &adminapi.PutCredentialRequest{Name: old.Name}
	if r.NewCredential, err = s.accounts.credential(s.alias, spec, &old); err != nil {
		return false, err
	}
	if r.Kind == record.CredentialLogin || r.ClientID != "" {
		r.Login.HeaderCredential, r.MoveCredentials = spec.HeaderCredential, true // confirmsMove has checked it
	}
	if r.Kind == record.CredentialLogin {
		cli.SetIf(&r.Login.Upstream, path.Base(path.Dir(old.Login.RedirectURL)), !managed && !created) // several upstreams can share it
	}
	if r.IfMatch = old.Revision; created {
		if err := removeCredential(ctx, c, r.Name); err != nil { // left over from an interrupted change
			return false, err
		}
	}
	_, _, err = c.PutCredential(ctx, r)
	if err != nil && spec.ServerCA != "" && fault.As(err).Details[oauth.DetailUntrusted] != "" { // the login trusts the upstream's CA only if it has to
		r.Login.ServerCA = spec.ServerCA
		_, _, err = c.PutCredential(ctx, r)
	}
	if fault.Of(err) == fault.Conflict && fault.As(err).Details[adminapi.DetailDisconnects] != "" {
		err = s.confirmDisconnect("change the " + fault.As(err).Details[adminapi.DetailDisconnects])
		r.Login.Disconnect, s.deferred = true, r
	}
	if err != nil {
		return false, err
	}
	now, _, _ := c.Credential(ctx, &adminapi.CredentialRequest{Name: r.Name}) // an error counts as a change
	s.newRevision = s.newRevision || s.deferred != nil || r.Secret != "" || !reflect.DeepEqual(now.CredentialSpec, old.CredentialSpec)
	spec.Credential, spec.SecretRef = r.Name, ""
	if spec.Transport == record.TransportStdio && spec.SessionMode == "" {
		spec.SessionMode = "per_principal"
	}
	return created, nil
}

// changesPath reports whether spec has a URL that the accounts of old were not connected for. A token
// exchange without a client has no accounts.
func changesPath(old *adminapi.Credential, before, spec *adminapi.UpstreamSpec) bool {
	return (old.Kind != record.CredentialExchange || usesIDJAG(old)) && len(oauth.Uncovered(old.Resource, urlsOf(before), urlsOf(spec))) > 0
}

// usesIDJAG is like record.Credential.UsesIDJAG.
func usesIDJAG(c *adminapi.Credential) bool {
	return c.Kind == record.CredentialExchange && c.ClientID != ""
}

// finishAccounts runs after the upstream is saved. It makes the change that saveAccounts has deferred,
// and reads the pinned settings.
func (s *upstreamSave) finishAccounts(ctx context.Context, c *adminapi.Client, credential string) error {
	if s.deferred != nil {
		if _, _, err := c.PutCredential(ctx, s.deferred); err != nil {
			return fault.New(fault.Conflict, "upstream %s was saved, but its login settings were not: %s", s.alias, fault.As(err).Message).WithHint("run the command again")
		}
	}
	if now, _, err := c.Credential(ctx, &adminapi.CredentialRequest{Name: credential}); err == nil { // needs another permission
		s.pinned = loginFields(now)
	}
	return nil
}

// checkAccountsKept asks for confirmation if spec no longer uses the credential that old's accounts
// are connected to.
func (s *upstreamSave) checkAccountsKept(ctx context.Context, c *adminapi.Client, old adminapi.Upstream, spec *adminapi.UpstreamSpec) error {
	if spec.Credential == old.Credential || !ownsAccounts(ctx, c, &old) {
		return nil
	}
	return s.confirmDisconnect("replace the login settings")
}

// ownsAccounts reports whether accounts can be connected to a credential that add or set has created for u.
func ownsAccounts(ctx context.Context, c *adminapi.Client, u *adminapi.Upstream) bool {
	if !slices.Contains(managedAccountNames(u.Alias), u.Credential) {
		return false
	}
	page, _, err := c.Connections(ctx, &adminapi.ConnectionsRequest{Consistency: adminapi.Linearizable, Upstream: u.Alias, Limit: 1})
	return err != nil || len(page.Items) > 0
}

// removalDisconnects reports whether the removal of u can disconnect accounts. They stay if another
// upstream uses their credential, as after a rename.
func removalDisconnects(u *adminapi.Upstream) bool {
	return slices.Contains(managedAccountNames(u.Alias), u.Credential) && u.Dependents.Accounts
}

// confirmDisconnect asks once whether a change may disconnect all accounts.
func (s *upstreamSave) confirmDisconnect(change string) error {
	if err := s.app.Confirm(change+" of "+s.alias+" and disconnect all of its accounts", s.alias, s.confirmed); err != nil {
		return fault.New(fault.Invalid, "%s", fault.As(err).Message).WithHint("add --yes to confirm; to see the accounts, run: mcpraft connections ls %s", s.alias)
	}
	s.confirmed, s.disconnected = true, true
	return nil
}

// credential returns the credential to store. Settings that are not given remain as in old.
func (l *accountFlags) credential(alias string, spec *adminapi.UpstreamSpec, old *adminapi.Credential) (c adminapi.NewCredential, err error) {
	was := old.Login
	stdio := spec.Transport == record.TransportStdio
	if l.key == keyInEnv && !stdio {
		return c, fault.New(fault.Invalid, "--personal-key %s applies only to stdio servers", keyInEnv).WithHint("pass the header that the server expects, such as --personal-key X-Api-Key")
	}
	if spec.Transport != record.TransportREST && (strings.HasPrefix(l.key, record.QueryPrefix) || l.authorizeURL+l.tokenURL != "") {
		return c, fault.New(fault.Invalid, "--personal-key query:NAME, --authorize-url and --token-url apply only to REST APIs").
			WithHint("give an MCP server a key in a header, or choose its provider with --issuer")
	}
	if l.key != "" {
		c.Kind, c.Login = record.CredentialKey, &adminapi.LoginSpec{Personal: true, Origins: was.Origins}
		switch name, inQuery := strings.CutPrefix(l.key, record.QueryPrefix); {
		case inQuery:
			c.Query = []string{name}
		case stdio:
		case l.key == keyAsBasic:
			c.Basic = true
		default:
			c.Header = l.key
		}
		return c, nil
	}
	exchanges := l.mode == adminapi.LoginExchange || l.mode == "" && old.Kind == record.CredentialExchange
	idJAG := exchanges && (l.clientID != "" || usesIDJAG(old))
	if idJAG != usesIDJAG(old) { // the other settings do not apply
		was = &adminapi.LoginSpec{Origins: was.Origins}
		old = &adminapi.Credential{Login: was}
	}
	switch {
	case stdio:
		return c, fault.New(fault.Invalid, "a stdio server cannot use --login").WithHint("to give each user's process an API key, use --personal-key")
	case idJAG && l.authorizeURL+l.tokenURL != "":
		return c, fault.New(fault.Invalid, "--authorize-url and --token-url cannot be used with --login exchange").WithHint("choose the authorization server with --issuer")
	case idJAG:
	case exchanges:
		if old.Kind != record.CredentialExchange {
			old = &adminapi.Credential{Login: new(adminapi.LoginSpec)}
		}
		c.Kind, c.Secret = record.CredentialExchange, l.secret
		c.Scopes, c.Resource = orList(l.scopes, old.Scopes), cli.TextIf(!l.omitResource, cmp.Or(l.resource, old.Resource))
		c.Login = &adminapi.LoginSpec{Origins: was.Origins, Params: l.paramsOr(old.Login.Params), Issuer: l.issuer, Registration: l.registration, AuthMethod: l.authMethod}
		return c, nil
	case l.mode == "" && old.Kind != record.CredentialLogin:
		return c, fault.New(fault.Invalid, "upstream %s has no OAuth login to change", alias).WithHint("add --login personal or --login shared")
	}
	if l.secret != "" && l.clientID == "" && was.Registration != record.RegistrationManual {
		return c, fault.New(fault.Invalid, "--client-secret-file requires --client-id").WithHint("omit both flags to let the gateway register a client")
	}
	c.Kind, c.Secret, c.Scopes = record.CredentialLogin, l.secret, orList(l.scopes, old.Scopes)
	c.Login = &adminapi.LoginSpec{
		OmitResource: l.omitResource || was.OmitResource && !l.hasOmitResource && l.resource == "",

		Personal: l.mode == adminapi.LoginPersonal || l.mode == "" && was.Personal, Origins: was.Origins, Upstream: alias, ServerURL: spec.URL,
		Issuer: cmp.Or(l.issuer, was.Issuer), Registration: l.registration, AuthMethod: l.authMethod, Params: l.paramsOr(was.Params),
	}
	c.Resource, c.ClientID = cmp.Or(l.resource, old.Resource), l.clientID
	if l.clientID == "" && l.registration == "" {
		c.Login.Registration = was.Registration
	}
	if was.Registration == record.RegistrationManual && cmp.Or(l.clientID, old.ClientID) == old.ClientID && cmp.Or(l.registration, was.Registration) == was.Registration {
		c.ClientID = old.ClientID
		cli.SetIf(&c.Login.AuthMethod, was.AuthMethod, l.authMethod == "" && (l.secret == "" || was.AuthMethod != "none"))
	}
	if idJAG {
		c.Kind, c.Login.Personal = record.CredentialExchange, true
	}
	return c, l.setEndpoints(&c, old)
}

// setEndpoints sets the explicit endpoints of the flags, or else those of old.
func (l *accountFlags) setEndpoints(c *adminapi.NewCredential, old *adminapi.Credential) error {
	c.TokenURL, c.Login.AuthorizeURL = l.tokenURL, l.authorizeURL
	if old.Login.Explicit {
		c.TokenURL, c.Login.AuthorizeURL = cmp.Or(l.tokenURL, old.TokenURL), cmp.Or(l.authorizeURL, old.Login.AuthorizeURL)
	} else if l.tokenURL != "" { // the discovered settings describe another provider
		c.Resource, c.Login.Issuer = l.resource, l.issuer
	}
	if (c.TokenURL == "") != (c.Login.AuthorizeURL == "") {
		return fault.New(fault.Invalid, "--authorize-url and --token-url must be used together").WithHint("add the other flag; only the authorization code flow is supported")
	}
	return nil
}

// paramsOr returns the parameters of --auth-param, or else old, with those of --audience.
func (l *accountFlags) paramsOr(old []string) []string {
	params := slices.Clone(orList(l.params, old))
	if l.audience == "" {
		return params
	}
	return append(slices.DeleteFunc(params, func(param string) bool { return strings.HasPrefix(param, "audience=") }), "audience="+l.audience)
}

func orList(list, otherwise []string) []string {
	if len(list) > 0 {
		return list
	}
	return otherwise
}

// loginFields returns the pinned settings of a login credential.
func loginFields(c adminapi.Credential) [][2]string {
	if c.Kind == record.CredentialExchange {
		var fields [][2]string
		if usesIDJAG(&c) {
			fields = [][2]string{{"grant", "ID-JAG (enterprise-managed authorization)"}, {"issuer", c.Login.Issuer}, {"token url", c.TokenURL}, {"client", c.ClientID + " (" + c.Login.AuthMethod + ")"}}
		}
		return append(fields, [][2]string{{"resource", cmp.Or(c.Resource, "-")}, {"scopes", cmp.Or(strings.Join(c.Scopes, " "), "-")}, {"parameters", cmp.Or(strings.Join(c.Login.Params, " "), "-")}}...)
	}
	if c.Kind != record.CredentialLogin || c.Login == nil {
		return nil
	}
	l := c.Login
	fields := [][2]string{
		{"issuer", cmp.Or(l.Issuer, "-")},
		{"authorization url", l.AuthorizeURL},
		{"token url", c.TokenURL},
		{"revocation url", cmp.Or(l.RevokeURL, "-")},
		{"resource", cmp.Or(c.Resource, cli.TextIf(l.OmitResource, "omitted"), "-")},
		{"scopes", cmp.Or(strings.Join(c.Scopes, " "), "-")},
		{"client", fmt.Sprintf("%s (%s, %s)", c.ClientID, l.Registration, l.AuthMethod)},
		{"redirect uri", l.RedirectURL},
	}
	if len(l.Params) > 0 {
		fields = append(fields, [2]string{"parameters", strings.Join(l.Params, " ")})
	}
	if l.ClientRejected != 0 {
		fields = append(fields, [2]string{"client rejected", "since " + cli.FormatTime(l.ClientRejected)})
	}
	return fields
}

// accountFields returns the fields that describe who the server of u sees.
func accountFields(u adminapi.Upstream) (fields [][2]string) {
	if l := u.Login; l != nil {
		modes := map[string]string{adminapi.LoginShared: "one shared login", adminapi.LoginPersonal: "a login for each user", adminapi.LoginKey: "an API key for each user", adminapi.LoginExchange: "a token exchange for each user"}
		fields = append(fields, [2]string{"accounts", modes[l.Mode] + cli.Prefixed(", at ", l.URL)})
		if !l.Connected {
			fields = append(fields, [2]string{"listing account", "none; to connect one, run: " + catalogLoginCommand(u)})
		}
	}
	if u.IdentityHeader != "" {
		fields = append(fields, [2]string{"identity header", u.IdentityHeader})
	}
	if len(u.ForwardHeaders) > 0 {
		fields = append(fields, [2]string{"forwarded headers", strings.Join(u.ForwardHeaders, ", ")})
	}
	return fields
}

// catalogLoginCommand returns the command that connects the account with which u is listed.
func catalogLoginCommand(u adminapi.Upstream) string {
	return "mcpraft upstreams login " + u.Alias + cli.TextIf(u.Login.Mode != adminapi.LoginShared, " --catalog")
}

// finishSetup reports the first response of a saved upstream. If the server needs an account and a
// user is present, it connects one. Under mcpraft dev, it first sets up a shared login for a server
// that has no credential and demands one.
func (s *upstreamSave) finishSetup(ctx context.Context, c *adminapi.Client, revision uint64, more *upstreamFlags) error {
	a := s.app
	u, said, err := awaitListing(ctx, a, c, s.alias, revision, more.wait)
	automatic := s.file != "" && (cli.IsTerminal(a.Stderr) || a.Getenv("BROWSER") != "")
	listing := cmp.Or(u.Catalogue, new(adminapi.Catalogue))
	cause := callcause.Join(listing.Cause, listing.Subcause)
	if err == nil && automatic && !s.keep && u.Login == nil && (cause == callcause.CredentialMissing || cause == callcause.LoginMissing) {
		shared := &upstreamSave{app: a, alias: s.alias, accounts: &accountFlags{mode: adminapi.LoginShared}}
		if done, _, failed := shared.edit(ctx, c, revision, func(*adminapi.UpstreamSpec) error { return nil }); failed == nil {
			shared.notePinned()
			u, said, err = awaitListing(ctx, a, c, s.alias, done.Revision, more.wait)
		} else if cause == callcause.LoginMissing {
			said += "\n" + fault.As(failed).Message + cli.Prefixed("; ", fault.As(failed).Hint)
		}
	}
	if err != nil || said == "" {
		return err
	}
	if u.NeedsLogin() && (automatic || a.Ask(ctx, s.alias+" needs an account. Connect yours now?")) {
		login := loginFlags{catalog: u.Login.Mode != adminapi.LoginShared, wait: more.wait}
		if u.Login.Mode != adminapi.LoginKey || cli.IsTerminal(a.Stdin) { // a script has no key to enter
			if _, err := login.run(ctx, a, c, s.alias); err == nil {
				if said, err = listWithAccount(ctx, c, s.alias); err != nil {
					said = fault.As(err).Message
				}
			} else {
				a.Note("%s", fault.As(err).Message)
			}
		}
	}
	a.Note("%s", cli.EscapeLines(said))
	noteInitFix(a, u)
	if u.Login != nil && u.Login.URL != "" && u.Login.Mode != adminapi.LoginExchange && s.accounts != nil {
		a.Note("users connect their accounts at %s, or with: mcpraft upstreams login %s", u.Login.URL, s.alias)
	}
	return ctx.Err()
}

// notePinned reports the settings that saveAccounts has pinned.
func (s *upstreamSave) notePinned() {
	if len(s.pinned) > 0 {
		s.app.Note("pinned these OAuth settings for %s:", s.alias)
	}
	for _, field := range s.pinned {
		s.app.Note("  %-18s %s", field[0], field[1])
	}
	if s.disconnected {
		s.app.Note("all accounts were disconnected from %s", s.alias)
	}
}
