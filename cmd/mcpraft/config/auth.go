package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// maxPublicKeyBytes limits the size of a public key file.
const maxPublicKeyBytes = 256 << 10

// maxIssuers limits the entries in auth.issuers.
const maxIssuers = 16

func (l *loader) checkAuth() {
	a := l.config.Auth
	l.checkKeyFile(a.KeyFile)
	if a.PublicURL != "" {
		if _, err := weburl.ParsePublic(a.PublicURL); err != nil {
			l.addProblem("auth.public_url", "use a URL such as https://mcp.example.org or https://tools.example.org/gateway", "invalid URL: %v", err)
		}
	}
	if len(a.Issuers) > maxIssuers {
		l.addProblem("auth.issuers", "", "%d issuers exceed the limit of %d", len(a.Issuers), maxIssuers)
	}
	seen := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(a.Issuers)) {
		at, i := "auth.issuers."+name, a.Issuers[name]
		if first, twice := seen[i.Issuer]; twice && i.Issuer != "" {
			l.addProblem(at+".issuer", "list each issuer once: the iss claim of a token selects the keys that verify it", "%q is already used by issuer %s", i.Issuer, first)
		}
		seen[i.Issuer] = name
		l.checkIssuer(at, i)
		l.checkLogin(at, i, slices.Contains(a.SignIn.Issuers, name))
	}
	l.checkSignIn()
}

// checkKeyFile requires a key file or root keys if the cluster has or can have a second node,
// because all nodes must share the key.
func (l *loader) checkKeyFile(name string) {
	if name != "" {
		l.checkPath("auth.key_file", name)
		return
	}
	if len(l.config.Keys.Root) > 0 {
		return
	}
	reason := ""
	host, _, ok := splitAddress(l.config.Listen.Peer.Addr)
	switch {
	case l.countPeers() > 0:
		reason = "cluster.join"
	case slices.Contains([]int{3, 5}, l.config.Cluster.BootstrapExpect):
		reason = "cluster.bootstrap_expect"
	case ok && !isLoopback(host):
		reason = "listen.peer.addr"
	default:
		return
	}
	l.missing("auth.key_file", reason, "create a key file with mcpraft keys generate FILE, and copy it to every node", "all nodes must share the cluster's keys")
}

func (l *loader) checkIssuer(at string, i Issuer) {
	switch {
	case i.Issuer == "":
		l.missing(at+".issuer", at, "", "it must match the iss claim of the tokens")
	case auth.Reserved(i.Issuer):
		l.addProblem(at+".issuer", "", "%q is reserved for the cluster's own principals", i.Issuer)
	}
	login, _ := i.login()
	hasLogin := login.ClientID != "" || slices.Contains(l.config.Auth.SignIn.Issuers, strings.TrimPrefix(at, "auth.issuers.")) // checkLogin then requires one
	if len(i.Audience) == 0 && !hasLogin {
		l.missing(at+".audience", at, "use the value that the issuer puts in the aud claim for this gateway", "it is needed to reject tokens issued for other services")
	}
	if slices.Contains(i.Audience, i.AdminAudience) && i.AdminAudience != "" {
		l.addProblem(at+".admin_audience", "configure the issuer to use a separate audience for administrators", "%q is also in audience: any MCP client could use the admin API with its user's token", i.AdminAudience)
	}
	if auth.IsForMCP(l.config.PublicURL(), i.AdminAudience) {
		l.addProblem(at+".admin_audience", "use an audience that MCP clients do not request, such as mcpraft-admin", "%q is an audience that MCP clients request", i.AdminAudience)
	}
	l.checkSCIM(at, i)
	l.checkSource(at, i, hasLogin)
	l.checkClaims(at+".claims", i.Claims)
	if i.JWKSURL != "" {
		if err := auth.CheckJWKSURL(i.JWKSURL, i.JWKSAllowHTTP); err != nil {
			hint := "use the jwks_uri of the issuer's metadata"
			if auth.CheckJWKSURL(i.JWKSURL, true) == nil {
				hint = "anyone who can change this traffic can sign tokens; use https, or set " + at + ".jwks_allow_http: true if the network protects it"
			}
			l.addProblem(at+".jwks_url", hint, "%v", err)
		}
	}
	if i.JWKSTokenFile+i.JWKSCAFile != "" && auth.CheckURL(i.JWKSURL) != nil {
		l.addProblem(at+".jwks_url", "set it to the jwks_uri of the issuer's metadata", "must be an https URL for jwks_token_file and jwks_ca_file")
	}
	if i.PublicKeyFile != "" {
		l.checkPath(at+".public_key_file", i.PublicKeyFile)
	}
	if i.SecretFile != "" {
		l.checkPath(at+".secret_file", i.SecretFile)
	}
	allowed := auth.Methods
	if i.SecretFile != "" {
		allowed = []string{"HS256"}
	}
	for n, method := range i.Methods {
		if !slices.Contains(allowed, method) {
			l.addProblem(fmt.Sprintf("%s.methods[%d]", at, n), "the configured keys support "+strings.Join(allowed, ", "), "%q cannot be used with the configured keys", method)
		}
	}
	l.checkScopes(at+".scopes", i.Scopes)
	l.checkRequire(at+".require", i.Issuer, i.Require)
	if len(i.Require) > 0 && len(i.Audience) == 0 && i.AdminAudience == "" && hasLogin {
		l.addProblem(at+".require", "to restrict sign-ins, use login.require", "applies only to the issuer's own JWTs, which need an audience")
	}
}

// checkClaims validates the claims from which groups are derived.
func (l *loader) checkClaims(at string, c IssuerClaims) {
	if c.Groups != "" {
		if err := auth.ValidClaim(c.Groups); err != nil {
			l.addProblem(at+".groups", "", "%v", err)
		}
	}
	if len(c.Other) > auth.MaxClaims {
		l.addProblem(at+".other", "", "%d claims exceed the limit of %d", len(c.Other), auth.MaxClaims)
	}
	for n, name := range c.Other {
		place := fmt.Sprintf("%s.other[%d]", at, n)
		switch err := auth.ValidClaim(name); {
		case err != nil:
			l.addProblem(place, "", "%v", err)
		case strings.Contains(name, "="):
			l.addProblem(place, "use a claim without = in its name: groups from claims are named CLAIM=VALUE", "%q contains =", name)
		case name == c.Groups:
			l.addProblem(place, "remove it from this list", "%q is already used by claims.groups", name)
		case slices.Contains(c.Other[:n], name):
			l.addProblem(place, "remove one", "%q is listed twice", name)
		}
	}
}

// checkSource requires exactly one source of keys, or at most one if they can be discovered.
func (l *loader) checkSource(at string, i Issuer, discoverable bool) {
	var given []string
	for key, value := range map[string]string{"jwks_url": i.JWKSURL, "public_key_file": i.PublicKeyFile, "secret_file": i.SecretFile} {
		if value != "" {
			given = append(given, key)
		}
	}
	slices.Sort(given)
	switch {
	case len(given) == 0 && !discoverable:
		l.missing(at+".jwks_url", at, "set jwks_url, public_key_file or secret_file", "signatures cannot be verified without keys")
	case len(given) > 1:
		l.addProblem(at+"."+given[1], "remove all but one", "cannot be used with %s", given[0])
	}
}

// auth checks the files named in the auth section.
func (c *fileChecker) auth() {
	c.signInClients()
	if name := c.Config.Auth.KeyFile; name != "" {
		_, err := seal.LoadRing(name)
		if fault.Of(err) == fault.NotFound && (c.Config.Encryption.Mode != "" || c.Config.Keys.RecoveryFile != "") {
			err = lostKeyFile(err, name)
		}
		if err != nil {
			c.addProblem("auth.key_file", err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Config.Auth.Issuers)) {
		at, i := "auth.issuers."+name, c.Config.Auth.Issuers[name]
		if i.SecretFile != "" {
			if _, err := ReadSecret(i.SecretFile); err != nil {
				c.addProblem(at+".secret_file", err)
			}
		}
		if i.JWKSCAFile != "" {
			if _, err := savedfile.Certificates(i.JWKSCAFile); err != nil {
				c.addProblem(at+".jwks_ca_file", fileFault(err))
			}
		}
		if i.SCIM.TokenFile != "" {
			if _, err := i.SCIM.readTokens(); err != nil {
				c.addProblem(at+".scim.token_file", err)
			}
		}
		if login, key := i.login(); login.ClientSecretFile != "" {
			if _, err := readSecretFile(login.ClientSecretFile); err != nil {
				c.addProblem(at+"."+key+".client_secret_file", err)
			}
		}
		if i.PublicKeyFile != "" {
			if _, err := readPublicKeys(i.PublicKeyFile); err != nil {
				c.addProblem(at+".public_key_file", err)
			}
		}
	}
}

func readPublicKeys(name string) ([]byte, error) {
	text, err := savedfile.PEM(name, maxPublicKeyBytes) // also works for a multi-line JWK set
	if err != nil {
		return nil, fileFault(err)
	}
	if _, err := auth.ParseKeys(text); err != nil {
		return nil, fault.New(fault.Invalid, "%s: %v", name, err).WithHint("use a PEM public key or a JWK set")
	}
	return text, nil
}

// AuthIssuers returns the issuers, sorted by name, with their keys loaded from files.
func (c *Config) AuthIssuers() ([]auth.Issuer, error) {
	var list []auth.Issuer
	for _, name := range slices.Sorted(maps.Keys(c.Auth.Issuers)) {
		i := c.Auth.Issuers[name]
		one := auth.Issuer{
			Name: name, Issuer: i.Issuer, Audiences: i.Audience, Methods: i.Methods, JWKS: i.JWKSURL,
			Refresh: i.JWKSRefresh.Std(), Leeway: cmp.Or(i.ClockSkew.Std(), -1),
			Subject: i.Claims.Subject, Client: i.Claims.Client, Scopes: i.Scopes,
			Groups: i.Claims.Groups, Claims: i.Claims.Other, AdminAudience: i.AdminAudience,
			ID: i.ID, NameClaim: i.Claims.Name, EmailClaim: i.Claims.Email, TrustEmail: i.TrustEmail,
			GroupsSeparator: i.Claims.GroupsSeparator, JWKSAllowHTTP: i.JWKSAllowHTTP, RequireJWT: i.Require,
			IDJAG: i.IDJAG, Unadvertised: bool(i.Unadvertised), JWKSTokenFile: i.JWKSTokenFile, JWKSCAFile: i.JWKSCAFile,
		}
		login, _ := i.login()
		one.Login.ClientID, one.LoginScopes, one.Require, one.GitHub = login.ClientID, login.Scopes, login.Require, login.GitHub
		one.Login.PrivateKeyFile, one.Login.AssertionFile = login.PrivateKeyFile, login.ClientAssertionFile
		if login.ClientSecretFile != "" {
			secret, err := readSecretFile(login.ClientSecretFile)
			if err != nil {
				return nil, err
			}
			one.Login.Secret = secret
		}
		if i.SecretFile != "" {
			secret, err := ReadSecret(i.SecretFile)
			if err != nil {
				return nil, err
			}
			one.Secret = []byte(secret)
		}
		if i.PublicKeyFile != "" {
			keys, err := readPublicKeys(i.PublicKeyFile)
			if err != nil {
				return nil, err
			}
			one.Keys = keys
		}
		one.SCIM = i.SCIM.options()
		list = append(list, one)
	}
	return list, nil
}

// PublicURL returns the URL at which clients reach the MCP port: scheme://host[:port][/prefix].
func (c *Config) PublicURL() string {
	if public, err := weburl.ParsePublic(c.Auth.PublicURL); err == nil {
		return public.String()
	}
	scheme := "https"
	if c.Listen.MCP.TLS == "" {
		scheme = "http"
	}
	return scheme + "://" + strings.ToLower(c.MCPAddr())
}
