package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// maxSignInClients limits the entries in auth.sign_in.clients.
const maxSignInClients = 256

// A SignInClient declares an OAuth client of the gateway.
type SignInClient struct {
	ClientID         string   `yaml:"client_id" help:"OAuth client ID. An HTTPS URL replaces the metadata document at that URL. Empty: the name of the entry."`
	Name             string   `yaml:"name" help:"Name of the client on the consent page. Empty: the name of the entry."`
	RedirectURIs     []string `yaml:"redirect_uris" help:"Exact redirect URIs of the client. The port of a loopback URI is ignored. Required unless an issuer has id_jag."`
	ClientSecretFile string   `yaml:"client_secret_file" path:"secret" read:"start" help:"File with the secret that the client must send. Must not be readable by other users. Empty: a public client."`
	RefreshGrace     Duration `yaml:"refresh_grace" min:"0s" max:"168h" help:"Replaces auth.sign_in.refresh_grace for this client, unless it is 0."`
}

func (l *loader) checkSignInClients() {
	clients := l.config.Auth.SignIn.Clients
	if len(clients) > maxSignInClients {
		l.addProblem("auth.sign_in.clients", "", "%d clients exceed the limit of %d", len(clients), maxSignInClients)
	}
	idJAG := slices.ContainsFunc(slices.Collect(maps.Values(l.config.Auth.Issuers)), func(i Issuer) bool { return i.IDJAG })
	seen := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		at, c := "auth.sign_in.clients."+name, clients[name]
		id := cmp.Or(c.ClientID, name)
		switch {
		case len(id) > record.MaxClientID || strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' }):
			l.addProblem(at+".client_id", "", "invalid client ID %.40q: must have at most %d ASCII characters, without spaces", id, record.MaxClientID)
		case id == oauth.CLIClientID || slices.Contains([]string{"dcr:", "dcr1", "dcr2"}, id[:min(len(id), 4)]):
			l.addProblem(at+".client_id", "choose another ID", "%q is reserved for the CLI or for dynamic registration", id)
		case seen[id] != "":
			l.addProblem(at+".client_id", "declare each client once", "%q is already used by client %s", id, seen[id])
		case strings.HasPrefix(id, "https://") && c.ClientSecretFile != "":
			l.addProblem(at+".client_secret_file", "remove it, or use a client ID that is not a URL", "a client with a metadata document has no secret")
		case len(c.RedirectURIs) == 0 && !idJAG:
			l.missing(at+".redirect_uris", at, "list the callback URLs of the client", "a code is sent only to these URIs")
		}
		seen[id] = name
		for n, uri := range c.RedirectURIs {
			if err := oauth.CheckRedirectURI(uri); err != nil || strings.Contains(uri, "*") {
				l.addProblem(fmt.Sprintf("%s.redirect_uris[%d]", at, n), "use the client's exact URI, with HTTPS, loopback or an application's own scheme", "%q is not a valid redirect URI", uri)
			}
		}
	}
}

// signInClients checks the files of the declared clients.
func (c *fileChecker) signInClients() {
	clients := c.Config.Auth.SignIn.Clients
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		if file := clients[name].ClientSecretFile; file != "" {
			if _, err := readSecretFile(file); err != nil {
				c.addProblem("auth.sign_in.clients."+name+".client_secret_file", err)
			}
		}
	}
}

// AuthSignInClients returns the declared clients, sorted by name, with their secrets loaded from files.
func (c *Config) AuthSignInClients() (list []auth.SignInClient, err error) {
	for _, name := range slices.Sorted(maps.Keys(c.Auth.SignIn.Clients)) {
		d := c.Auth.SignIn.Clients[name]
		one := auth.SignInClient{ID: cmp.Or(d.ClientID, name), Name: cmp.Or(d.Name, name), RedirectURIs: d.RedirectURIs, RefreshGrace: d.RefreshGrace.Std()}
		if d.ClientSecretFile != "" {
			if one.Secret, err = readSecretFile(d.ClientSecretFile); err != nil {
				return nil, err
			}
		}
		list = append(list, one)
	}
	return list, nil
}
