package cluster

import (
	"cmp"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// An outsideChange is something that happens to a working installation without an administrator's request.
type outsideChange struct {
	name     string
	nodes    int      // 0 means 1
	settings []string // of the nodes
	setup    []string // commands
	prepare  func(*installation)

	// change returns the function that undoes it, or nil to run the commands in the problem's advice.
	change func(*installation) (undo func())

	// label is a part of a series of the gauge, and says is a part of the problem's text or advice. Without them,
	// users must notice nothing.
	label, says string

	needsStop bool // the advice is for a stopped node, which virtual time cannot follow
}

func crmBecomes(h http.HandlerFunc) func(*installation) func() {
	return func(w *installation) func() { return w.crm.become(h) }
}

// crmRenames renames the tool limited to better. The entry must outlast a review and a restart.
func crmRenames(w *installation) func() {
	w.crm.become(rewritten(`"limited"`, `"better"`))
	w.run("upstreams refresh crm", "tools approve crm --all --yes")
	w.StopAndStart(0)
	return nil
}

func crmRenamesBefore(command string) func(*installation) func() {
	return func(w *installation) func() {
		crmRenames(w)
		time.Sleep(time.Second)
		w.run(command)
		return nil
	}
}

// crmRelists makes crm list other tools until the change is undone.
func crmRelists(h http.HandlerFunc) func(*installation) func() {
	return func(w *installation) func() {
		undo := w.crm.become(h)
		w.Run("upstreams", "refresh", "crm")
		return func() { undo(); w.Run("upstreams", "refresh", "crm") }
	}
}

// failsSteadily makes crm fail three calls in ten. The entry must outlast the successes between them.
func failsSteadily(w *installation) func() {
	var calls atomic.Int64
	undo := w.crm.become(func(rw http.ResponseWriter, r *http.Request) {
		if n := calls.Add(1) % 10; n == 0 || n == 1 || n == 4 {
			failingLike("500")(rw, r)
		} else {
			serveFaults(rw, r)
		}
	})
	for round := range 12 {
		w.work()
		if list, _ := w.problems(); round > 4 && len(list) == 0 {
			w.T.Errorf("there is no problem after %d requests", calls.Load())
		}
	}
	return undo
}

// clockJumps moves the clock of the last node.
func clockJumps(by time.Duration) func(*installation) func() {
	return func(w *installation) func() {
		clock := &w.Nodes[len(w.Nodes)-1].ClockAhead
		clock.Store(int64(by))
		return func() { clock.Store(0) }
	}
}

func withAPI(w *installation) {
	w.WriteFile("api.json", `{"openapi":"3.0.3","info":{"title":"hr","version":"1"},"paths":{"/people":{"get":{"operationId":"people",`+
		`"responses":{"200":{"description":"OK","content":{"application/json":{"schema":{"type":"object"}}}}}}}}}`)
	w.run("upstreams add hr {api} --openapi {dir}/api.json")
	w.tool = "hr__people"
}

func withTokenEndpoint(w *installation) {
	w.WriteFile("client.secret", "0123456789abcdef")
	w.run("credentials add machine --token-url {tokens} --client-id gateway --client-secret-file {dir}/client.secret", "upstreams set crm --credential machine")
}

func postUser(w *installation, name, id string) {
	for range 3 {
		w.try(0, "POST /Users", `{"schemas":["urn:ietf:params:scim:schemas:core:2.0:User"],"userName":"`+name+`","externalId":"`+id+`"}`)
	}
}

const (
	crmErrors       = `kind="upstream_errors",level="fail",local="false",name="",node="",upstream="crm"`
	crmDown         = `kind="upstream_down",level="fail",local="false",name="",node="",upstream="crm"`
	failedSignIns   = `kind="sign_in",level="fail"`
	doubtfulSignIns = `kind="sign_in",level="warn"`
	lostRule        = `kind="rule_unmatched",level="fail"`
)

var (
	withBackups = []string{"backup.destination.type=local", "backup.destination.path={dir}/store/backups", "pitr.wal_archive.flush=1s"}
	signInPage  = responding(http.StatusOK, "text/html", "<!doctype html><title>Sign in</title>")
)

var outsideChanges = []outsideChange{
	// Servers.
	{name: "a server responds with HTTP 500", change: crmBecomes(failingLike("500")), label: crmErrors, says: "HTTP 500"},
	{name: "a server fails three calls in ten", change: failsSteadily, label: `kind="upstream_errors",level="warn"`, says: "calls failed. crm responded with HTTP 500"},
	{name: "a server limits its rate", change: crmBecomes(failingLike("429")), label: crmErrors, says: "HTTP 429"},
	{name: "a server requires a key", change: crmBecomes(failingLike("401")), label: crmErrors, says: "requires a credential"},
	{name: "a server requires a scope", change: crmBecomes(failingLike("scope")), label: crmErrors, says: "requires a scope"},
	{name: "a server loses its database", change: crmBecomes(failingLike("rpc")), label: crmErrors, says: "JSON-RPC error -32000"},
	{name: "a tool fails for everyone", change: crmBecomes(failingLike("error")), label: crmErrors, says: "The tool reported an error"},
	{name: "a server hangs", change: crmBecomes(failingLike("hang")), label: crmErrors, says: "the clients gave up"},
	{name: "a server crashes in calls", change: crmBecomes(failingLike("drop")), label: `upstream="crm"`, says: "connection"},
	{name: "a firewall blocks the gateway", change: crmBecomes(failingLike("firewall")), label: crmErrors, says: "A web page responded"},
	{name: "a proxy compresses responses", change: crmBecomes(failingLike("brotli")), label: crmErrors, says: "compressed"},
	{name: "a proxy adds a sign-in page", change: crmRelists(signInPage), label: crmDown, says: "sign-in page"},
	{name: "a server moves", label: `upstream="crm"`, says: "upstreams set crm --url http://127.0.0.1:", change: func(w *installation) func() {
		moved := startService(w.T, serveFaults).URL + "/v2"
		w.crm.become(http.RedirectHandler(moved+"?key=secret", http.StatusPermanentRedirect).ServeHTTP)
		return nil
	}},
	{name: "a server lists no tools", change: crmRelists(rewritten(`"tools":[`, `"tools":[],"former":[`)), label: `kind="upstream_degraded"`, says: "lists no tools"},
	{name: "a server changes its version", change: crmRelists(rewritten(`"version":"1"`, `"version":"2"`))},
	{
		name: "a pinned server changes a tool", setup: []string{"upstreams set crm --pin changes"},
		change: crmRelists(rewritten(`"name":"limited"`, `"name":"limited","description":"new"`)), label: `kind="upstream_review"`, says: "needs review",
	},
	{name: "a REST API returns a sign-in page", prepare: withAPI, label: `upstream="hr"`, says: "HTML page instead of JSON", change: func(w *installation) func() {
		undo := w.api.become(signInPage)
		if response := w.call(w.users[0], w.tool); !strings.Contains(response, "Sign in") || strings.Contains(response, "isError") {
			w.T.Errorf("the client receives %s", response)
		}
		return undo
	}},
	{name: "a REST API is down", prepare: withAPI, label: `upstream="hr"`, says: "503", change: func(w *installation) func() {
		return w.api.become(responding(http.StatusServiceUnavailable, "text/plain", "down"))
	}},
	{name: "a REST API moves its paths", prepare: withAPI, label: `upstream="hr"`, says: "the API's base URL", change: func(w *installation) func() {
		w.users = append(w.users, w.Must("token", "create", "cy"))
		return w.api.become(responding(http.StatusNotFound, "application/json", "{}"))
	}},
	{
		name: "a server revokes the gateway's key", setup: []string{"upstreams set crm --header X-Api-Key:0123456789"},
		change: crmBecomes(failingLike("401")), label: crmErrors, says: "mcpraft credentials show ",
	},

	// Renamed tools.
	{
		name: "a virtual server loses its tool", setup: []string{"virtual put desk --tools crm__limited,crm__good"},
		change: crmRenames, label: `kind="rule_unmatched",level="warn"`, says: "virtual server desk",
	},
	{
		name: "a guardrail loses its tool", setup: []string{"guardrails put four-eyes --on crm__limited,crm__leak --action approve"},
		change: crmRenames, label: lostRule, says: "guardrail four-eyes no longer applies at crm: the server has renamed or removed the tool limited",
	},
	{name: "a wildcard loses its last tool", setup: []string{"guardrails put g --on *__limit* --action block"}, change: crmRenames, label: lostRule, says: "guardrail g"},
	{
		name: "an exception loses its tool", setup: []string{"guardrails put g --on crm__l*,crm__b* --except crm__limited --action block"},
		change: crmRenames, label: lostRule, says: "an exception of guardrail g",
	},
	{name: "a limit loses its tool", setup: []string{"limits put few --limit 1 --window 1m --on crm__limited"}, change: crmRenames, label: lostRule, says: "rate limit few"},
	{name: "a hidden tool returns under a new name", setup: []string{"tools hide crm__limited"}, change: crmRenames, label: lostRule, says: "hides tools"},
	{
		name: "a role's exception loses its tool", setup: []string{"auth roles put staff --on server/crm --except crm__limited"},
		change: crmRenames, label: lostRule, says: "an exception of role staff",
	},
	{name: "a role loses its tool", setup: []string{"auth roles put staff --on crm__limited"}, change: crmRenames, label: `kind="rule_unmatched",level="warn"`, says: "role staff"},
	{
		name: "a guardrail for several servers gets an unrelated edit", setup: []string{"guardrails put g --on *__limited --action block"},
		change: crmRenamesBefore("guardrails put g --description refunds"), label: lostRule, says: "guardrail g",
	},
	{
		name: "another tool is hidden", setup: []string{"tools hide *__limited"},
		change: crmRenamesBefore("tools hide *__leak"), label: lostRule, says: "hides tools",
	},
	{name: "a wildcard retains a tool", setup: []string{"guardrails put g --on crm__l* --action block"}, change: crmRenames},
	{name: "rules wait for future tools", setup: []string{"guardrails put g --on crm__delete_*,crm__drop_all --action block", "tools hide crm__purge"}, change: crmRenames},

	// Providers.
	{name: "a provider rejects the client", prepare: withTokenEndpoint, label: `upstream="crm"`, says: "credential", change: func(w *installation) func() {
		return w.tokens.become(responding(http.StatusUnauthorized, "application/json", `{"error":"invalid_client"}`))
	}},
	{name: "a provider issues other tokens", prepare: withTokenEndpoint, change: func(w *installation) func() {
		return w.tokens.become(responding(http.StatusOK, "application/json", `{"access_token":"ijklmnop","token_type":"bearer","expires_in":1}`))
	}},
	{name: "a provider changes its audience", label: `kind="sign_in",level="warn"`, says: `audience is wrong ("other"`, change: func(w *installation) func() {
		w.call(w.jwt("ann", "aud", "other"), w.tool)
		if list, _ := w.problems(); len(list) > 0 {
			w.T.Errorf("one user's token causes %v", list)
		}
		w.call(w.jwt("bob", "aud", "other"), w.tool)
		return func() { w.call(w.jwt("ann"), w.tool) }
	}},
	{name: "a provider sends duplicate users", label: `kind="scim",level="fail"`, says: "HTTP 409, uniqueness", change: func(w *installation) func() {
		postUser(w, "cy@example.org", "1")
		postUser(w, "cy@example.org", "2")
		w.Nodes[0].Says("SCIM request failed")
		return func() { w.try(0, "POST /Users", `{"userName":"di@example.org","externalId":"2"}`) }
	}},
	{name: "the SCIM token file is emptied", label: `kind="scim",level="fail"`, says: "scim.token_file", change: func(w *installation) func() {
		undo := w.replaceFile("scim.secret", "")
		time.Sleep(time.Minute)
		postUser(w, "cy@example.org", "1")
		return func() {
			undo()
			time.Sleep(time.Minute)
			w.try(0, "POST /Users", `{"userName":"cy@example.org","externalId":"1"}`)
		}
	}},

	// Sign-ins, groups and tokens.
	{name: "a provider's clock is ahead", settings: withSSO, label: failedSignIns, says: "not valid yet", change: ssoBecomes(ssoIssuing("nbf", 1<<32))},
	{name: "a provider's token endpoint fails", settings: withSSO, label: failedSignIns, says: "responds with errors", change: ssoBecomes(ssoFailingAt("/token", 500))},
	{name: "a provider forgets a redirect URI", settings: withSSO, label: doubtfulSignIns, says: "did not return", change: ssoBecomes(ssoFailingAt("/authorize", 400))},
	{name: "a provider unassigns the application", settings: withSSO, label: doubtfulSignIns, says: "denies them (access_denied)", change: ssoBecomes(ssoDenying)},
	{
		name: "a provider renames the required group", settings: append(slices.Clip(withSSO), "auth.issuers.sso.login.require=eng"),
		label: doubtfulSignIns, says: "login.require", change: ssoBecomes(ssoIssuing("groups", []string{"platform"})),
	},
	{name: "a provider gets a new URL", label: doubtfulSignIns, says: "name another issuer", change: func(w *installation) func() {
		for range 5 {
			w.call(w.jwt("ann", "iss", "https://new.example"), w.tool)
		}
		return func() { w.call(w.jwt("ann"), w.tool) }
	}},
	{name: "clients send expired tokens", change: func(w *installation) func() {
		for user := range strings.FieldsSeq("a b c d e f") {
			w.call(w.jwt(user, "exp", 1), w.tool)
		}
		return nil
	}},
	{name: "a provider renames a granted group", settings: withSSO, prepare: withTeam, label: `kind="group_empty"`, says: `group "eng" of issuer sso`, change: teamBecomes(4, "platform")},
	{name: "a member misses the renaming of a group", settings: withSSO, prepare: withTeam, label: `kind="group_empty"`, says: `group "eng"`, change: teamBecomes(3, "platform")},
	{name: "a provider stops sending groups", settings: withSSO, prepare: withTeam, label: `kind="group_empty"`, says: `group "eng"`, change: teamBecomes(4)},
	{name: "a user changes teams", settings: withSSO, prepare: withTeam, change: teamBecomes(1, "sales")},
	{name: "a provider empties a provisioned group", label: `kind="group_empty"`, says: `group "Sales" of issuer corp`, change: emptiesSales},
	{name: "a token in use is about to expire", label: `kind="token"`, says: "token job expires at", change: usesToken("30m", 21*time.Minute)},
	{name: "a token in use has expired", label: `kind="token"`, says: "token job expired at", change: usesToken("1m", time.Minute)},
	{name: "an unused token expires", setup: []string{"token create job --expires 10s"}, change: func(*installation) func() { return nil }},
	{name: "the creator of a token leaves", label: `kind="token"`, says: "token job has stopped", change: offboardsCreator},

	// Keys and certificates.
	{name: "the key file is emptied", label: `name="root_key"`, says: "keys", change: func(w *installation) func() {
		undo := w.replaceFile("keys", "")
		w.Run("keys", "test") // as the hourly probe does
		return func() { undo(); w.run("keys test") }
	}},
	{
		name: "the file of a secret is emptied", settings: []string{"upstreams.secrets.key.file={dir}/jwt.secret"},
		setup: []string{"upstreams set crm --secret key"}, label: `kind="cluster",level="warn"`, says: "could not start again",
		change: func(w *installation) func() { return w.replaceFile("jwt.secret", "") },
	},
	{name: "the peer certificate is about to expire", label: `kind="cluster",level="fail",local="true"`, says: "certificate", change: func(w *installation) func() {
		name, _ := filepath.Rel(w.Dir, filepath.Join(w.Nodes[0].Dir, "node"))
		w.issue(name, time.Minute)
		return func() { w.issue(name, 0) }
	}},
	{name: "the peer certificate is renewed", change: func(w *installation) func() {
		name, _ := filepath.Rel(w.Dir, filepath.Join(w.Nodes[0].Dir, "node"))
		w.issue(name, 0)
		return nil
	}},

	// Stores, sinks and webhooks.
	{name: "the backup volume is unmounted", settings: withBackups, label: `name="archive"`, says: "store", change: func(w *installation) func() {
		undo := w.replaceFile("store", "")
		w.run("token create cy")
		return undo
	}},
	{
		name: "the volume of a sink is unmounted", settings: []string{"audit.sinks.copy.type=local", "audit.sinks.copy.path={dir}/sink/events"},
		prepare: func(w *installation) { w.WriteFile("sink/mounted", "") }, label: `name="audit_sink"`, says: "copy",
		change: func(w *installation) func() { return w.replaceFile("sink", "") },
	},
	{
		name: "a policy service fails", setup: []string{"guardrails put policy --on server/crm --authzen {hook}"}, label: `name="guardrail"`, says: "policy",
		change: func(w *installation) func() {
			return w.hook.become(responding(http.StatusInternalServerError, "text/plain", ""))
		},
	},
	{
		name: "a policy service fails open", setup: []string{"guardrails put policy --on server/crm --authzen {hook} --on-error allow"}, label: `name="guardrail"`, says: "policy",
		change: func(w *installation) func() { return w.hook.become(signInPage) },
	},
	{
		name: "the approvers' webhook fails", setup: []string{"guardrails put g --on crm__approve --action approve --notify {hook}"},
		label: `name="approval_notification"`, says: "approvals ls", change: func(w *installation) func() {
			undo := w.hook.become(responding(http.StatusServiceUnavailable, "text/plain", ""))
			w.call(w.users[0], "crm__approve")
			return undo
		},
	},

	// Disks and machines.
	{name: "a disk fills up", label: `kind="disk_space"`, says: "Free up space", change: func(w *installation) func() {
		w.Nodes[0].ExtraDiskUse.Store(40 << 30)
		return func() { w.Nodes[0].ExtraDiskUse.Store(0) }
	}},
	{name: "a disk is full", label: `name="disk"`, says: "disk", change: func(w *installation) func() {
		w.Nodes[0].ExtraDiskUse.Store(49 << 30)
		return func() { w.Nodes[0].ExtraDiskUse.Store(0) }
	}},
	{name: "a clock is ahead", nodes: 3, label: `name="clock",node="n3"`, says: "2h0m0s ahead", change: clockJumps(2 * time.Hour)},
	{name: "a clock is behind", nodes: 3, label: `name="clock",node="n3"`, says: "3m0s behind", change: clockJumps(-3 * time.Minute)},
	{name: "a clock is slightly wrong", nodes: 3, change: clockJumps(2 * time.Second)},
	{name: "a laptop has slept", change: clockJumps(10 * time.Minute)},
	{name: "a machine is lost", nodes: 3, label: `name="unreachable",node="n3"`, says: "n3 is unreachable", change: func(w *installation) func() {
		w.Nodes[2].Kill()
		return func() { w.Start(2) }
	}},
	{name: "two disks are lost", nodes: 3, needsStop: true, label: `name="data_lost",node="n3"`, says: "force-new-cluster", change: func(w *installation) func() {
		w.Nodes[1].Kill()
		w.Nodes[2].Kill()
		for i := 1; i <= 2; i++ {
			w.Wipe(i)
			w.Start(i)
		}
		return nil
	}},

	// Nothing changes outside.
	{name: "one user sends bad arguments", change: func(w *installation) func() {
		for range 30 {
			w.call(w.users[0], "crm__error")
		}
		return nil
	}},
	{name: "users give up on a tool that reports progress", change: func(w *installation) func() {
		w.crm.become(reportingProgress)
		for _, token := range slices.Repeat(w.users, 3) {
			w.call(token, "crm__hang")
		}
		return nil
	}},
	{name: "users give up on approvers", setup: []string{"guardrails put g --on crm__approve --action approve"}, change: func(w *installation) func() {
		for _, token := range slices.Repeat(w.users, 3) {
			w.call(token, "crm__approve")
		}
		return nil
	}},
	{name: "a guardrail denies calls", setup: []string{"guardrails put g --on crm__blocked --action block"}, change: func(w *installation) func() {
		for _, token := range slices.Repeat(w.users, 15) {
			w.call(token, "crm__blocked")
		}
		return nil
	}},
}

func TestEveryOutsideChangeIsHarmlessOrExplained(t *testing.T) {
	for _, row := range outsideChanges {
		t.Run(row.name, func(t *testing.T) { clustertest.Run(t, row.test) })
	}
}

func (row outsideChange) test(t *testing.T) {
	w := newInstallation(t, cmp.Or(row.nodes, 1))
	w.start(row.settings...)
	if w.run(row.setup...); row.prepare != nil {
		row.prepare(w)
	}
	w.awaitHealth()
	undo := row.change(w)
	if row.says == "" {
		for range 3 {
			if list, series := w.problems(); len(list)+len(series) > 0 || !w.work() {
				t.Fatalf("calls fail, or there are problems: %v %q", list, series)
			}
		}
		return
	}
	var problem adminapi.Problem
	w.await("a problem names the cause", func(_ bool, list []adminapi.Problem, series []string) bool {
		i := slices.IndexFunc(list, func(p adminapi.Problem) bool { return strings.Contains(p.String(), row.says) })
		if i >= 0 {
			problem = list[i]
		}
		return i >= 0 && strings.Contains(strings.Join(series, ""), row.label)
	})
	t.Log(problem)
	if row.needsStop {
		return
	}
	if undo != nil {
		undo()
	} else {
		_, commands, _ := strings.Cut(problem.NextStep, "run: mcpraft ")
		w.run(strings.Split(strings.NewReplacer("NEW_NAME", "better", "'", "").Replace(commands), " && mcpraft ")...)
	}
	w.awaitHealth()
}

func TestRecordErrorsChangesOnlyOneServer(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newInstallation(t, 1)
		w.start()
		w.WriteFile("rules.yaml", "- {on: ['tool/*/err*'], arguments: hashed}\n- {arguments: none}\n")
		w.run("audit settings --rules {dir}/rules.yaml", "audit settings --record-errors crm", "audit settings --record-errors crm")
		var state adminapi.AuditState
		w.RunJSON(&state, "audit", "settings")
		var rules []string
		for _, r := range state.Rules {
			rules = append(rules, strings.Join(r.On, ",")+" "+r.Arguments+" "+r.Errors)
		}
		if want := []string{"tool/crm/err* hashed text", "tool/*/err* hashed ", "server/crm none text", " none "}; !slices.Equal(rules, want) {
			t.Errorf("the rules are %q, want %q", rules, want)
		}
		w.call(w.users[0], "crm__error")
		time.Sleep(3 * time.Second)
		w.Says(0, "calls ls --failed -o json", "no customer")
		w.Says(3, "audit settings --record-errors typo", "typo")
	})
}

func TestEveryUserAndActionInTheAuditLogIsAFilter(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newInstallation(t, 1)
		w.start()
		postUser(w, "cy@example.org", "1")
		w.WriteFile("state.yaml", "kind: limit\nname: few\nspec: {limit: 1, window: 1m}\n")
		w.Run("diff", "-f", filepath.Join(w.Dir, "state.yaml"))
		w.work()
		var all struct{ Items []adminapi.AuditRow }
		w.RunJSON(&all, "audit", "ls", "--limit", "1000")
		seen := make(map[string]bool)
		for _, row := range all.Items {
			if filter := "audit ls --user " + cmp.Or(row.User, "nobody") + " --action " + row.Action; !seen[filter] {
				seen[filter] = true
				w.Says(0, filter, row.Action)
			}
		}
		if !seen["audit ls --user user:scim#corp --action scim.put_user"] {
			t.Errorf("the log has no SCIM change: %v", seen)
		}
		for _, flag := range [][]string{{"--action", "scim.put_usr"}, {"--user", "user:scmi#corp"}} {
			if _, said, code := w.Run(append([]string{"audit", "ls"}, flag...)...); code == 0 || !strings.Contains(said, "not found") {
				t.Errorf("%s: exit code %d, %s", flag, code, said)
			}
		}
	})
}

func TestUpstreamsTestNamesTheTargetOfARedirect(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newInstallation(t, 1)
		w.start()
		w.crm.become(http.RedirectHandler("https://new.example/mcp?key=secret", http.StatusPermanentRedirect).ServeHTTP)
		w.Says(6, "upstreams test crm", "run: mcpraft upstreams set crm --url https://new.example/mcp\n")
	})
}

func TestAdminPortDirectsMCPClientsToTheMCPPort(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 1)
		if said := bodyOrError(http.Post("http://"+c.Nodes[0].Admin+"/mcp", "application/json", http.NoBody)); !strings.Contains(said, c.Nodes[0].MCP+"/mcp") {
			t.Errorf("the response is %s", said)
		}
	})
}

func TestAWrongSCIMTokenIsANoticeUntilARequestSucceeds(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newInstallation(t, 1)
		w.start()
		undo := w.replaceFile("scim.secret", "rotated-"+scimToken)
		time.Sleep(time.Minute)
		postUser(w, "cy@example.org", "1")
		if status := w.Must("status"); !strings.Contains(status, "had a wrong token") {
			t.Errorf("status says:\n%s", status)
		}
		undo()
		time.Sleep(time.Minute)
		w.try(0, "GET /Users", "")
		if status := w.Must("status"); strings.Contains(status, "wrong token") {
			t.Errorf("after a successful request, status says:\n%s", status)
		}
	})
}
