package e2e

import (
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/trace/tracetest"
)

// TestTheConsoleInABrowser follows a new user from an empty cluster to a working client, and then
// kills nodes while a page is open.
func TestTheConsoleInABrowser(t *testing.T) {
	idp, traces := startIDP(t, ""), new(tracetest.Collector)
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
	said := inBrowser(t, "browser.mjs", "--restart-after", "12s", "--config", config)
	if !slices.ContainsFunc(traces.Spans(), func(s tracetest.Span) bool {
		return s.GetName() == "tools/call demo__slow" && strings.Contains(said, fmt.Sprintf("trace %x\n", s.GetTraceId()))
	}) {
		t.Errorf("the trace that the page names is not among\n%v", traces.Spans())
	}
}

// TestEachFormInABrowser checks that each kind's form, command and YAML give the same result.
func TestEachFormInABrowser(t *testing.T) {
	inBrowser(t, "forms.mjs")
}

func TestAddingFromARegistryInABrowser(t *testing.T) {
	inBrowser(t, "registry.mjs")
}

// TestEachChangeInABrowser checks that each confirmation dialog and its command give the same result.
func TestEachChangeInABrowser(t *testing.T) {
	config := filepath.Join(t.TempDir(), "more.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, "backup: {destination: {type: local, path: %q}}\n", t.TempDir()), 0o600); err != nil {
		t.Fatal(err)
	}
	inBrowser(t, "changes.mjs", "--restart-after", "1h", "--config", config)
}

// TestGuardrailsInABrowser creates a guardrail, and allows and denies held calls.
func TestGuardrailsInABrowser(t *testing.T) {
	idp := startIDP(t, "")
	t.Setenv("USER_TOKEN", idp.sign(t, "mcp", "ann", nil))
	config := filepath.Join(t.TempDir(), "more.yaml")
	text := fmt.Sprintf(`auth: {issuers: {corp: {issuer: %q, jwks_url: "%[1]s/jwks", audience: [mcp], console: {client_id: mcpraft-console}}}}`, idp.URL)
	if err := os.WriteFile(config, []byte(text+"\nmcp: {approval_hold: 45s}"), 0o600); err != nil {
		t.Fatal(err)
	}
	inBrowser(t, "guardrails.mjs", "--config", config)
}

// TestCallsInABrowser follows each count to its calls, and runs the commands that the next steps name.
func TestCallsInABrowser(t *testing.T) {
	inBrowser(t, "calls.mjs")
}

// TestUsageInABrowser reports and exports the calls of three nodes.
func TestUsageInABrowser(t *testing.T) { inBrowser(t, "usage.mjs") }

// TestTasksInABrowser lists, filters and cancels tasks.
func TestTasksInABrowser(t *testing.T) {
	config := filepath.Join(t.TempDir(), "more.yaml")
	if err := os.WriteFile(config, []byte("mcp: {tasks: {promote_after: 100ms}}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	inBrowser(t, "tasks.mjs", "--config", config)
}

// TestConsoleScript runs one of the scripts that take minutes.
func TestConsoleScript(t *testing.T) {
	script := os.Getenv("CONSOLE_SCRIPT")
	if script == "" {
		t.Skip("run `make console-states`, `make console-screenshots` or `make bench-console`")
	}
	inBrowser(t, script, "--restart-after", "1h")
}

// inBrowser runs a script of test/console against three nodes of mcpraft dev with these flags, and
// returns its output.
func inBrowser(t *testing.T, script string, flags ...string) string {
	t.Helper()
	const folder = "../console"
	if _, err := os.Stat(filepath.Join(folder, "node_modules")); err != nil {
		t.Skip("run `make console`, which needs npm and Chromium")
	}
	home := t.TempDir()
	path := filepath.Join(home, "ready.json")
	dev := start(t, "dev", home, append([]string{"dev", "--nodes", "3", "--ephemeral", "--ready-file", path}, flags...)...)
	eventually(t, "the ready file", func() bool {
		_, ok := readReady(t, path)
		return ok
	})
	said, err := exec.CommandContext(t.Context(), "node", filepath.Join(folder, script), path, binary).CombinedOutput()
	if err != nil || !strings.HasSuffix(strings.TrimSpace(string(said)), "done") {
		t.Fatalf("%v\n%s\nthe cluster said:\n%s", err, said, dev.output.String())
	}
	t.Logf("\n%s", said)
	return string(said)
}
