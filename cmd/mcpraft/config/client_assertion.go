package config

import (
	"crypto/x509"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
)

// A ClientAssertion is a platform's token with which the gateway authenticates to token endpoints.
type ClientAssertion struct {
	File      string   `yaml:"file" path:"secret" read:"use" help:"File with a JWT that the platform replaces, such as a Kubernetes service account token."`
	TokenURLs []string `yaml:"token_urls" help:"Exact URLs of the token endpoints that are allowed to receive the JWT."`
}

// ClientAssertions returns the token files that stored credentials can refer to.
func (c *Config) ClientAssertions() credential.Assertions {
	assertions := make(credential.Assertions)
	for name, a := range c.Upstreams.ClientAssertions {
		assertions[name] = credential.Assertion(a)
	}
	return assertions
}

// TokenFiles returns the files with a platform's tokens, by key.
func (c *Config) TokenFiles() map[string]string {
	files := c.filesOf("client_assertion_file")
	maps.Copy(files, c.filesOf("jwks_token_file"))
	for name, a := range c.Upstreams.ClientAssertions {
		files["upstreams.client_assertions."+name+".file"] = a.File
	}
	return files
}

// filesOf returns the nonempty settings whose keys end in name.
func (c *Config) filesOf(name string) map[string]string {
	files := make(map[string]string)
	eachSetting("", reflect.ValueOf(*c), func(key string, f field, v reflect.Value) {
		if f.key == name && v.Len() > 0 {
			files[key] = v.String()
		}
	})
	return files
}

func (l *loader) checkClientAssertions() {
	for _, name := range slices.Sorted(maps.Keys(l.config.Upstreams.ClientAssertions)) {
		at, a := "upstreams.client_assertions."+name, l.config.Upstreams.ClientAssertions[name]
		if err := record.ValidCredentialName(name); err != nil {
			l.addProblem(at, "", "%v", err)
		}
		if a.File == "" {
			l.missing(at+".file", at, "set it to the path of the platform's token", "the assertion is read from this file")
		}
		if len(a.TokenURLs) == 0 {
			l.missing(at+".token_urls", at, "list the token endpoint of your identity provider", "the token is sent only to these URLs")
		}
		for n, address := range a.TokenURLs {
			if err := oauth.CheckURL(address); err != nil {
				l.addProblem(fmt.Sprintf("%s.token_urls[%d]", at, n), "use the HTTPS URL of the token endpoint", "%v", err)
			}
		}
	}
}

// checkLoginAssertion validates the alternatives to a client secret. at is the key of the login section.
func (l *loader) checkLoginAssertion(at string, login IssuerLogin, isGitHub bool) {
	key := at + ".private_key_file"
	if login.ClientAssertionFile != "" {
		key = at + ".client_assertion_file"
	}
	switch {
	case login.PrivateKeyFile+login.ClientAssertionFile == "":
	case login.ClientSecretFile != "" || login.PrivateKeyFile != "" && login.ClientAssertionFile != "":
		l.addProblem(key, "set only one of client_secret_file, private_key_file and client_assertion_file", "the client has more than one authentication method")
	case login.ClientID == "":
		l.missing(at+".client_id", key, "set the gateway's client ID at the issuer", "a client assertion requires a client ID")
	case isGitHub:
		l.addProblem(key, "use client_secret_file", "GitHub accepts no client assertions")
	}
}

// clientAssertions checks the private keys and the token files. An expired key or token only stops
// some requests, so it does not prevent a start. The platform chooses the mode of a token file, and can
// write the file after the node has started.
func (c *fileChecker) clientAssertions(starting bool) {
	keys, tokens := c.Config.filesOf("private_key_file"), c.Config.TokenFiles()
	for _, at := range slices.Sorted(maps.Keys(keys)) {
		if err := checkPrivate(keys[at]); err != nil {
			c.addProblem(at, err)
		} else if _, err := oauth.KeyFile(keys[at]).Read(); err != nil {
			c.addProblem(at, fmt.Errorf("%s: %w", keys[at], err))
		}
	}
	for _, at := range slices.Sorted(maps.Keys(tokens)) {
		if _, err := oauth.TokenFile(tokens[at]).Read(); err != nil && !starting {
			c.addProblem(at, fmt.Errorf("%s: %w; use the path at which the platform mounts its token", tokens[at], err))
		}
	}
}

// keyCertificate returns the source for the optional certificate in a client's key file.
func keyCertificate(setting, file string) certexpiry.Source {
	return certexpiry.Source{
		Setting: setting,
		Fix:     fmt.Sprintf("register a new certificate at the issuer, and save it with its key in %s; no restart is needed", file),
		Load: func() (chain, _ []*x509.Certificate, _ error) {
			key, err := oauth.KeyFile(file).Read()
			if err == nil && key.Certificate != nil {
				chain = append(chain, key.Certificate)
			}
			return chain, nil, err
		},
	}
}
