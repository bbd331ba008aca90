package keycloak

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

const (
	password     = "verysecure" // of every user; logintest.User types it
	startTimeout = 15 * time.Minute
)

type object = map[string]any

// startKeycloak starts the distribution in KEYCLOAK_DIR with an empty database, and returns its URL. To repeat the
// test quickly, KEYCLOAK_URL can name a running server whose user admin has the password above.
func startKeycloak(t *testing.T) string {
	if address := os.Getenv("KEYCLOAK_URL"); address != "" {
		return address
	}
	dir := os.Getenv("KEYCLOAK_DIR")
	if dir == "" {
		t.Skip("KEYCLOAK_DIR names no distribution: make keycloak-proof")
	}
	addr := clustertest.FreeAddrs(t, 1)[0]
	server := procs.StartProgram(t, "keycloak", t.TempDir(), "/usr/bin/env", "JAVA_HOME="+os.Getenv("KEYCLOAK_JAVA"), "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1",
		"KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD="+password,
		filepath.Join(dir, "bin", "kc.sh"), "start-dev", "--db=dev-mem", "--http-host=127.0.0.1", "--http-port="+procs.PortOf(addr))
	t.Cleanup(server.Kill)
	for until := time.Now().Add(startTimeout); time.Now().Before(until) && goclient.Pause(t.Context(), time.Second); {
		if _, err := adminToken(t, "http://"+addr); err == nil {
			return "http://" + addr
		}
	}
	t.Fatalf("Keycloak did not start within %v", startTimeout)
	return ""
}

func adminToken(t *testing.T, server string) (*oauth2.Token, error) {
	cli := oauth2.Config{ClientID: "admin-cli", Endpoint: oauth2.Endpoint{TokenURL: server + "/realms/master/protocol/openid-connect/token", AuthStyle: oauth2.AuthStyleInParams}}
	return cli.PasswordCredentialsToken(t.Context(), "admin", password)
}

// A realm is a new realm with Keycloak's defaults. Its methods send what the administration console sends.
type realm struct {
	t                    *testing.T
	server, name, issuer string
	token                *oauth2.Token
	groups, users        map[string]string // IDs by path and by name
}

func newRealm(t *testing.T, server string) *realm {
	r := &realm{t: t, server: server, groups: make(map[string]string), users: make(map[string]string)}
	name := "corp-" + strings.ToLower(rand.Text()[:8])
	r.send(http.MethodPost, "", object{"realm": name, "enabled": true}, nil)
	r.name, r.issuer = name, server+"/realms/"+name
	return r
}

// send calls the admin API, decodes the response into result unless it is nil, and returns the ID of a new object.
func (r *realm) send(method, resource string, body, result any) (id string) {
	r.t.Helper()
	if !r.token.Valid() {
		token, err := adminToken(r.t, r.server)
		r.token = must(r.t, token, err)
	}
	text, _ := json.Marshal(body) // the bodies are plain data
	q, _ := http.NewRequestWithContext(r.t.Context(), method, r.server+path.Join("/admin/realms", r.name, resource), bytes.NewReader(text))
	q.Header.Set("Content-Type", "application/json")
	r.token.SetAuthHeader(q)
	res, err := goclient.Direct.RoundTrip(q)
	defer must(r.t, res, err).Body.Close()
	if text, _ = io.ReadAll(res.Body); res.StatusCode/100 != 2 || result != nil && json.Unmarshal(text, result) != nil {
		r.t.Fatalf("%s %s: %s %s", method, resource, res.Status, text)
	}
	return path.Base(res.Header.Get("Location"))
}

func must[T any](t *testing.T, value T, err error) T {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// addClient creates a client with client authentication and the standard flow, and returns its resource.
func (r *realm) addClient(id string, redirects ...string) string {
	return "clients/" + r.send(http.MethodPost, "clients", object{"clientId": id, "secret": "secret", "publicClient": false, "standardFlowEnabled": true, "redirectUris": redirects}, nil)
}

func (r *realm) setAttribute(client, name, value string) {
	r.send(http.MethodPut, client, object{"attributes": object{name: value}}, nil)
}

// addMapper adds a mapper to a client or a client scope, with the switches that the console turns on.
func (r *realm) addMapper(to, kind string, config object) {
	config["access.token.claim"], config["introspection.token.claim"] = "true", "true"
	r.send(http.MethodPost, to+"/protocol-mappers/models", object{"name": kind, "protocol": "openid-connect", "protocolMapper": kind, "config": config}, nil)
}

func (r *realm) addGroupsMapper(to string) {
	r.addMapper(to, "oidc-group-membership-mapper", object{"claim.name": "groups", "full.path": "true", "id.token.claim": "true", "userinfo.token.claim": "true"})
}

// addMCPScope follows the steps of "Keycloak JWTs".
func (r *realm) addMCPScope(audience string) {
	id := r.send(http.MethodPost, "client-scopes", object{"name": "mcp:use", "protocol": "openid-connect", "attributes": object{"include.in.token.scope": "true"}}, nil)
	r.addMapper("client-scopes/"+id, "oidc-audience-mapper", object{"included.custom.audience": audience})
	r.addGroupsMapper("client-scopes/" + id)
	r.send(http.MethodPut, "default-optional-client-scopes/"+id, nil, nil)
}

// jwtSettings returns the settings of "Keycloak JWTs".
func (r *realm) jwtSettings(audience string) []string {
	const at = "auth.issuers.corp."
	return []string{at + "jwks_url=" + r.issuer + "/protocol/openid-connect/certs", at + "audience=" + audience, at + "scopes=mcp:use"}
}

func (r *realm) group(name string) string {
	if r.groups[name] == "" {
		parent := "groups"
		if path.Dir(name) != "/" {
			parent += "/" + r.group(path.Dir(name)) + "/children"
		}
		r.groups[name] = r.send(http.MethodPost, parent, object{"name": path.Base(name)}, nil)
	}
	return r.groups[name]
}

// addUser creates a user, and returns the user's resource.
func (r *realm) addUser(name string, groups ...string) string {
	for _, group := range groups {
		r.group(group)
	}
	r.users[name] = r.send(http.MethodPost, "users", object{
		"username": name, "enabled": true, "firstName": name, "lastName": "Test", "email": name + "@example.org", "emailVerified": true,
		"groups": groups, "credentials": []object{{"type": "password", "value": password}},
	}, nil)
	return "users/" + r.users[name]
}

// setRole assigns a realm role with POST, or removes it with DELETE.
func (r *realm) setRole(method, user, name string) {
	var role object
	r.send(http.MethodGet, "roles/"+name, nil, &role)
	r.send(method, user+"/role-mappings/realm", []object{role}, nil)
}
