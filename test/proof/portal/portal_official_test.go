package portal

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestThePortalWithChromiumAndTheOfficialProvider(t *testing.T) {
	c, p := logintest.WithOIDCProvider(t, "access.mode=enforce", "mcp.approval_hold=100ms"), fakes.StartProvider(t, time.Hour)
	_, address := p.Protect(t, oauthtest.Streamable(false))
	c.AddWithLogin("crm", address)
	for _, l := range []struct{ title, description, contact string }{
		{"CRM", "Customers, contacts and deals.", "Sales Ops <sales-ops@example.org>"},
		{"Billing", "Invoices, payments and refunds.", "Finance <finance@example.org>"},
		{"Wiki", "Handbooks and team pages.", "IT <it@example.org>"},
		{"Payroll", "Pay statements and time off.", "HR <hr@example.org>"},
		{"Tracker", "Issues, sprints and releases.", "Engineering <engineering@example.org>"},
	} {
		name := strings.ToLower(l.title)
		if name != "crm" {
			c.AddOpen(name)
		}
		c.Must("listings", "put", name, "--server", name, "--title", l.title, "--description", l.description, "--contact", l.contact)
	}
	c.MustAll(
		"guardrails put large-refunds --on server/crm --action approve",
		"auth roles put approver --permissions approvals.* --on crm__*",
		"auth grant approver group:corp#staff",
	)
	fixture.AwaitListed(c.Cluster, 5)
	c.RunBrowserScript("portal.mjs", p.URL, procs.Binary, "--addr", c.Nodes[0].Admin, "--token", c.Token)
}

func TestThePortalAndTheRegistryServeVSCodeClients(t *testing.T) {
	if os.Getenv("VSCODE") == "" {
		t.Skip("needs the programs that make portal-proof installs")
	}
	c := logintest.NewSignInCluster(t)
	c.Settings = []string{"auth.public_url=" + c.URL}
	c.StartNodes()
	c.AddOpen("wiki")
	c.AddOpen("unlisted")
	var documents strings.Builder
	for i := 1; i <= 120; i++ {
		fmt.Fprintf(&documents, "---\nkind: listing\nname: s%03d\nspec: {server: wiki, title: Server %03[1]d, description: Handbooks, public: true}\n", i)
	}
	c.WriteFile("listings.yaml", documents.String())
	c.Must("apply", "-f", filepath.Join(c.Dir, "listings.yaml"), "--owner", "test")
	fixture.AwaitListed(c.Cluster, 2)
	c.RunBrowserScript("vscode.mjs", startVSCode(c), c.User("ann").Token)
}

// startVSCode starts code-server with the gateway as its only registry, and returns its URL. Its online
// services are off, and its proxy rejects every request for another host.
func startVSCode(c *logintest.SignInCluster) string {
	t, home, addr := c.T, c.T.TempDir(), clustertest.FreeAddrs(c.T, 1)[0]
	_, proxy := fakes.ServeAt(t, func(string) http.Handler { return http.NotFoundHandler() })
	settings, _ := json.Marshal(map[string]any{
		"chat.mcp.gallery.serviceUrl":                  c.URL,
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
		os.CopyFS(filepath.Join(home, "extensions", "registry"), os.DirFS(clustertest.RepoFile("test/clients/vscode-registry"))),
		os.Mkdir(filepath.Join(home, "User"), 0o700),
		os.WriteFile(filepath.Join(home, "User", "settings.json"), settings, 0o600),
		os.CopyFS(filepath.Join(home, "Machine"), os.DirFS(filepath.Join(home, "User"))),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	env := []string{"EXTENSIONS_GALLERY={}", "HTTP_PROXY=" + proxy, "HTTPS_PROXY=" + proxy, "NO_PROXY=127.0.0.1", "NODE_EXTRA_CA_CERTS=" + c.CAFile}
	bin := filepath.Join(os.Getenv("VSCODE"), "bin")
	procs.StartProgram(t, "code-server", home, "/usr/bin/env", slices.Concat(env, []string{
		filepath.Join(bin, "node"), filepath.Join(bin, "code-server"), "--auth", "none", "--bind-addr", addr,
		"--disable-telemetry", "--disable-proxy", "--disable-update-check", "--disable-workspace-trust", "--user-data-dir", home,
	})...)
	procs.AwaitListener(t, addr)
	return "http://" + addr
}
