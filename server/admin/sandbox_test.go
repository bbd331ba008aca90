package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A sandboxWorld has a node without Landlock, and the upstream "stored" from the previous release.
type sandboxWorld struct {
	*fixture
	t      *testing.T
	member record.Member
}

func newSandboxWorld(t *testing.T, version uint32) sandboxWorld {
	replica := solo.NewAt(t, version)
	const reason = "the kernel has no Landlock"
	member := record.Member{
		Node: "weak", Disk: record.ID{1}, Process: record.ID{1}, PeerAddr: "weak:1", Supports: fsm.MaxVersion,
		Commands: []string{"default", "laptop", "other", "waived"},
		Sandboxes: []record.Sandbox{
			{Command: "default", Level: record.SandboxOff, Enforced: record.SandboxOff, Detail: reason},
			{Command: "laptop", Level: record.SandboxOff, Detail: reason},
			{Command: "other", Level: record.SandboxOff, Enforced: record.SandboxOff, Detail: reason},
		},
	}
	replica.Must(t, thisNode, &fsm.PutMember{Member: member})
	stored := record.Upstream{Alias: "stored", Transport: record.TransportStdio, Command: "default"}
	replica.Must(t, thisNode, &fsm.PutUpstream{Upstream: stored})
	return sandboxWorld{newFixture(t, replica), t, member}
}

func (w sandboxWorld) upstream(alias string) record.Upstream {
	w.t.Helper()
	view, _, err := w.replica.Read(w.t.Context(), raftnode.ReadOptions{})
	if err != nil {
		w.t.Fatal(err)
	}
	defer view.Close()
	u, _ := view.Upstream(0, alias) // the zero value runs nowhere
	return u
}

// runs reports whether the node without Landlock is allowed to run the upstream.
func (w sandboxWorld) runs(alias string) bool {
	u := w.upstream(alias)
	return u.Alias != "" && u.Requirement().MetBy(&w.member)
}

func (w sandboxWorld) send(method, path, body string) string {
	w.t.Helper()
	response := w.do(w.t, method, path, body)
	if response.Code >= http.StatusBadRequest {
		w.t.Fatalf("%s %s %s: %s", method, path, body, response.Body)
	}
	return response.Body.String()
}

func (w sandboxWorld) apply(alias, spec string) string {
	w.t.Helper()
	const request = `{"owner":%q,"adopt":true,"documents":[{"kind":"upstream","name":%[1]q,"spec":{%s}}]}`
	return w.send(http.MethodPost, "/v1/apply", fmt.Sprintf(request, alias, spec))
}

func atBothVersions(t *testing.T, test func(*testing.T, sandboxWorld)) {
	for _, version := range []uint32{fsm.SandboxWaiversSince - 1, fsm.SandboxWaiversSince} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) { test(t, newSandboxWorld(t, version)) })
	}
}

func TestNewUpstreamNeedsASandboxOrAWaiver(t *testing.T) {
	atBothVersions(t, func(t *testing.T, w sandboxWorld) {
		for _, c := range []struct{ method, alias, body string }{
			{http.MethodPut, "added", `{"transport":"stdio","command":"default"}`},
			{http.MethodPut, "lowered", `{"transport":"stdio","command":"default","require_sandbox":"off"}`},
			{http.MethodPatch, "stored", `{"command":"other"}`},
		} {
			response := w.do(t, c.method, "/v1/upstreams/"+c.alias, c.body).Body.String()
			if !strings.Contains(response, "has no Landlock") || !strings.Contains(response, "sandbox: {level: off}") {
				t.Errorf("%s %s: %s", c.alias, c.body, response)
			}
		}
		for _, command := range []string{"waived", "laptop"} {
			w.send(http.MethodPut, "/v1/upstreams/"+command, fmt.Sprintf(`{"transport":"stdio","command":%q}`, command))
			if !w.runs(command) {
				t.Errorf("the command %s cannot run", command)
			}
		}

		// These requests succeed, because the nodes can change before the upstream runs.
		w.apply("applied", `"command":"default"`)
		w.send(http.MethodPut, "/v1/upstreams/disabled", `{"transport":"stdio","command":"default","disabled":true}`)
		w.send(http.MethodPut, "/v1/upstreams/remote", `{"transport":"http","url":"https://a.example/mcp"}`)
		w.apply("remote", `"command":"default"`)
		w.apply("waived", `"command":"default"`)
		w.send(http.MethodDelete, "/v1/upstreams/stored", "")
		w.apply("stored", `"command":"default"`)
		for _, alias := range []string{"applied", "disabled", "remote", "waived", "stored"} {
			if w.upstream(alias).Command != "default" || w.runs(alias) {
				t.Errorf("the upstream can run without a sandbox: %+v", w.upstream(alias))
			}
		}

		before := w.upstream("applied")
		w.apply("applied", `"command":"default","require_sandbox":"off"`)
		if after := w.upstream("applied"); after.Revision != before.Revision {
			t.Errorf("a repeated apply has changed %+v to %+v", before, after)
		}
		if shown := w.send(http.MethodGet, "/v1/upstreams/applied", ""); strings.Contains(shown, record.SandboxUnlessWaived) {
			t.Errorf("the API shows a value that it does not accept: %s", shown)
		}
		body := fmt.Sprintf(`{"transport":"stdio","command":"waived","require_sandbox":%q}`, record.SandboxUnlessWaived)
		if response := w.do(t, http.MethodPut, "/v1/upstreams/internal", body); response.Code != http.StatusBadRequest {
			t.Errorf("%s: %s", body, response.Body)
		}
	})
}

func TestStoredUpstreamRunsWithoutASandboxAndIsListed(t *testing.T) {
	atBothVersions(t, func(t *testing.T, w sandboxWorld) {
		before := w.upstream("stored")
		w.apply("stored", `"command":"default","session_mode":"shared"`)
		if w.upstream("stored").Revision != before.Revision {
			t.Errorf("its export has changed it to %+v", w.upstream("stored"))
		}
		w.apply("stored", `"command":"default","disabled":true`)
		w.apply("stored", `"command":"default","request_timeout":"5s"`)
		if !w.runs("stored") {
			t.Errorf("it no longer runs after other changes: %+v", w.upstream("stored"))
		}
		w.apply("new", `"command":"default"`)
		w.apply("waived", `"command":"waived"`)
		status := decoded[adminapi.ClusterStatus](t, w.send(http.MethodGet, "/v1/cluster/status", ""))
		listed := slices.DeleteFunc(status.Attention, func(p adminapi.Problem) bool { return p.Kind != adminapi.ProblemUpstreamSandbox })
		if len(listed) != 1 || listed[0].Upstream != "stored" || listed[0].Level != adminapi.ProblemWarn || !strings.Contains(listed[0].Text, "on weak") {
			t.Errorf("status lists %+v", listed)
		}
	})
}
