package policy

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// companyFile has one document on each line: a kind, a name or "-", and a spec.
const companyFile = `access - {"mode":"enforce"}
hidden-tools - {"rules":[]}
upstream crm {"url":"ORIGIN/crm"}
upstream wiki {"url":"ORIGIN/wiki"}
virtual desk {"items":[{"of":"tool/crm/echo"},{"of":"tool/crm/count"}]}
role staff {"permissions":["tools.call","prompts.get"],"resources":["server/crm"],"when":"true"}
role reporter {"permissions":["usage.read"],"resources":["server/crm"]}
grant - {"role":"reporter","subject":"user:corp#reporter"}
grant - {"role":"staff","subject":"group:corp#sales"}
grant - {"role":"user","subject":"email:corp#b@example.org","on":["tool/crm/echo"]}
grant - {"role":"user","subject":"user:corp#c","on":["server/desk"]}
grant - {"role":"user","subject":"issuer:corp","on":["server/wiki"],"scopes":["basic"]}
token ci {"expires":"TOMORROW","hash":"sha256:HASH"}`

// A company is a cluster with fixed servers and users.
type company struct {
	*cluster
	tokens map[string]string // by subject
	expand *strings.Replacer
}

func withCompany(t *testing.T, test func(*testing.T, *company)) {
	clustertest.Run(t, func(t *testing.T) {
		upstream := demo.New()
		t.Cleanup(upstream.Close)
		c := &company{cluster: &cluster{t: t, ctx: t.Context(), nodes: []int{0, 1, 2}}}
		c.start()
		clustertest.Serve(t, strings.TrimPrefix(origin, "http://"), upstream)
		secret, err := keyring.NewDeclaredToken("ci")
		c.check(err)
		c.admin, c.tokens = c.adminAs(c.Token), map[string]string{"ci": secret.Text}
		c.expand = strings.NewReplacer("ORIGIN", origin, "TOMORROW", time.Now().Add(24*time.Hour).Format(time.RFC3339), "HASH", fmt.Sprintf("%x", secret.Hash))
		for user, group := range map[string]string{"a": "sales", "b": "sales", "c": "support"} {
			c.tokens[user] = c.signAs("JWT", jwt.MapClaims{
				"iss": issuer, "aud": audience, "sub": user, "email": user + "@example.org", "email_verified": true, "groups": []string{group},
				"client_id": "app-" + user, "scope": "basic " + group, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
			})
		}
		c.apply(companyFile, "")
		test(t, c)
	})
}

func (c *company) request(file string) *adminapi.ApplyRequest {
	r := &adminapi.ApplyRequest{Owner: "test", Prune: true, Adopt: true, Force: true}
	for line := range strings.Lines(c.expand.Replace(file)) {
		if parts := strings.SplitN(line, " ", 3); parts[0] != "#" {
			r.Documents = append(r.Documents, adminapi.Document{Kind: parts[0], Name: strings.Trim(parts[1], "-"), Spec: []byte(parts[2])})
		}
	}
	return r
}

func (c *company) apply(file, digest string) {
	r := c.request(file)
	r.Plan = digest
	c.must(c.admin.Apply(c.ctx, r))
	time.Sleep(settlingTime)
}

func (c *company) diff(as *adminapi.Client, file string) (adminapi.Plan, error) {
	r := c.request(file)
	r.DryRun, r.Impact = true, adminapi.DurationOf(time.Hour)
	plan, _, err := as.Apply(c.ctx, r)
	return plan, err
}

// callAll makes every call as every user, on all nodes, and returns the calls that succeed.
func (c *company) callAll() (allowed []string) {
	arguments := map[string]object{"echo": {"text": "hi"}, "count": {}}
	for user, token := range c.tokens {
		s := &scenario{plan: &plan{}, cluster: c.cluster, token: token, http: httpClient(user)}
		call := func(label, path, method string, params object) {
			s.home++
			conn := connection{scenario: s, kind: clientKind{version: modernVersion}, path: path, receive: func(*connection, message) {}}
			if m := conn.request(c.ctx, method, params); m.Error == nil && !m.Result.IsError {
				allowed = append(allowed, user+" "+label)
			}
		}
		for tool, args := range arguments {
			call("crm__"+tool+"@", "/mcp", "tools/call", object{"name": "crm__" + tool, "arguments": args})
			call("crm__"+tool+"@desk", "/servers/desk/mcp", "tools/call", object{"name": tool, "arguments": args})
			call("wiki__"+tool+"@", "/servers/wiki/mcp", "tools/call", object{"name": tool, "arguments": args})
		}
		call("crm (prompts)@", "/mcp", "prompts/get", object{"name": "crm__haiku"})
	}
	slices.Sort(allowed)
	return allowed
}

// callsOf returns items in the form of callAll.
func callsOf(items []adminapi.ImpactItem) (calls []string) {
	for _, item := range items {
		for _, subject := range item.Subjects {
			_, user, _ := strings.Cut(subject, "#")
			calls = append(calls, user+" "+item.Name+"@"+item.Via)
		}
	}
	slices.Sort(calls)
	return calls
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(others, s) })
}

func TestExactlyThePredictedCallsAreDenied(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		check := func(from, to string, undetermined int) {
			c.apply(from, "")
			before := c.callAll()
			plan, err := c.diff(c.admin, to)
			if err != nil {
				t.Fatal(err)
			}
			c.apply(to, plan.Digest)
			denied, lost, open := without(before, c.callAll()), callsOf(plan.Impact.Lost), callsOf(plan.Impact.Undetermined)
			if len(denied) == 0 || !slices.Equal(without(denied, open), lost) || len(open) != undetermined {
				t.Errorf("%s %s:\ndenied %q\npredicted %q\nundetermined %q", plan.Changes[0].Kind, plan.Changes[0].After, denied, lost, open)
			}
		}
		edit := func(old, text string) string { return strings.Replace(companyFile, old, text, 1) }
		check(edit("enforce", "observe"), companyFile, 0)
		check(companyFile, edit(`"true"`, `"tool.read_only"`), 2)
		check(companyFile, edit(`"true"`, `"has(args.approved)"`), 8)
		conditional := edit(`"true"`, `"!has(args.secret)"`)
		check(conditional, strings.Replace(conditional, "corp#c", "corp#d", 1), 0)
		for _, file := range []string{
			edit("corp#sales", "corp#support"),
			edit(`,"prompts.get"`, ""),
			edit(`["server/crm"]`, `["server/crm","!crm__c*"]`),
			edit(`"true"`, `"caller.client == 'app-a'"`),
			edit(`["basic"]`, `["support"]`),
			edit(`"rules":[]`, `"rules":[{"of":"crm__count"}]`),
			edit(`/wiki"`, `/wiki","disabled":true`),
			edit("upstream wiki", "# wiki"),
			edit(`,{"of":"tool/crm/count"}`, ""),
			edit(`count"}`, `count","as":"tally"}`),
			edit("virtual desk", "# desk"),
			companyFile + "\nblock - " + `{"subject":"client:corp#app-c"}`,
			companyFile + "\nblock - " + `{"subject":"email:corp#a@example.org"}`,
			edit("token ci", "# ci"),
			edit(`HASH"`, `HASH","roles":[{"role":"staff"}]`), // last, because a token cannot lose its only role
		} {
			check(companyFile, file, 0)
		}
	})
}

func TestImpactReportsEveryLossOfAdminPermissions(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		token := func(name, spec string) string {
			return fmt.Sprintf("\ntoken %s {\"expires\":\"TOMORROW\",\"hash\":\"sha256:%x\",%s}", name, sha256.Sum256([]byte(name)), spec)
		}
		tokens := strings.Replace(companyFile, `grant - {"role":"reporter"`, "# -", 1) +
			token("metrics", `"roles":[{"role":"metrics"}],"user":{"issuer":"corp","subject":"m"}`) + token("root", `"admin":true`)
		const leads = `"role":"approver","subject":"group:corp#leads"`
		grants := companyFile + "\ngrant - {" + leads + `,"on":["server/crm","server/wiki"]}` +
			"\ngrant - " + `{"role":"staff","subject":"user:corp#reporter"}` +
			"\nguardrail ask " + `{"on":["tool/crm/count"],"action":"approve"}`
		soon := time.Now().Add(time.Hour).Format(time.RFC3339)
		type edit struct{ old, text, want string } // an edit without old appends text
		for file, edits := range map[string][]edit{
			tokens: {
				{"token metrics", "# metrics", "token metrics"},
				{"token root", "# root", "token root"},
				{`"admin":true`, `"roles":[{"role":"viewer"}]`, "token root"},
				{`[{"role":"metrics"}]`, `[{"role":"user"}]`, "token metrics"},
				{`[{"role":"metrics"}]`, `[{"role":"metrics","on":["server/crm"]}]`, "token metrics"},
				{`[{"role":"metrics"}]`, `[{"role":"metrics"},{"role":"viewer"}]`, ""},
				{fmt.Sprintf("%x", sha256.Sum256([]byte("root"))), strings.Repeat("ab", 32), "token root"},
				{`root {"expires":"TOMORROW"`, `root {"expires":"` + soon + `"`, "token root"},
				{"", `block - {"subject":"user:corp#m"}`, "block"},
				{"", `block - {"subject":"user:corp#a"}`, ""},
				{"token ci", "# ci", ""},
				{"enforce", "open", ""},
			},
			grants: {
				{"grant - {" + leads, "# -", "grant approver"},
				{`,"server/wiki"]`, "]", "grant approver"},
				{leads, leads + `,"scopes":["basic"]`, "grant approver"},
				{leads, leads + `,"expires":"TOMORROW"`, "grant approver"},
				{`,"on":["server/crm","server/wiki"]`, "", ""},
				{`grant - {"role":"staff","subject":"user`, "# -", "grant staff"},
				{`grant - {"role":"staff","subject":"group`, "# -", ""},
				{`["usage.read"]`, `["tools.call"]`, "role reporter"},
				{`["usage.read"]`, `["usage.read","status"],"description":"x"`, ""},
				{`["usage.read"]`, `["usage.read"],"when":"ip == '10.0.0.1'"`, "role reporter"},
				{`read"],"resources":["server/crm"`, `read"],"resources":["server/crm","!crm__echo"`, "role reporter"},
				{`read"],"resources":["server/crm"`, `read"],"resources":["server/wiki"`, "role reporter"},
				{"", `role approver {"permissions":["approvals.list"],"resources":["*"]}`, "role approver"},
				{"", `block - {"subject":"email:corp#new@example.org"}`, "block"},
				{`"action":"approve"`, `"action":"approve","approvals":2`, "guardrail ask"},
			},
		} {
			c.apply(file, "")
			for _, e := range edits {
				changed := file + "\n" + e.text
				if e.old != "" {
					changed = strings.Replace(file, e.old, e.text, 1)
				}
				plan, err := c.diff(c.admin, changed)
				if err != nil || len(plan.Changes) != 1 {
					t.Fatalf("%+v: %v, %+v", e, err, plan.Changes)
				}
				if got := strings.Join(plan.Impact.NotEvaluated, "; "); !strings.HasPrefix(got, e.want) || e.want == "" && got != "" {
					t.Errorf("%+v: not evaluated: %q", e, got)
				}
			}
		}
	})
}

func (c *company) report() (succeeded int, coverage adminapi.UsageCoverage) {
	r, _, err := c.admin.UsageReport(c.ctx, &adminapi.UsageRequest{Since: "1d"})
	c.check(err)
	return int(r.Total.Calls - r.Total.Errors - r.Total.Denied - r.Total.Other), r.Coverage
}

func TestUsageSurvivesRestartsAndReportsCrashes(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		want := 0
		for _, node := range c.nodes {
			want += len(c.callAll())
			c.restart(node)
		}
		if got, coverage := c.report(); got != want || want == 0 || len(coverage.Gaps)+len(coverage.Missing) > 0 {
			t.Errorf("after a rolling restart: %d calls, want %d; %+v", got, want, coverage)
		}
		c.callAll()
		time.Sleep(time.Second)
		c.Nodes[1].Kill()
		time.Sleep(settlingTime)
		if _, coverage := c.report(); !slices.Equal(coverage.Missing, []string{"n2"}) {
			t.Errorf("without a node: %+v", coverage)
		}
		c.Start(1)
		c.Ready(1)
		time.Sleep(settlingTime)
		if _, coverage := c.report(); len(coverage.Gaps) != 1 || coverage.Gaps[0].Node != "n2" || coverage.Missing != nil {
			t.Errorf("after a crash: %+v", coverage)
		}
	})
}

func TestUsageReadRevealsNoUsersAndNoOtherServers(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		c.callAll()
		reporter := c.adminAs(c.sign("reporter", adminAudience))
		r, _, err := reporter.UsageReport(c.ctx, &adminapi.UsageRequest{})
		if err != nil || len(r.Items) != 1 || r.Items[0].Server != "crm" || r.Total != r.Items[0].UsageCounts || r.Total.Users != 0 {
			t.Errorf("report %+v, error %v", r, err)
		}
		for _, q := range []adminapi.UsageRequest{{By: "user"}, {By: "group"}, {By: "client"}, {User: "corp#a"}, {Server: "wiki"}} {
			if _, _, err := reporter.UsageReport(c.ctx, &q); fault.Of(err) != fault.Forbidden {
				t.Errorf("%+v: %v", q, err)
			}
		}
		unused, _, err := reporter.Unused(c.ctx, &adminapi.UnusedRequest{Window: adminapi.DurationOf(time.Second)})
		if err != nil || len(unused.Kinds) != 2 || unused.Kinds[0].Total != 1 || strings.Contains(fmt.Sprint(unused), "wiki") {
			t.Errorf("unused %+v, error %v", unused, err)
		}
		if _, err := c.diff(reporter, companyFile); !strings.Contains(fmt.Sprint(err), "users.read") {
			t.Errorf("impact: %v", err)
		}
		for _, user := range []string{"a@example.org", "corp#a", "token/ci"} {
			if r, _, err := c.admin.UsageReport(c.ctx, &adminapi.UsageRequest{User: user}); err != nil || r.Total.Calls != 7 {
				t.Errorf("%s: %+v, error %v", user, r.Total, err)
			}
		}
	})
}
