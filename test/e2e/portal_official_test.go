package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
)

// runBrowserScript runs a script of test/console, whose first argument is the public URL.
func (c *signInCluster) runBrowserScript(name string, args ...string) {
	t := c.t
	cmd := exec.CommandContext(t.Context(), nodeBinary(t), append([]string{signInFile(t, "..", "console", name), c.url}, args...)...)
	cmd.Env = append(cliUser{c.userWith("", ""), t.TempDir()}.env(), "TMPDIR="+scratch, "SIGN_IN_PICTURES="+os.Getenv("SIGN_IN_PICTURES"))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Error(err)
	}
}

func TestThePortalWithChromiumAndTheOfficialProvider(t *testing.T) {
	c, p := withOIDCProvider(t, "access.mode=enforce", "mcp.approval_hold=100ms"), startProvider(t, time.Hour)
	_, address := p.protect(t, oauthtest.Streamable(false))
	c.addWithLogin("crm", address)
	for _, l := range []struct{ title, description, contact string }{
		{"CRM", "Customers, contacts and deals.", "Sales Ops <sales-ops@example.org>"},
		{"Billing", "Invoices, payments and refunds.", "Finance <finance@example.org>"},
		{"Wiki", "Handbooks and team pages.", "IT <it@example.org>"},
		{"Payroll", "Pay statements and time off.", "HR <hr@example.org>"},
		{"Tracker", "Issues, sprints and releases.", "Engineering <engineering@example.org>"},
	} {
		name := strings.ToLower(l.title)
		if name != "crm" {
			c.addOpen(name)
		}
		c.must("listings", "put", name, "--server", name, "--title", l.title, "--description", l.description, "--contact", l.contact)
	}
	c.mustAll(
		"guardrails put large-refunds --on server/crm --action approve",
		"auth roles put approver --may approvals.* --on crm__*",
		"auth grant approver group:corp#staff",
	)
	c.Listed(5)
	c.runBrowserScript("portal.mjs", p.url, binary, "--addr", c.nodes[0].admin, "--token", c.token)
}

func TestThePortalAndTheRegistryServeVSCodeClients(t *testing.T) {
	if os.Getenv("VSCODE") == "" {
		t.Skip("needs the programs that make portal-proof installs")
	}
	c := newSignInCluster(t)
	c.settings = []string{"auth.public_url=" + c.url}
	c.start()
	c.addOpen("wiki")
	c.addOpen("unlisted")
	var documents strings.Builder
	for i := 1; i <= 120; i++ {
		fmt.Fprintf(&documents, "---\nkind: listing\nname: s%03d\nspec: {server: wiki, title: Server %03[1]d, description: Handbooks, public: true}\n", i)
	}
	c.write("listings.yaml", documents.String())
	c.must("apply", "-f", filepath.Join(c.dir, "listings.yaml"), "--owner", "test")
	c.Listed(2)
	c.runBrowserScript("vscode.mjs", c.startVSCode(), c.user("ann").token)
}

// startVSCode starts code-server with the gateway as its only registry, and returns its URL. Its online
// services are off, and its proxy rejects every request for another host.
func (c *signInCluster) startVSCode() string {
	t, home, addr := c.t, c.t.TempDir(), freePorts(c.t, 1)[0]
	_, proxy := serveAt(t, func(string) http.Handler { return http.NotFoundHandler() })
	settings, _ := json.Marshal(map[string]any{
		"chat.mcp.gallery.serviceUrl":                  c.url,
		"chat.mcp.gallery.enabled":                     true,
		"chat.mcp.access":                              "registry",
		"chat.disableAIFeatures":                       false,
		"telemetry.telemetryLevel":                     "off",
		"update.mode":                                  "none",
		"http.systemCertificates":                      false, // they would replace NODE_EXTRA_CA_CERTS
		"remote.autoForwardPorts":                      false,
		"extensions.autoCheckUpdates":                  false,
		"extensions.allowOpenInModalEditor":            false,
		"workbench.enableExperiments":                  false,
		"workbench.startupEditor":                      "none",
		"workbench.secondarySideBar.defaultVisibility": "hidden",
	})
	for _, err := range []error{
		os.CopyFS(filepath.Join(home, "extensions", "registry"), os.DirFS("../clients/vscode-registry")),
		os.Mkdir(filepath.Join(home, "User"), 0o700),
		os.WriteFile(filepath.Join(home, "User", "settings.json"), settings, 0o600),
		os.CopyFS(filepath.Join(home, "Machine"), os.DirFS(filepath.Join(home, "User"))),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	env := []string{"EXTENSIONS_GALLERY={}", "HTTP_PROXY=" + proxy, "HTTPS_PROXY=" + proxy, "NO_PROXY=127.0.0.1", "NODE_EXTRA_CA_CERTS=" + c.caFile}
	bin := filepath.Join(os.Getenv("VSCODE"), "bin")
	startProgram(t, "code-server", home, "/usr/bin/env", slices.Concat(env, []string{
		filepath.Join(bin, "node"), filepath.Join(bin, "code-server"), "--auth", "none", "--bind-addr", addr,
		"--disable-telemetry", "--disable-proxy", "--disable-update-check", "--disable-workspace-trust", "--user-data-dir", home,
	})...)
	awaitListener(t, addr)
	return "http://" + addr
}
