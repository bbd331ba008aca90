package scripttest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// nameParts are separators, characters that YAML interprets, and characters that look like errors.
var nameParts = []string{
	"Sales", "Köln", "営業", "null", "2", " ", "  ", " / ", ": ", " #", "!", "'", `"`, `\`, "*", "&", "- ", "{", "]", "%", "@", "|",
	"\u00a0", "\u200b", "\u200d", "\u202e", "\u2028", "\u3000", "\ufeff", "\U0001f469\u200d\U0001f4bb",
}

func randomSubject(random *rand.Rand) string {
	var subject strings.Builder
	subject.WriteString([]string{"group", "user", "client"}[random.IntN(3)] + ":corp#")
	for range 1 + random.IntN(4) {
		subject.WriteString(nameParts[random.IntN(len(nameParts))])
	}
	return subject.String()
}

func startNodeWithIssuer(t *testing.T) applyNode {
	file, addr := clitest.WriteNode(t, false)
	t.Chdir(t.TempDir())
	secret := file + ".secret"
	must(t, os.WriteFile(secret, []byte(strings.Repeat("s", 40)), 0o600))
	stop := startServer(t, file, sets(
		"upstreams.allow_private=true",
		"auth.issuers.corp.issuer=https://id.example",
		"auth.issuers.corp.audience=gateway",
		"auth.issuers.corp.secret_file="+secret)...)
	t.Cleanup(func() { stop() })
	return applyNode{t, addr}
}

// accepts reports whether a command succeeds. Its arguments can contain spaces.
func (n applyNode) accepts(args ...string) bool {
	a, _, _ := clitest.NewApp()
	return rootcmd.Execute(n.t.Context(), a, append([]string{"--addr", n.addr, "--token", clitest.Token}, args...)) == 0
}

func TestTheExportAppliesWhateverTheCommandsStore(t *testing.T) {
	n := startNodeWithIssuer(t)
	n.run(0, "upstreams add crm http://"+startSampleServer(t)+"/mcp")
	commands := []string{
		"auth grant user SUBJECT --force",
		"auth block SUBJECT --force",
		"limits put NAME --limit 1 --window 1m --for SUBJECT",
		"guardrails put NAME --on server/crm --action approve --who SUBJECT",
		"listings put NAME --server crm --description CRM --visible-to SUBJECT",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, command := range commands {
		stored := 0
		for i := range 12 {
			values := strings.NewReplacer("NAME", fmt.Sprint("rule-", i), "SUBJECT", randomSubject(random))
			args := strings.Fields(command)
			for j := range args {
				args[j] = values.Replace(args[j])
			}
			if n.accepts(args...) {
				stored++
			}
		}
		if stored < 3 {
			t.Errorf("%s: only %d subjects were stored", command, stored)
		}
	}
	for _, export := range []string{"export", "export -o json"} {
		text, _ := n.run(0, export)
		n.write("all.yaml", text)
		n.run(0, "diff -f all.yaml", "no changes")
		n.run(0, "apply -f all.yaml", "no changes")
	}
}

func TestADocumentReportsOnlyANewStraySpace(t *testing.T) {
	n := startNodeWithIssuer(t)
	n.run(0, "upstreams add crm http://"+startSampleServer(t)+"/mcp")
	for _, document := range []string{
		`{kind: grant, spec: {role: user, subject: %q}}`,
		`{kind: block, spec: {subject: %q}}`,
		`{kind: limit, name: l, spec: {limit: 1, window: 1m, subjects: [%q]}}`,
		`{kind: audit, spec: {calls: true, rules: [{level: none, subjects: [%q]}]}}`,
		`{kind: listing, name: l, spec: {server: crm, description: CRM, visible_to: [%q]}}`,
		`{kind: guardrail, name: g, spec: {on: [server/crm], action: approve, who: [%q]}}`,
	} {
		n.write("d.yaml", fmt.Sprintf(document, "client:corp#Sales / Team: #2"))
		n.run(0, "apply -f d.yaml --check")
		n.run(0, "apply -f d.yaml")
		n.write("d.yaml", fmt.Sprintf(document, "client:corp#Sales "))
		for _, command := range []string{"apply --check", "diff", "apply"} {
			n.run(2, command+" -f d.yaml", "d.yaml, line 1", "stray space", "--force")
		}
		n.run(0, "apply -f d.yaml --force")
		n.run(0, "diff -f d.yaml", "no changes")
	}
}
