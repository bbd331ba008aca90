package registry

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/officialregistry"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/registrytest"
)

// npmFlags gives a package this machine's access to npm, which the environment of a test lacks.
func npmFlags(t *testing.T) string {
	registry, err := exec.Command("npm", "config", "get", "registry").Output()
	if err != nil {
		t.Fatal(err)
	}
	flags := " --env npm_config_registry=" + string(registry)
	if ca := os.Getenv("NODE_EXTRA_CA_CERTS"); ca != "" {
		flags += " --env NODE_EXTRA_CA_CERTS=" + ca + " --read " + ca
	}
	return flags
}

func TestRegistryProofInstallsAndUpgradesAPackage(t *testing.T) {
	const name, pkg = officialregistry.Namespace + "/everything", "@modelcontextprotocol/server-everything"
	registry := officialregistry.Start(t)
	publish := func(version, packageVersion string) {
		registry.Write(http.MethodPost, "/v0.1/publish", fmt.Sprintf(`{"$schema": %q, "name": %q, "version": %q, "description": "Reference server",
			"packages": [{"registryType": "npm", "identifier": %q, "version": %q, "transport": {"type": "stdio"},
			"environmentVariables": [{"name": "SAMPLE_TOKEN", "isRequired": true}]}]}`, model.CurrentSchemaURL, name, version, pkg, packageVersion))
	}
	setStatus := func(version, status string) {
		registry.Write(http.MethodPatch, "/v0.1/servers/"+url.PathEscape(name)+"/versions/"+version+"/status", fmt.Sprintf(`{"status": %q, "statusMessage": "has a bug"}`, status))
	}
	l := procs.LaptopWithSource(t, registry.URL)
	awaitAlarm := func(want bool) {
		clustertest.Eventually(t, "the alarm follows the check", func() bool {
			status, _, _ := clustertest.RunCLI(t, l.Home, "status")
			return strings.Contains(status, "upstream_origin") == want
		})
	}

	publish("1.0.0", "2026.1.26")
	l.Run(0, "search reference everything", "official "+name+" 1.0.0 npm Reference server")
	l.Run(0, "search ev", name)
	l.Run(0, "upstreams add all --yes --wait 5m --input SAMPLE_TOKEN=planted --from "+name+npmFlags(t), "npx -y "+pkg+"@2026.1.26", "sandbox strict")
	l.Run(0, "tools call all__get-sum a=20 b=22", "42")
	l.Run(0, "upstreams show all", "pin: changes", "strict")
	l.Run(0, "upstreams outdated --all", "current")

	publish("1.1.0+b.1", "2026.7.4")
	l.Run(0, "upstreams outdated", "1.0.0 1.1.0+b.1 outdated")
	setStatus("1.0.0", "deprecated")
	l.Run(0, "upstreams outdated", "deprecated", "has a bug")
	awaitAlarm(true)
	l.Run(0, "tools call all__get-sum a=20 b=22", "42")

	l.Run(0, "upstreams upgrade all --yes --wait 5m", "+ command npx -y "+pkg+"@2026.7.4")
	awaitAlarm(false)
	l.Run(0, "tools approve all --all --yes")
	l.Run(0, "tools call all__get-env", "planted")

	setStatus("1.1.0+b.1", "deleted")
	l.Run(0, "upstreams outdated", "deleted", "has a bug")
	awaitAlarm(true)
	l.Run(3, "upstreams add again --yes --from "+name+"@1.1.0+b.1", "was deleted")
	l.Run(5, "upstreams upgrade all --yes", "is older")
}

// The test uses --print, so that no server of an entry is contacted or started.
func TestRegistryProofPlansRealEntries(t *testing.T) {
	if os.Getenv("REGISTRY_CATALOG") == "" {
		t.Skip("make registry-proof runs this test")
	}
	var catalog struct {
		Data struct{ Servers []json.RawMessage }
	}
	text, err := os.ReadFile(os.Getenv("REGISTRY_CATALOG"))
	if err != nil || json.Unmarshal(text, &catalog) != nil || len(catalog.Data.Servers) != 110 {
		t.Fatalf("the catalog has %d entries: %v", len(catalog.Data.Servers), err)
	}
	registry := new(registrytest.Registry)
	source := httptest.NewServer(registry)
	t.Cleanup(source.Close)
	l, outcomes := procs.LaptopWithSource(t, source.URL), make(map[string]int)
	for i, document := range catalog.Data.Servers {
		registry.Publish(t, "active", string(document))
		stdout, stderr, code := clustertest.RunCLI(t, l.Home, printCommand(t, fmt.Sprint("s", i), document)...)
		switch {
		case code == 0:
			outcomes["planned"]++
			l.Write(fmt.Sprintf("state/%d.yaml", i), stdout)
		case strings.Contains(stderr, "instead of stdio"):
			outcomes["serves HTTP"]++
		case strings.Contains(stderr, `its tag "latest"`):
			outcomes["not pinned"]++
		default:
			t.Errorf("entry %d: %s", i, stderr)
		}
	}
	if got, want := fmt.Sprint(outcomes), "map[not pinned:3 planned:92 serves HTTP:15]"; got != want {
		t.Errorf("outcomes = %s, want %s", got, want)
	}
	l.Run(0, "apply -f state --owner proof --dry-run")
	if found := l.Run(0, "search -o json"); strings.Count(found, `"source":`) != 110 {
		t.Errorf("the search misses entries: %s", found)
	}
}

// printCommand returns the command that prints an entry, with the inputs that a user would enter.
func printCommand(t *testing.T, alias string, document []byte) []string {
	e, err := serverentry.Parse(document)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"upstreams", "add", alias, "--print", "--from", e.Name}
	plan, err := e.Plan(serverentry.Options{Variant: 1, DeferSecrets: true})
	if err != nil {
		return args
	}
	for _, input := range plan.Missing() {
		args = append(args, "--input", input.Name+"=1")
	}
	if plan.IsContainer() {
		args = append(args, "--sandbox", "off")
	}
	return args
}
