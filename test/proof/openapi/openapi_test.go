package openapi

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// openAPIFile returns the path of a file in test/openapi. It skips the test outside make openapi-proof.
func openAPIFile(t *testing.T, name string) string {
	t.Helper()
	if os.Getenv("OPENAPI_PROOF") == "" {
		t.Skip("run make openapi-proof")
	}
	return clustertest.RepoFile("test", "openapi", name)
}

// awaitSlowStart is like AwaitListener, for a program that can need minutes on a busy machine.
func awaitSlowStart(t *testing.T, addr string) {
	t.Helper()
	deadline := time.Now().Add(5 * time.Minute)
	for now := range time.Tick(200 * time.Millisecond) {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
			return
		}
		if now.After(deadline) {
			t.Fatal(err)
		}
	}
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
	out, _ := nodejs.Run(t, t.TempDir(), nil, openAPIFile(t, "call.mjs"), endpoint, token, string(encoded))
	if err := json.Unmarshal([]byte(out), &results); err != nil || len(results) != len(calls) {
		t.Fatalf("%v: %s", err, out)
	}
	return results
}

func TestOpenAPIOfGitHubFitsOneUpstream(t *testing.T) {
	description := openAPIFile(t, "node_modules/@octokit/openapi/generated/api.github.com.json")
	c := clustertest.Start(t, 1)
	command := fmt.Sprintf("upstreams add github %s --openapi %s --all --print", fakes.ServeTools(t), description)
	printed := c.Says(0, command)
	if c.Says(0, command) != printed {
		t.Error("--print is not deterministic")
	}
	count := strings.Count(printed, "\n    - name: ")
	c.WriteFile("github.yaml", printed)
	c.Says(0, "apply -f github.yaml")
	digest := awaitOperations(c, "github", count)
	fixture.CheckUnchangedBy(c, "github.yaml")
	c.WriteFile("export.yaml", c.Must("export"))
	fixture.CheckUnchangedBy(c, "export.yaml")

	declared := fixture.StartStateCluster(t, 3)
	leader := declared.Leader()
	for _, n := range declared.Nodes {
		clustertest.ReplaceFile(t, filepath.Join(n.Dir, "state.d", "github.yaml"), printed)
	}
	declared.Restart(leader)
	declared.Ready(leader)
	if awaitOperations(declared.Cluster, "github", count) != digest {
		t.Error("the state directory stored other operations than apply")
	}
	declared.SameDigest(0, 1, 2)
}

// awaitOperations waits until the catalog lists count tools of an upstream, and returns the digest of
// its operations. The upstream must never have only some of them.
func awaitOperations(c *clustertest.Cluster, alias string, count int) (digest string) {
	client := c.Client()
	clustertest.Eventually(c.T, fmt.Sprint("the catalog lists ", count, " tools"), func() bool {
		u, _, err := client.Upstream(c.T.Context(), &adminapi.UpstreamRequest{Alias: alias})
		if err == nil && len(u.Operations) != count {
			c.T.Fatalf("the upstream has %d of %d operations", len(u.Operations), count)
		}
		digest = u.OperationsDigest
		return err == nil && u.Catalogue != nil && int(u.Catalogue.Tools) == count
	})
	return digest
}
