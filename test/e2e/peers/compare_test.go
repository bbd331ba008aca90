package peers

import (
	"cmp"
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// TestDirectAndGatewayAgree has the TypeScript SDK use generated servers and OAuth providers, directly
// and through a node. A call that works directly must work through the node, at least after a command
// that an error names. A denied call must stay denied.
//
// COMPARE_SEEDS sets the number of scenarios, and COMPARE_SEED the first seed.
func TestDirectAndGatewayAgree(t *testing.T) {
	t.Parallel()
	script := nodejs.PeerFile(t, "compare", "main.mjs")
	first, count := cmp.Or(os.Getenv("COMPARE_SEED"), "0"), cmp.Or(os.Getenv("COMPARE_SEEDS"), "29") // one for each variation
	c := clustertest.New(t, "e2e", 1)
	publicURL := "http://" + c.Nodes[0].MCP
	c.Settings = []string{"auth.public_url=" + publicURL}
	c.StartAll()
	env := []string{"MCPRAFT=" + procs.Binary, "MCPRAFT_ADDR=" + c.Nodes[0].Admin, "MCPRAFT_TOKEN=" + c.Token}
	output, code := nodejs.Run(t, t.TempDir(), env, script, first, count, publicURL)

	seeds, outcomes := 0, make(map[string]int)
	for line := range strings.Lines(output) {
		var r struct {
			Seed, Compared            int
			Scenario, Excuse, Failure string
			Repairs                   []string
		}
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("unexpected output:\n%s", clustertest.LastLines(output, 40))
		}
		seeds++
		switch {
		case r.Failure != "":
			t.Errorf("seed %d: %s\ncommands: %q\n%s\nto reproduce, run: COMPARE_SEED=%[1]d COMPARE_SEEDS=1 go test ./test/e2e/peers -run %[5]s",
				r.Seed, r.Scenario, r.Repairs, r.Failure, t.Name())
		case r.Excuse != "":
			outcomes["excused: "+r.Excuse]++
		case r.Compared == 0:
			outcomes["fails directly"]++
		case len(r.Repairs) > 0:
			outcomes["agrees after a command"]++
		default:
			outcomes["agrees"]++
		}
	}
	if t.Log(outcomes); code != 0 || strconv.Itoa(seeds) != count || seeds > 20 && outcomes["fails directly"] > seeds/3 {
		t.Errorf("%d of %s scenarios ran, of which %d fail directly; exit code %d", seeds, count, outcomes["fails directly"], code)
	}
}
