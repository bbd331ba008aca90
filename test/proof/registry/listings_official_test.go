package registry

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"
	apiv0 "github.com/modelcontextprotocol/registry/pkg/api/v0"
	"github.com/modelcontextprotocol/registry/pkg/model"
	"go.yaml.in/yaml/v4"

	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/officialregistry"
)

// A registryReader reads a Registry API, and validates each response against the official schemas.
type registryReader struct {
	t                   *testing.T
	list, entry, server *jsonschema.Resolved
}

func newRegistryReader(t *testing.T) *registryReader {
	r := &registryReader{t: t}
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/modelcontextprotocol/registry").Output()
	r.check(err)
	read := func(path string) []byte {
		text, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), path))
		r.check(err)
		return text
	}
	var api struct {
		Components struct{ Schemas map[string]any }
	}
	r.check(yaml.Unmarshal(read("docs/reference/api/openapi.yaml"), &api))
	schemas, err := json.Marshal(api.Components.Schemas)
	r.check(err)
	definitions := strings.ReplaceAll(string(schemas), "#/components/schemas/", "#/$defs/")
	r.list = r.resolve(`{"$ref":"#/$defs/ServerList","$defs":` + definitions + "}")
	r.entry = r.resolve(`{"$ref":"#/$defs/ServerResponse","$defs":` + definitions + "}")
	r.server = r.resolve(string(read("internal/validators/schemas/" + model.CurrentSchemaVersion + ".json")))
	return r
}

func (r *registryReader) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *registryReader) resolve(text string) *jsonschema.Resolved {
	var schema jsonschema.Schema
	r.check(json.Unmarshal([]byte(text), &schema))
	resolved, err := schema.Resolve(nil)
	r.check(err)
	if resolved.Validate(map[string]any{}) == nil {
		r.t.Fatal("the schema accepts an empty object")
	}
	return resolved
}

// get returns a response as a list. The list is empty unless the status is 200.
func (r *registryReader) get(address string) (status int, list apiv0.ServerListResponse) {
	res, err := (&http.Client{Transport: goclient.Direct}).Get(address)
	r.check(err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if r.check(err); res.StatusCode != http.StatusOK {
		return res.StatusCode, list
	}
	var body map[string]any
	r.check(json.Unmarshal(text, &body))
	entries, _ := body["servers"].([]any)
	if strings.Contains(address, "/versions/") {
		r.check(r.entry.Validate(body))
		entries, text = []any{body}, fmt.Appendf(nil, `{"servers":[%s]}`, text)
	} else {
		r.check(r.list.Validate(body))
	}
	for _, e := range entries {
		r.check(r.server.Validate(e.(map[string]any)["server"]))
	}
	r.check(json.Unmarshal(text, &list))
	return res.StatusCode, list
}

// describe returns all pages of a response, without their times and cursors.
func (r *registryReader) describe(address string) string {
	var text strings.Builder
	for next := address; ; {
		status, list := r.get(next)
		if next == address || len(list.Servers) > 0 { // the official server can end with an empty page
			fmt.Fprintf(&text, "status %d, count %d\n", status, list.Metadata.Count)
		}
		for _, e := range list.Servers {
			server, _ := json.Marshal(e.Server)
			fmt.Fprintf(&text, "%s %s %t\n", server, e.Meta.Official.Status, e.Meta.Official.IsLatest)
		}
		if list.Metadata.NextCursor == "" {
			return text.String()
		}
		next = address + "&cursor=" + url.QueryEscape(list.Metadata.NextCursor)
	}
}

// TestRegistryProofOfConformance publishes the gateway's entries to the official server, and sends the
// same queries to both. Each request to the gateway reaches the next node.
func TestRegistryProofOfConformance(t *testing.T) {
	const namespace = officialregistry.Namespace
	official, r := officialregistry.Start(t), newRegistryReader(t)
	c := logintest.NewLoginCluster(t, "auth.public_url=https://mcp.example.org", "mcp.registry_namespace="+namespace).StartNodes()
	statuses := []string{"active", "deprecated", "deleted"}
	var documents strings.Builder
	documents.WriteString("kind: listing\nname: notes\nspec:\n  public: true\n  document: {name: " + namespace + "/notes, version: 2.0.0, description: Local files,\n" +
		"    packages: [{registryType: npm, identifier: example-notes, version: 2.0.0, transport: {type: stdio}}]}\n")
	for i := range 48 {
		fmt.Fprintf(&documents, "---\nkind: listing\nname: team%02d\nspec: {server: s%[1]d, description: Tools & <more>, public: true, status: %s}\n", i, statuses[i%3])
	}
	c.WriteFile("listings.yaml", documents.String())
	c.Must("apply", "-f", filepath.Join(c.Dir, "listings.yaml"), "--owner", "test", "--force")
	c.SameDigest(0, 1, 2)

	_, all := r.get(c.URL + "/v0.1/servers?limit=100&include_deleted=true")
	if len(all.Servers) != 49 {
		t.Fatalf("the gateway has %d entries", len(all.Servers))
	}
	for _, e := range all.Servers {
		server, _ := json.Marshal(e.Server)
		official.Write(http.MethodPost, "/v0.1/publish", string(server))
		if status := e.Meta.Official.Status; status != model.StatusActive {
			official.Write(http.MethodPatch, "/v0.1/servers/"+url.PathEscape(e.Server.Name)+"/status", fmt.Sprintf(`{"status":%q}`, status))
		}
	}
	named, version := "/"+namespace+"%2F", all.Servers[1].Server.Version
	for _, query := range []string{
		"?", "?limit=7", "?limit=1&search=TEAM1", "?search=nothing", "?search=anonymous%2Fno", "?include_deleted=true",
		"?version=latest", "?version=2.0.0", "?version=" + url.QueryEscape(version),
		"?updated_since=2020-01-01T00:00:00Z", "?updated_since=2200-01-01T00:00:00Z", "?updated_since=today",
		"?updated_since=2020-01-01T00:00:00Z&include_deleted=false",
		named + "notes/versions", named + "notes/versions/latest", named + "notes/versions/1.0.0",
		named + "team00/versions/" + version, named + "team00/versions/" + url.QueryEscape(version), named + "team01/versions/latest",
		named + "team02/versions", named + "team02/versions/latest", named + "team02/versions?include_deleted=true",
		named + "team02/versions/latest?include_deleted=true", named + "unknown/versions", named + "unknown/versions/latest",
	} {
		if got, want := r.describe(c.URL+"/v0.1/servers"+query), r.describe(official.URL+"/v0.1/servers"+query); got != want {
			t.Errorf("%s:\nthe gateway: %.1500s\nthe official server: %.1500s", query, got, want)
		}
	}
}
