package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// withZoe returns a configuration with an identity provider, and puts the token of one of its users in USER_TOKEN.
func withZoe(t *testing.T) (config string) {
	idp := fakes.StartIDP(t, "")
	t.Setenv("USER_TOKEN", idp.SignNamed(t, "mcp", "00u1", "Zoë Müller", "zoe@example.org", "finance"))
	config = filepath.Join(t.TempDir(), "more.yaml")
	text := fmt.Sprintf(`auth: {issuers: {corp: {issuer: %q, jwks_url: "%[1]s/jwks", audience: [mcp], claims: {groups: realm_access.roles}}}}`, idp.URL)
	if err := os.WriteFile(config, []byte(text+"\nmcp: {approval_hold: 100ms}"), 0o600); err != nil {
		t.Fatal(err)
	}
	return config
}

// TestFormsOfferOnlyWhatWorksInABrowser uses tokens and confirmations without an identity provider.
func TestFormsOfferOnlyWhatWorksInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "dead-ends.mjs", "--nodes", "1")
}

// TestSearchesFindWhatPagesShowInABrowser searches for parts of names, for causes and for IDs.
func TestSearchesFindWhatPagesShowInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "searches.mjs", "--config", withZoe(t))
}

func TestLargeIntegersKeepTheirDigitsInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "numbers.mjs", "--nodes", "1")
}

// TestFormsMarkTheFieldAtFaultInABrowser also checks that no error has the wording of the API.
func TestFormsMarkTheFieldAtFaultInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "wording.mjs", "--nodes", "1", "--config", withZoe(t))
}

// TestPagesOfferTheNextStepInABrowser reviews a definition, withdraws an approval, and reads a user's activity.
func TestPagesOfferTheNextStepInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "next-steps.mjs", "--nodes", "1", "--config", withZoe(t))
}
