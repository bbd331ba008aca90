package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// withCarol runs a script on one node that has backups and trusts the user Carol.
func withCarol(t *testing.T, script string) {
	idp, backups := fakes.StartIDP(t, ""), filepath.Join(t.TempDir(), "backups")
	t.Setenv("CAROL", idp.SignNamed(t, "mcp", "00u1", "Carol Diaz", "carol@example.org", "finance"))
	t.Setenv("BACKUPS", backups)
	config := filepath.Join(t.TempDir(), "more.yaml")
	text := fmt.Sprintf(`backup: {destination: {type: local, path: %q}}
auth: {issuers: {corp: {issuer: %q, jwks_url: "%[2]s/jwks", audience: [mcp], claims: {groups: realm_access.roles}}}}`, backups, idp.URL)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(backups, 0o700); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, script, "--nodes", "1", "--config", config)
}

// TestVerdictsInABrowser checks that the console shows the node's verdicts, impacts and states.
func TestVerdictsInABrowser(t *testing.T) { withCarol(t, "verdicts.mjs") }

// TestObservedStateInABrowser checks that the console and the portal use the state that the gateway has seen.
func TestObservedStateInABrowser(t *testing.T) { withCarol(t, "observed.mjs") }
