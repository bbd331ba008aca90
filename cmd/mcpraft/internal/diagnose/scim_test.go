package diagnose

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

func TestDoctorChecksSCIMTokens(t *testing.T) {
	first, second, bootstrap := strings.Repeat("a", 32), strings.Repeat("b", 32), strings.Repeat("c", 32)
	write := func(text string) string {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	for text, want := range map[string]string{
		first:                 "ok issuer corp can provision at https://mcp.example.org/scim/corp/v2; token file: sha256:",
		first + "\n" + second: "has two tokens",
		bootstrap:             "fail the SCIM token of issuer corp is also the bootstrap token",
		"short":               "must have one or two lines",
	} {
		loaded, err := config.Load(config.Layers{Files: []string{write(`{node: {name: n1}, auth: {public_url: "https://mcp.example.org", bootstrap_token_file: ` + write(bootstrap) +
			`, issuers: {corp: {issuer: "https://id", audience: [a], jwks_url: "https://id/keys", scim: {token_file: ` + write(text) + `}}}}}`)}})
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		got.WriteString(findings(checkCertificates(loaded)))
		for _, e := range checkSCIM(t.Context(), nil, &loaded.Config, false) {
			got.WriteString(findings(e))
		}
		if !strings.Contains(got.String(), want) || strings.Contains(got.String(), first) {
			t.Errorf("got\n%s\nwant %s", got.String(), want)
		}
	}
}

func TestDoctorListsAdministrativeGrantsToSCIMGroups(t *testing.T) {
	roles := []adminapi.Role{
		{Name: "admin", Permissions: []string{"*"}},
		{Name: "team", Permissions: []string{"tools.call", "upstreams.put"}},
		{Name: "user", Permissions: []string{"tools.call"}},
	}
	configured := &auth.Issuer{Claims: []string{"roles"}}
	const none = "ok no visible grant"
	for _, c := range []struct {
		role, subject, want string
		issuer              *auth.Issuer
		expires             adminapi.Time
	}{
		{"admin", "group:https://id#ops", "warn the holder of the SCIM token can give any user the role admin through group:corp#ops", nil, 0},
		{"team", "group:https://id#ops", "warn ", configured, 0},
		{"admin", "group:https://id#team=ops", "warn ", configured, 0},
		{"admin", "group:https://id#CN=ops,DC=corp", "warn ", nil, 0},
		{"admin", "group:https://id#roles=admin", "ok SCIM cannot assign group:corp#roles=admin (role admin) if claims.other lists roles", nil, 0},
		{"admin", "group:https://id#roles=admin", none, configured, 0},
		{"admin", "group:https://id#ops", none, configured, adminapi.TimeOf(time.Now().Add(-time.Hour))},
		{"admin", "group:https://other#ops", none, configured, 0},
		{"admin", "user:https://id#ops", none, configured, 0},
		{"user", "group:https://id#ops", none, configured, 0},
	} {
		grant := adminapi.GrantSpec{Subject: c.subject, Role: c.role, Expires: c.expires}
		e := new(Section)
		e.scimGrants([]scimGroups{{"corp", "https://id", c.issuer}}, &adminapi.Access{Roles: roles, Grants: []adminapi.Grant{{GrantSpec: grant}}}, nil)
		if got := findings(e); len(e.Findings) != 1 || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s for %s: got %q, want %q", c.role, c.subject, got, c.want)
		}
	}
	e := new(Section)
	if e.scimGrants([]scimGroups{{name: "corp"}}, nil, errors.New("denied")); !strings.HasPrefix(findings(e), "warn cannot check") {
		t.Errorf("got %s", findings(e))
	}
}

func TestDoctorChecksTheSCIMGroupsOfTheSelectedCluster(t *testing.T) {
	responses := map[string]string{
		"/v1/cluster/status": `{"directories":[{"issuer":"corp","groups_by":"displayName"},{"issuer":"other"}]}`,
		"/v1/access/whoami":  `{"issuers":{"corp":"https://id","other":"https://other"}}`,
		"/v1/access": `{"roles":[{"name":"admin","permissions":["*"]}],
			"grants":[{"subject":"group:https://id#ops","role":"admin"},{"subject":"group:https://other#ops","role":"admin"}]}`,
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, responses[r.URL.Path])
	}))
	defer node.Close()
	a, _, _ := clitest.NewApp()
	a.Flags.Addr, a.Flags.Token, a.Flags.Timeout = node.URL, clitest.Token, time.Minute
	cmd := new(cobra.Command)
	cmd.SetContext(t.Context())
	if got := findings(Cluster(a, cmd)); !strings.Contains(got, "the role admin through group:corp#ops") || strings.Contains(got, "other") {
		t.Errorf("got\n%s", got)
	}
}
