package upstreams

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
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

// change returns the flags as the login of a request.
func (l *accountFlags) change(transport string) (*adminapi.LoginChange, error) {
	stdio := transport == record.TransportStdio
	if l.key == keyInEnv && !stdio {
		return nil, fault.New(fault.Invalid, "--personal-key %s applies only to stdio servers", keyInEnv).
			WithHint("pass the header that the server expects, such as --personal-key X-Api-Key")
	}
	if l.key != "" {
		change := &adminapi.LoginChange{Mode: adminapi.LoginKey}
		switch name, inQuery := strings.CutPrefix(l.key, record.QueryPrefix); {
		case inQuery:
			change.Query = name
		case stdio: // the upstream or its command names the variable
		case l.key == keyAsBasic:
			change.Basic = true
		default:
			change.Header = l.key
		}
		return change, nil
	}
	change := &adminapi.LoginChange{
		Mode:         l.mode,
		ClientID:     l.clientID,
		ClientSecret: l.secret,
		AuthMethod:   l.authMethod,
		Registration: l.registration,
		Issuer:       l.issuer,
		Resource:     l.resource,
		Audience:     l.audience,
		AuthorizeURL: l.authorizeURL,
		TokenURL:     l.tokenURL,
		Params:       l.params,
	}
	if len(l.scopes) > 0 {
		change.Scopes = l.scopes
	}
	if l.hasOmitResource {
		change.OmitResource = new(l.omitResource)
	}
	return change, nil
}

// readPinned reads the settings of the upstream's login, if the caller is allowed to.
func (s *upstreamSave) readPinned(ctx context.Context, c *adminapi.Client) {
	u, _, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: s.alias})
	if err != nil {
		return
	}
	if login, _, err := c.Credential(ctx, &adminapi.CredentialRequest{Name: u.Credential}); err == nil {
		s.pinned = loginFields(login)
	}
}

// loginFields returns the pinned settings of a login credential.
func loginFields(c adminapi.Credential) [][2]string {
	if c.Kind == record.CredentialExchange {
		var fields [][2]string
		if ownsecret.UsesIDJAG(&c.CredentialSpec) {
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
		shared := &upstreamSave{app: a, alias: s.alias, keep: true, accounts: &accountFlags{mode: adminapi.LoginShared}}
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

// notePinned reports the settings that the node has pinned.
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
