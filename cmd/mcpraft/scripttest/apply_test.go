package scripttest

import (
	"os"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/kit/samplekind"
)

// An applyNode runs command lines against a node, in a temporary working directory.
type applyNode struct {
	t    *testing.T
	addr string
}

func startApplyNode(t *testing.T) applyNode {
	file, addr := clitest.WriteNode(t, false)
	stop := startServer(t, file, sets("upstreams.allow_private=true")...)
	t.Cleanup(func() { stop() })
	t.Chdir(t.TempDir())
	return applyNode{t, addr}
}

func (n applyNode) write(name, text string) { must(n.t, os.WriteFile(name, []byte(text), 0o600)) }

// run checks the exit code of a command line, and that its output has the given texts.
func (n applyNode) run(code int, line string, texts ...string) (stdout, stderr string) {
	n.t.Helper()
	a, out, errs := clitest.NewApp()
	got := rootcmd.Execute(n.t.Context(), a, append([]string{"--addr", n.addr, "--token", clitest.Token}, strings.Fields(line)...))
	stdout, stderr = out.String(), errs.String()
	if got != code {
		n.t.Fatalf("%s: exit %d, want %d\n%s%s", line, got, code, stdout, stderr)
	}
	for _, text := range texts {
		if !strings.Contains(stdout+stderr, text) {
			n.t.Errorf("%s: no %q in\n%s%s", line, text, stdout, stderr)
		}
	}
	return stdout, stderr
}

func TestDiffExitsLikeTheApply(t *testing.T) {
	n := startApplyNode(t)
	n.write("l.yaml", "{kind: limit, name: l, spec: {limit: 1, window: 1m}}")
	n.run(1, "diff -f l.yaml --owner team", "+ create limit l", "+   limit: 1")
	n.run(0, "apply -f l.yaml --owner team", "created limit l")
	n.run(0, "diff -f l.yaml --owner team", "no changes: 1 unchanged")
	for _, command := range []string{"diff", "apply --dry-run", "apply"} {
		n.run(5, command+" -f l.yaml", "it belongs to owner team", "--owner")
	}
	n.run(2, "apply l.yaml", "use -f")
	n.run(5, "limits rm l", "--force")
	n.run(0, "limits rm l --force")
	n.run(0, "owners", "forced by")
}

func TestAnApplyRetainsARotatedHeaderAndRevertsAForcedField(t *testing.T) {
	n := startApplyNode(t)
	n.run(0, "upstreams add crm http://"+startSampleServer(t)+"/mcp --header X-Key:one")
	export, _ := n.run(0, "export")
	n.write("all.yaml", export)
	n.run(0, "apply -f all.yaml --adopt")
	n.run(0, "upstreams set crm --header X-Key:two --force")
	n.run(0, "apply -f all.yaml", "no changes")
	n.run(0, "upstreams set crm --header X-Key:three --request-timeout 5s --force")
	n.run(0, "apply -f all.yaml", "updated upstream crm (reverts a forced change)", "1 updated")
}

func TestSettingAnUpstreamToItsValuesWritesNothing(t *testing.T) {
	n := startApplyNode(t)
	n.run(0, "upstreams add crm http://"+startSampleServer(t)+"/mcp --request-timeout 5s")
	revision := func() uint64 {
		var u adminapi.Upstream
		runJSON(t, &u, "--addr", n.addr, "--token", clitest.Token, "upstreams", "show", "crm")
		return u.Revision
	}
	before := revision()
	if n.run(0, "upstreams set crm --request-timeout 5s"); revision() != before {
		t.Error("the upstream was written")
	}
}

func TestAnOfflineTokenStaysOutOfItsDocument(t *testing.T) {
	n := startApplyNode(t)
	n.run(2, "token create app --offline --expires 500d", "366 days")
	n.run(2, "token create app --offline --sessions none", "none")
	document, note := n.run(0, "token create app --offline --role viewer")
	token := strings.Fields(note)[len(strings.Fields(note))-1]
	if strings.Contains(document, token) {
		t.Fatalf("standard output has the token:\n%s", document)
	}
	n.write("app.yaml", document)
	n.run(0, "apply -f app.yaml")
	n.run(0, "token ls --token "+token, "app")
}

func TestADeclaredKindHasCommands(t *testing.T) {
	samplekind.Register(t)
	n := startApplyNode(t)
	n.write("n.yaml", "{kind: notice, name: sunday, spec: {text: Maintenance}}")
	n.run(0, "notices put -f n.yaml", "saved notice sunday")
	n.run(0, "notices put -f n.yaml")
	n.run(0, "notices ls", "sunday")
	n.run(0, "notices show sunday", "text: Maintenance")
	n.run(0, "export --kind notice", "name: sunday")
	n.run(0, "audit ls --action notices.put", "sunday")
	n.run(0, "apply -f n.yaml --adopt", "adopted notice sunday")
	n.run(5, "notices rm sunday", "--force")
	n.run(0, "notices rm sunday --force")
	n.run(3, "notices show sunday")
}
