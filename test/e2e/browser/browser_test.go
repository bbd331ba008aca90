package browser

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/trace/tracetest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
)

// TestTheConsoleInABrowser follows a new user from an empty cluster to a working client, and then
// kills nodes while a page is open.
func TestTheConsoleInABrowser(t *testing.T) {
	idp, traces := fakes.StartIDP(t, ""), new(tracetest.Collector)
	collector := httptest.NewServer(traces)
	t.Cleanup(collector.Close)
	config := filepath.Join(t.TempDir(), "more.yaml")
	text := fmt.Sprintf(`backup: {destination: {type: local, path: %q}}
telemetry: {otlp: {endpoint: %q}, traces: {sample: 0%%}}
auth: {issuers: {corp: {issuer: %[3]q, jwks_url: "%[3]s/jwks", audience: [mcp], console: {client_id: mcpraft-console}}}}
`, t.TempDir(), collector.URL, idp.URL)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	said := nodejs.InBrowser(t, "browser.mjs", "--restart-after", "12s", "--config", config)
	if !slices.ContainsFunc(traces.Spans(), func(s tracetest.Span) bool {
		return s.GetName() == "tools/call demo__slow" && strings.Contains(said, fmt.Sprintf("trace %x\n", s.GetTraceId()))
	}) {
		t.Errorf("the trace that the page names is not among\n%v", traces.Spans())
	}
}

// TestSharingToolsInABrowser gives a colleague a few tools without an identity provider, requires approval
// for one, and finds out why a call failed.
func TestSharingToolsInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "colleague.mjs", "--restart-after", "1h")
}

// TestEachFormInABrowser checks that each kind's form, command and YAML give the same result.
func TestEachFormInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "forms.mjs")
}

func TestAddingFromARegistryInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "registry.mjs")
}

// TestAddingPackagesInABrowser uses a server that starts slowly, so that the page shows the progress of its trial.
func TestAddingPackagesInABrowser(t *testing.T) {
	registry, config := packagetest.Start(t), filepath.Join(t.TempDir(), "more.yaml")
	server := packagetest.NodeServer(`[...process.argv.slice(2), process.env.API_KEY].join(" ")`) + `Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000);`
	registry.PublishNPM("notes-mcp", "2.0.0", `,"bin":"index.js"`, "#!/usr/bin/env node\n"+`throw new Error('cannot find module zod <img src=x onerror="broken=1">')`)
	registry.PublishNPM("notes-mcp", "1.0.0", `,"bin":"index.js"`, server)
	registry.PublishNPM("notes-mcp", "1.1.0", `,"bin":"index.js"`, server)
	text := fmt.Sprintf(`upstreams: {commands: {packages: {packages: ["npm:*"], env: ["npm_config_registry=%s/npm/"], sandbox: {allow_partial: true}}}}`, registry.URL)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "packages.mjs", "--config", config)
}

// TestEachChangeInABrowser checks that each confirmation dialog and its command give the same result.
func TestEachChangeInABrowser(t *testing.T) {
	config := filepath.Join(t.TempDir(), "more.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, "backup: {destination: {type: local, path: %q}}\n", t.TempDir()), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "changes.mjs", "--restart-after", "1h", "--config", config)
}

// TestRevertingAChangeInABrowser lists the configuration changes, and reverts one after its plan is shown.
func TestRevertingAChangeInABrowser(t *testing.T) { nodejs.InBrowser(t, "revert.mjs") }

// TestGuardrailsInABrowser creates a guardrail, and allows and denies held calls.
func TestGuardrailsInABrowser(t *testing.T) {
	idp := fakes.StartIDP(t, "")
	t.Setenv("USER_TOKEN", idp.Sign(t, "mcp", "ann", nil))
	config := filepath.Join(t.TempDir(), "more.yaml")
	text := fmt.Sprintf(`auth: {issuers: {corp: {issuer: %q, jwks_url: "%[1]s/jwks", audience: [mcp], console: {client_id: mcpraft-console}}}}`, idp.URL)
	if err := os.WriteFile(config, []byte(text+"\nmcp: {approval_hold: 45s}"), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "guardrails.mjs", "--config", config)
}

// TestAccessInABrowser grants, checks and revokes access with the pickers, by keyboard alone.
func TestAccessInABrowser(t *testing.T) {
	idp := fakes.StartIDP(t, "")
	t.Setenv("PEOPLE", idp.SignNamed(t, "mcp", "00u1", "Carol Diaz", "carol@example.org", "finance", "staff")+" "+idp.SignNamed(t, "mcp", "00u2", "Dan Wu", "dan@example.org", "staff"))
	config := filepath.Join(t.TempDir(), "more.yaml")
	text := fmt.Sprintf(`auth: {issuers: {corp: {issuer: %q, jwks_url: "%[1]s/jwks", audience: [mcp], claims: {groups: realm_access.roles}}}}`, idp.URL)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "access.mjs", "--config", config)
}

// TestPartsOfAGrantInABrowser gives one person tools that end at different times, and edits and revokes each.
func TestPartsOfAGrantInABrowser(t *testing.T) { withTwoPeople(t, "grant-parts.mjs") }

// TestSpreadsheetsInABrowser downloads more calls than one request returns, and the usage of one group.
func TestSpreadsheetsInABrowser(t *testing.T) { withTwoPeople(t, "spreadsheets.mjs") }

// withTwoPeople runs a script with the tokens of Zoë, who is in the group finance, and Dan in PEOPLE.
func withTwoPeople(t *testing.T, script string) {
	idp := fakes.StartIDP(t, "")
	t.Setenv("PEOPLE", idp.SignNamed(t, "mcp", "00u1", "Zoë Diaz", "zoe@example.org", "finance", "staff")+" "+idp.SignNamed(t, "mcp", "00u2", "Dan Wu", "dan@example.org", "staff"))
	config := filepath.Join(t.TempDir(), "more.yaml")
	text := fmt.Sprintf(`auth: {issuers: {corp: {issuer: %q, jwks_url: "%[1]s/jwks", audience: [mcp], claims: {groups: realm_access.roles}}}}`, idp.URL)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, script, "--config", config)
}

// TestProvisionedUsersInABrowser grants access to the users and groups of a SCIM directory, and shows their states.
func TestProvisionedUsersInABrowser(t *testing.T) {
	idp, dir, secret := fakes.StartIDP(t, ""), t.TempDir(), strings.Repeat("s", 32)
	t.Setenv("PEOPLE", idp.SignNamed(t, "mcp", "00u1", "Carol Diaz", "carol@example.org", "finance", "staff")+" "+idp.SignNamed(t, "mcp", "00u2", "Dan Wu", "dan@example.org", "staff"))
	t.Setenv("SCIM_TOKEN", secret)
	config, tokenFile := filepath.Join(dir, "more.yaml"), filepath.Join(dir, "scim")
	text := fmt.Sprintf(`auth: {issuers: {corp: {issuer: %q, jwks_url: "%[1]s/jwks", audience: [mcp], claims: {groups: realm_access.roles}, scim: {token_file: %q, groups: externalId}}}}`, idp.URL, tokenFile)
	if err := errors.Join(os.WriteFile(config, []byte(text), 0o600), os.WriteFile(tokenFile, []byte(secret), 0o600)); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "provisioning.mjs", "--config", config)
}

// TestCallsInABrowser follows each count to its calls, and runs the commands that the next steps name.
func TestCallsInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "calls.mjs")
}

// TestOverviewInABrowser checks that problems come first, and that each number equals its plot and its list.
func TestOverviewInABrowser(t *testing.T) { nodejs.InBrowser(t, "overview.mjs") }

// TestAddingAServerInABrowser checks the proposal for each kind of input, and the server's Access tab.
func TestAddingAServerInABrowser(t *testing.T) {
	config := filepath.Join(t.TempDir(), "more.yaml")
	if err := os.WriteFile(config, []byte("upstreams: {commands: {local_files: {command: /bin/cat}}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "add-server.mjs", "--config", config)
}

// TestUsageInABrowser reports and exports the calls of three nodes.
func TestUsageInABrowser(t *testing.T) { nodejs.InBrowser(t, "usage.mjs") }

func TestOverridesInABrowser(t *testing.T) { nodejs.InBrowser(t, "overrides.mjs") }

// TestTasksInABrowser lists, filters and cancels tasks.
func TestTasksInABrowser(t *testing.T) {
	config := filepath.Join(t.TempDir(), "more.yaml")
	if err := os.WriteFile(config, []byte("mcp: {tasks: {promote_after: 100ms}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	nodejs.InBrowser(t, "tasks.mjs", "--config", config)
}
