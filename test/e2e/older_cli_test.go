package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestOlderCLIsPreserveUnknownFields(t *testing.T) {
	t.Parallel()
	for commit := range releaseBuilds {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			checkOlderCLI(t, commit, buildRelease(t, commit))
		})
	}
}

// An olderUpdate changes one setting of an object that the current CLI has created. In the commands,
// REVISION is the object's revision, and FILE has the given content.
type olderUpdate struct {
	kind    string
	since   int // the first cluster version whose CLI has the command
	until   int // if not 0, the last version whose CLI preserves the settings that the update omits
	create  string
	update  string
	file    string
	changes []string // pairs of old and new text in the export
}

const olderUpstream = " https://a.invalid/mcp --disabled --pool-size " // disabled, so it is never contacted

const version3Flags = " --host-header b.invalid --server-name c.invalid --protocol-version 2025-11-25 --forward-header X-Team --identity-header X-Id"

var olderUpdates = []olderUpdate{
	{
		kind: "credential", since: 1, create: "credentials add key --header X-Old --value-file FILE", file: "secret",
		update: "credentials add key --header X-New --value-file FILE --if-revision REVISION", changes: []string{"X-Old", "X-New"},
	},
	{
		kind: "upstream", since: 1, until: 3, create: "upstreams add a" + olderUpstream + "6 --pin changes" + version3Flags,
		update: "upstreams add a" + olderUpstream + "7 --if-revision REVISION", changes: []string{"size: 6", "size: 7"},
	},
	{
		kind: "upstream", since: 4, create: "upstreams add a" + olderUpstream + "6 --pin changes" + version3Flags,
		update: "upstreams add a" + olderUpstream + "7 --if-revision REVISION" + version3Flags, changes: []string{"size: 6", "size: 7"},
	},
	{kind: "upstream", since: 2, update: "upstreams set a --pool-size 8", changes: []string{"size: 7", "size: 8"}},
	{kind: "upstream", since: 2, update: "upstreams set a --pool-size 8"},
	{kind: "upstream", since: 3, update: "upstreams set a --unset host-header,server-name,protocol-version,forward-header,identity-header", changes: []string{
		"  host_header: b.invalid\n", "", "  server_name: c.invalid\n", "", "  protocol_version: \"2025-11-25\"\n", "", "  identity_header: X-Id\n", "", "  forward_headers:\n    - X-Team\n", "",
	}},
	{
		kind: "upstream", since: 6, create: "upstreams add b" + olderUpstream + "11 --event-webhooks --credential key --header X-Tenant:north",
		update: "upstreams set b --pool-size 12", changes: []string{"size: 11", "size: 12"},
	},
	{kind: "upstream", since: 6, update: "upstreams set b --unset event-webhooks", changes: []string{"  event_webhooks: true\n", ""}},
	{kind: "sessions", since: 1, create: "sessions settings set --backend memory", update: "sessions settings set --max-per-principal 77", changes: []string{"principal: 1024", "principal: 77"}},
	{kind: "virtual", since: 2, create: "virtual put v --tools tool/a/x --title old --instructions read", update: "virtual put v --tools tool/a/x --title new --instructions read", changes: []string{"title: old", "title: new"}},
	{kind: "token", since: 2, create: "token create agent --role viewer --sessions memory", update: "token roles agent --role auditor", changes: []string{"role: viewer", "role: auditor"}},
	{kind: "role", since: 2, create: "auth roles put r --on server/a --when tool.read_only --description one", update: "auth roles put r --description two", changes: []string{"description: one", "description: two"}},
	{kind: "grant", since: 2, create: "auth grant r anyone --scope one --on tool/a/p", update: "auth grant r anyone --scope one --on tool/a/q", changes: []string{"- tool/a/p", "- tool/a/p\n    - tool/a/q"}},
	{kind: "block", since: 2, create: "auth block token/agent --reason one", update: "auth block token/agent --reason two", changes: []string{"reason: one", "reason: two"}},
	{kind: "access", since: 2, create: "auth mode observe --max-staleness 1h", update: "auth mode observe --disclose", changes: []string{"disclose: false", "disclose: true"}},
	{
		kind: "limit", since: 2, create: "limits put l --limit 5 --window 1h --per user --failure-mode refuse --wait 20s",
		update: "limits put l --limit 6 --window 1h --per user --when-unsure refuse", changes: []string{"limit: 5", "limit: 6"},
	},
	{kind: "hidden-tools", since: 2, create: "tools hide tool/a/y", update: "tools hide tool/a/z", changes: []string{"of: tool/a/y\n", "of: tool/a/y\n    - of: tool/a/z\n"}},
	{
		kind: "firewall", since: 2, update: "firewall put FILE", file: "default: allow\nrules: [{action: deny, protocol: tcp, source: 192.0.2.1}]",
		changes: []string{"allow\n  rules: []", "allow\n  rules:\n    - protocol: tcp\n      source: \"192.0.2.1\"\n      action: deny"},
	},
	{kind: "audit", since: 2, create: "audit settings --when-full refuse --keep-for 24h", update: "audit settings --keep-for 48h", changes: []string{"24h0m0s", "48h0m0s"}},
	{
		kind: "guardrail", since: 3, create: "guardrails put g --on server/a --authzen https://a.invalid --qualified-ids --description first",
		update: "guardrails put g --description second", changes: []string{"first", "second"},
	},
	{kind: "guardrail", since: 3, until: 3, update: "apply -f FILE --adopt", file: "{kind: guardrail, name: g, spec: {on: [server/a], authzen: 'https://a.invalid', description: third}}", changes: []string{"second", "third"}},
	{
		kind: "guardrail", since: 4, update: "apply -f FILE --adopt", file: "{kind: guardrail, name: g, spec: {on: [server/a], authzen: 'https://a.invalid', description: third}}",
		changes: []string{"second", "third", "\n  qualified_ids: true", ""}, // the CLI knows the field, so omitting it removes it
	},
	{
		kind: "guardrail", since: 3, create: "guardrails put h --on server/a --action approve --notify-format teams --notify-url-credential key --description first",
		update: "guardrails put h --description second", changes: []string{"first", "second"},
	},
	{kind: "listing", since: 4, create: "listings put a --server a --public --description before", update: "listings put a --description after", changes: []string{"description: before", "description: after"}},
	{kind: "source", since: 4, create: "sources put s --url https://s.invalid --disabled", update: "sources put s --url https://t.invalid", changes: []string{"//s.invalid", "//t.invalid"}},
}

func TestOlderUpdatesCoverEveryKind(t *testing.T) {
	for _, k := range adminapi.DocumentKinds() {
		if !slices.ContainsFunc(olderUpdates, func(u olderUpdate) bool { return u.kind == k.Name }) {
			t.Errorf("olderUpdates omits kind %s", k.Name)
		}
	}
}

func checkOlderCLI(t *testing.T, commit, program string) {
	c := clustertest.New(t, "e2e", 1)
	c.Start(0)
	c.Ready(0)
	c.AwaitClusterVersion(fsm.MaxVersion)
	old := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, append([]string{"--addr", c.Nodes[0].Admin, "--token", c.Token}, args...)...)
		cmd.Env = clustertest.Environment(c.Dir)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%q: %v\n%s", args, err, out)
		}
	}
	version := map[string]int{firstRelease: 1, secondRelease: 2, thirdRelease: 3, fourthRelease: 4, fifthRelease: 5, sixthRelease: 6}[commit]
	for _, u := range olderUpdates {
		if u.since > version || u.until != 0 && u.until < version {
			continue
		}
		file := filepath.Join(t.TempDir(), "input.yaml")
		if err := os.WriteFile(file, []byte(u.file), 0o600); err != nil {
			t.Fatal(err)
		}
		var created struct{ Revision uint64 }
		args := func(command string) []string {
			return strings.Fields(strings.NewReplacer("FILE", file, "REVISION", fmt.Sprint(created.Revision)).Replace(command))
		}
		if u.create != "" {
			c.RunJSON(&created, args(u.create)...)
		}
		want := strings.NewReplacer(u.changes...).Replace(c.Must("export"))
		old(args(u.update)...)
		if got := c.Must("export"); got != want {
			t.Errorf("after %s, the export is:\n%s\nwant:\n%s", u.update, got, want)
		}
	}
	if commit == firstRelease { // it can only replace a token, which changes the secret and the expiry
		c.Must("token", "create", "robot", "--role", "viewer", "--sessions", "memory")
		before, _, _ := c.Client().Token(t.Context(), &adminapi.TokenRequest{Name: "robot"})
		old("token", "create", "robot", "--if-revision", fmt.Sprint(before.Revision))
		if after, _, err := c.Client().Token(t.Context(), &adminapi.TokenRequest{Name: "robot"}); len(after.Roles) != 1 || after.Sessions != "memory" {
			t.Errorf("the replaced token is %+v (%v)", after, err)
		}
	}
}

func TestFourthReleaseCLIUpdatesOnlyUnrestrictedRESTUpstreams(t *testing.T) {
	t.Parallel()
	program := buildRelease(t, fourthRelease)
	api := httptest.NewServer(http.HandlerFunc(echoRESTRequest))
	t.Cleanup(api.Close)
	c := clustertest.Start(t, 1)
	c.AwaitClusterVersion(fsm.MaxVersion)
	old := func(code int, line string, words ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, append(strings.Fields(line), "--addr", c.Nodes[0].Admin, "--token", c.Token)...)
		cmd.Dir, cmd.Env = c.Dir, clustertest.Environment(c.Dir)
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code || !clustertest.ContainsAll(string(out), words...) {
			t.Fatalf("%s: %v, want exit code %d and %q\n%s", line, err, code, words, out)
		}
	}
	description := clustertest.ReadRepoFile(t, behaviorDir+"/files/shop.yaml")
	c.WriteFile("shop.yaml", description)
	c.Says(0, "upstreams add shop "+api.URL+" --openapi shop.yaml")

	c.WriteFile("shop.yaml", description+"  /stock: {get: {operationId: getStock}}\n  /orders/export: {get: {operationId: exportOrders}}\n")
	old(0, "upstreams set shop --openapi shop.yaml --wait 1m", "getStock")
	old(0, "upstreams set shop --request-timeout 5m --wait 1m")
	c.Says(0, "tools call shop__getStock", "GET /stock")
	c.Says(1, "tools call shop__getOrder id=export", "another operation")
	c.Says(0, "export", "other_routes")

	// Without its tool, only other_routes protects /orders/export.
	const restrict = "upstreams set shop --openapi shop.yaml --except exportOrders --wait 1m"
	old(2, restrict, "has a selection", "upgrade the CLI")
	c.Says(0, restrict)
	old(2, restrict, "other_routes", "upgrade the CLI")
	old(0, "upstreams set shop --request-timeout 6m --wait 1m")
	c.Says(1, "tools call shop__getOrder id=export", "another operation")
}
