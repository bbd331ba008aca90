package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// SignIn configures the gateway as an OAuth authorization server.
type SignIn struct {
	Issuers       []string `yaml:"issuers" help:"Names of the issuers at which users sign in. Each needs a login section. Empty: the gateway issues no tokens, and clients get them from the issuers."`
	RedirectURIs  []string `yaml:"redirect_uris" help:"Redirect URIs that clients can use, in addition to loopback addresses and the callbacks of claude.ai, ChatGPT, VS Code and Cursor. A final /* matches one path segment."`
	Scopes        []string `yaml:"scopes" help:"Scopes that any user can approve for a client, for grants that require a scope. Other scopes are ignored."`
	CIMD          bool     `yaml:"cimd" help:"Accept client ID metadata documents. Set it to false if the nodes have no internet access; clients then use dynamic registration."`
	TokenLifetime Duration `yaml:"token_lifetime" min:"1s" max:"1h" help:"Lifetime of an access token."`
	CheckInterval Duration `yaml:"check_interval" min:"1s" max:"15m" help:"When a client refreshes its token, ask the issuer about the user if the last check is older than this."`
	RefreshGrace  Duration `yaml:"refresh_grace" min:"0s" max:"168h" help:"How long a replaced refresh token stays valid. If several processes of a client share a sign-in, set it above the longest time for which a process is idle. A stolen token is detected that much later. 0: two minutes."`
	AdminURLs     []string `yaml:"admin_urls" help:"URLs at which mcpraft login reaches the admin API, such as a load balancer's, in addition to the nodes' admin addresses. The CLI's token goes to no other address."`

	Clients map[string]SignInClient `yaml:"clients" help:"Clients that do not register themselves: one entry per client, at most 256."`
}

func defaultSignIn() SignIn {
	return SignIn{CIMD: true, TokenLifetime: Duration(auth.DefaultTokenLifetime), CheckInterval: Duration(auth.DefaultCheckInterval)}
}

// An IssuerLogin configures the gateway as an OAuth client of an issuer.
type IssuerLogin struct {
	ClientID            string   `yaml:"client_id" help:"OAuth client ID of the gateway. mcpraft doctor prints the redirect URIs that the issuer must allow. Empty: users cannot sign in through this issuer."`
	ClientSecretFile    string   `yaml:"client_secret_file" path:"secret" read:"start" help:"File with the OAuth client secret. Must not be readable by other users. Empty: no secret."`
	PrivateKeyFile      string   `yaml:"private_key_file" path:"secret" read:"use" help:"File with a private key in PEM or JWK format, instead of a client secret (private_key_jwt). For Entra ID, also put the certificate in the file. Must not be readable by other users."`
	ClientAssertionFile string   `yaml:"client_assertion_file" path:"secret" read:"use" help:"File with a JWT that the platform replaces, such as a Kubernetes service account token. It is sent to the issuer instead of a client secret."`
	Scopes              []string `yaml:"scopes" help:"Scopes to request in addition to the defaults, such as groups for Okta."`
	Require             []string `yaml:"require" help:"Allow only users who match an entry: a group, such as a GitHub organization, or CLAIM=VALUE, such as hd=example.org. Required for Google and GitHub."`
	GitHub              bool     `yaml:"github" help:"The issuer is a GitHub Enterprise Server. It is implied for https://github.com."`
}

// login returns the gateway's client at i, and the key of its section. console is the former name of
// login.
func (i *Issuer) login() (l IssuerLogin, key string) {
	if i.Console == (IssuerConsole{}) {
		return i.Login, "login"
	}
	l = i.Login
	l.ClientID, l.ClientSecretFile = i.Console.ClientID, i.Console.ClientSecretFile
	return l, "console"
}

func (l *loader) checkLogin(at string, i Issuer, signIn bool) {
	login, key := i.login()
	section, known := at+"."+key, auth.Issuer{Issuer: i.Issuer, GitHub: login.GitHub}
	switch {
	case key == "console" && i.Login.ClientID+i.Login.ClientSecretFile != "":
		l.addProblem(at+".login.client_id", "remove the console section: the console also uses login", "cannot be used with console")
	case login.ClientID == "" && login.ClientSecretFile != "":
		l.missing(section+".client_id", section+".client_secret_file", "set the client ID that was issued with the secret", "a client secret requires a client ID")
	case login.ClientID == "" && signIn:
		l.missing(section+".client_id", at, "register the gateway as a client of this issuer, and set its client ID", "the issuer is in auth.sign_in.issuers")
	case login.ClientID == "" && len(login.Require) > 0:
		l.missing(section+".client_id", at+".login.require", "set the gateway's client ID; to restrict the issuer's own JWTs, use roles", "require applies only to sign-ins")
	case login.ClientID == "":
	case i.SecretFile != "":
		l.addProblem(section+".client_id", "set jwks_url to the URL of the issuer's public keys", "console sign-in requires an issuer with public keys, but this issuer uses a shared secret")
	case key == "console" && !signIn: // files with this key were written without the following rules
	case auth.CheckURL(i.Issuer) != nil:
		l.addProblem(at+".issuer", "use the issuer's HTTPS URL", "users cannot sign in there: %v", auth.CheckURL(i.Issuer))
	case known.IsOpenToAll() && len(login.Require) == 0:
		example := map[bool]string{true: "[YOUR-ORGANIZATION]", false: "[hd=example.org]"}[known.IsGitHub()]
		l.missing(at+".login.require", section+".client_id", "set it to "+example, "anyone can have an account at "+i.Issuer)
	}
	switch {
	case i.IDJAG && known.IsGitHub():
		l.addProblem(at+".id_jag", "remove it", "GitHub issues no ID-JAGs")
	case i.IDJAG && !signIn:
		l.addProblem(at+".id_jag", "add the issuer to auth.sign_in.issuers", "only an issuer at which users sign in can issue ID-JAGs for the gateway")
	}
	l.checkLoginAssertion(at+".login", login, known.IsGitHub())
	l.checkScopes(at+".login.scopes", login.Scopes)
	l.checkRequire(at+".login.require", i.Issuer, login.Require)
}

func (l *loader) checkRequire(at, issuer string, entries []string) {
	for n, entry := range entries {
		name, value, isClaim := strings.Cut(entry, "=")
		if name == "" || isClaim && value == "" || !isClaim && oauth.IsGoogle(issuer) {
			l.addProblem(fmt.Sprintf("%s[%d]", at, n), "use CLAIM=VALUE, such as hd=example.org, or the name of a group; Google has no groups", "%q cannot match any user", entry)
		}
	}
}

func (l *loader) checkScopes(at string, scopes []string) {
	for n, scope := range scopes {
		if !record.IsScope(scope) {
			l.addProblem(fmt.Sprintf("%s[%d]", at, n), "", "%q is not a valid scope: must be one word without quotes", scope)
		}
	}
}

func (l *loader) checkSignIn() {
	const at = "auth.sign_in"
	a := &l.config.Auth
	for n, name := range a.SignIn.Issuers {
		if _, ok := a.Issuers[name]; !ok || slices.Contains(a.SignIn.Issuers[:n], name) {
			l.addProblem(fmt.Sprintf("%s.issuers[%d]", at, n), "list each name once, as it appears in auth.issuers", "%q is not an issuer, or is listed twice", name)
		}
	}
	for n, uri := range a.SignIn.RedirectURIs {
		if err := oauth.CheckRedirectURI(uri); err != nil || strings.Contains(strings.TrimSuffix(uri, "/*"), "*") {
			l.addProblem(fmt.Sprintf("%s.redirect_uris[%d]", at, n), "use the client's exact URI, with HTTPS or an application's own scheme; only its last path segment can be *", "%q is not a valid redirect URI", uri)
		}
	}
	if l.checkScopes(at+".scopes", a.SignIn.Scopes); len(a.SignIn.Scopes) > record.MaxSignInScopes {
		l.addProblem(at+".scopes", "", "%d scopes exceed the limit of %d", len(a.SignIn.Scopes), record.MaxSignInScopes)
	}
	for n, address := range a.SignIn.AdminURLs {
		if _, err := weburl.ParsePublic(address); err != nil {
			l.addProblem(fmt.Sprintf("%s.admin_urls[%d]", at, n), "use a URL such as https://admin.example.org:7441", "invalid URL: %v", err)
		}
	}
	l.checkSignInClients()
	const hint = "set it to the HTTPS URL at which users reach the MCP port, the same on every node"
	switch {
	case len(a.SignIn.Issuers) == 0:
	case a.PublicURL == "" && (l.countPeers() > 0 || l.config.Cluster.BootstrapExpect > 1):
		l.missing("auth.public_url", at+".issuers", hint, "all nodes must name the same authorization server")
	case auth.CheckURL(l.config.PublicURL()) != nil:
		l.addProblem("auth.public_url", hint, "sign-in requires HTTPS, but the public URL is %s", l.config.PublicURL())
	}
}

// AuthSignIn returns the settings of the authorization server, without its clients.
func (c *Config) AuthSignIn() auth.SignIn {
	s := &c.Auth.SignIn
	return auth.SignIn{
		Issuers: s.Issuers, RedirectURIs: s.RedirectURIs, Scopes: slices.Compact(slices.Sorted(slices.Values(s.Scopes))), CIMD: s.CIMD,
		TokenLifetime: s.TokenLifetime.Std(), CheckInterval: s.CheckInterval.Std(), RefreshGrace: s.RefreshGrace.Std(), AdminURLs: s.AdminURLs,
	}
}
