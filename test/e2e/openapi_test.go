package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// openAPIFile returns the path of a file in test/openapi. It skips the test outside make openapi-proof.
func openAPIFile(t *testing.T, name string) string {
	t.Helper()
	if os.Getenv("OPENAPI_PROOF") == "" {
		t.Skip("run make openapi-proof")
	}
	path, err := filepath.Abs(filepath.Join("..", "openapi", name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

type sdkCall struct {
	Name      string          `json:"name"`
	Arguments json.RawMessage `json:"arguments"`
}

type sdkResult struct {
	IsError bool
	Text    string
}

// callWithSDK calls tools in order with the TypeScript SDK.
func callWithSDK(t *testing.T, endpoint, token string, calls ...sdkCall) (results []sdkResult) {
	t.Helper()
	encoded, err := json.Marshal(calls)
	if err != nil {
		t.Fatal(err)
	}
	out, _ := node(t, t.TempDir(), nil, openAPIFile(t, "call.mjs"), endpoint, token, string(encoded))
	if err := json.Unmarshal([]byte(out), &results); err != nil || len(results) != len(calls) {
		t.Fatalf("%v: %s", err, out)
	}
	return results
}

func TestARESTAPIInABrowser(t *testing.T) {
	inBrowser(t, "openapi.mjs")
}

func TestOpenAPIOfGitHubFitsOneUpstream(t *testing.T) {
	description := openAPIFile(t, "node_modules/@octokit/openapi/generated/api.github.com.json")
	c := startStateCluster(t, 3)
	command := fmt.Sprintf("upstreams add github %s --openapi %s --all --print", serveTools(t), description)
	printed := c.says(0, command)
	if c.says(0, command) != printed {
		t.Error("--print is not deterministic")
	}
	count, client := strings.Count(printed, "\n    - name: "), c.Client()
	awaitTools := func() {
		eventually(t, fmt.Sprint("the catalog lists ", count, " tools"), func() bool {
			u, _, err := client.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "github"})
			if err == nil && len(u.Operations) != count {
				t.Fatalf("the upstream has %d of %d operations", len(u.Operations), count)
			}
			return err == nil && u.Catalogue != nil && int(u.Catalogue.Tools) == count
		})
	}
	c.write("github.yaml", printed)
	c.says(0, "apply -f github.yaml")
	awaitTools()
	c.checkUnchangedBy("github.yaml")
	export := c.says(0, "export")
	c.write("export.yaml", export)
	c.checkUnchangedBy("export.yaml")

	c.says(0, "upstreams rm github --force")
	leader := c.Leader()
	for _, n := range c.nodes {
		replaceFile(t, filepath.Join(n.dir, "state.d", "github.yaml"), printed)
	}
	c.Restart(leader)
	c.Ready(leader)
	awaitTools()
	c.checkExport("from the state directory", export)
	c.SameDigest(0, 1, 2)
}
