package dispatch

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// rulesOf keeps the rules of a cluster; change changes them, and waits until they count.
func rulesOf(t *testing.T) (rules *access.Access, change func(*fsm.ChangeAccess)) {
	c := cluster.New(t, t.Context())
	crew, ctx := supervise.NewCrew(t.Context())
	node := c.Start("n1", func(n *cluster.Node) {
		rules = access.New(n, func(*fsm.View, *exchange.Caller) error { return nil }, nil, access.Config{})
		n.Watch(rules.Changed)
	})
	crew.Go(func() { _ = rules.Run(ctx) })
	t.Cleanup(func() { crew.Stop(); node.Kill() })
	return rules, func(change *fsm.ChangeAccess) {
		t.Helper()
		now, err := rules.Current(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		change.IfRevision = now.Revision
		if o, _ := c.Append(record.Principal{Issuer: "i", Subject: "admin"}, change); o.Err() != nil {
			t.Fatal(o.Err())
		}
		if _, err := rules.Current(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWhatIsListedCanBeUsedAndNothingElse(t *testing.T) {
	const seed = 18
	random := rand.New(rand.NewPCG(seed, seed))
	var slices []*catalog.Slice
	for _, alias := range []string{"crm", "files"} {
		var items []record.ListItem
		for _, name := range []string{"add", "add_all", "remove", "x://a", "x://a/b"} {
			for _, k := range catalog.Kinds() {
				items = append(items, record.ListItem{Kind: k, Name: name, Raw: fmt.Appendf(nil, `{%q:%q}`, catalog.NameField(k), name)})
			}
		}
		slices = append(slices, catalog.NewSlice(&record.Slice{ID: record.SliceID{Alias: alias}}, items))
	}
	all := catalog.NewView(slices...)
	rules, change := rulesOf(t)
	change(&fsm.ChangeAccess{Settings: &record.AccessSettings{Mode: record.AccessEnforce}})
	d := newDispatcher(t, nil, anyUpstream, rules)
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	listed := 0
	for range 200 {
		var on []string
		for range 1 + random.IntN(3) {
			on = append(on, pick("", "", "!")+pick("server/crm", "server/files", "tool/*/add*", "tool/crm/remove", "prompt/files/*", "resource/crm/x://a*", "resource/*/x://a/b"))
		}
		role := record.Role{Name: "role", Permissions: []string{pick("*", record.MayCallTools, record.MayReadResources)}, Resources: append(on, "tool/files/add")}
		change(&fsm.ChangeAccess{PutRoles: []record.Role{role}, PutGrants: []record.Grant{{Subject: "anyone", Role: "role"}}})
		q := &exchange.Request{Caller: exchange.Caller{Principal: record.Principal{Issuer: "i", Subject: "alice"}, Method: "jwt"}}
		seen := all.Only(VisibilityOf(rules.Now(), &q.Caller, ""))
		for k, use := range map[catalog.Kind][2]string{
			catalog.Tool: {mcp.ToolsCall, "name"}, catalog.Prompt: {mcp.PromptsGet, "name"}, catalog.Resource: {mcp.ResourcesRead, "uri"},
		} {
			for _, i := range all.Items(k) {
				m := request(t, use[0], fmt.Sprintf(`{%q:%q}`, use[1], i.Public))
				m.Request = q
				_, refused := d.Find(all, m)
				own := request(t, use[0], fmt.Sprintf(`{%q:%q}`, use[1], i.Name))
				own.Request = q
				_, refusedThere := d.For(i.Alias, slices[0], own)
				if _, shown := seen.Find(k, i.Public); shown != (refused == nil) || shown != (refusedThere == nil) {
					t.Fatalf("%+v: %s %s is listed: %v; refused: %v, %v", role, k, i.Public, shown, refused, refusedThere)
				} else if shown {
					listed++
				}
			}
		}
	}
	if listed == 0 {
		t.Error("nothing was ever listed")
	}
}

// allowed says which built-in roles may send a request of a method about one item, once access is
// enforced: the first letters of admin, auditor (r), viewer, metrics and user, and n for nobody
// in particular. A method that is not here fails.
var allowed = map[string]string{
	mcp.Initialize: "arvmun", mcp.Ping: "arvmun", mcp.Discover: "arvmun", mcp.SubscriptionsListen: "arvmun", mcp.SetLevel: "arvmun",
	mcp.ToolsList: "arvmun", mcp.PromptsList: "arvmun", mcp.ResourcesList: "arvmun", mcp.TemplatesList: "arvmun", // each has what its caller may use
	mcp.ResourcesUnsub: "arvmun",
	mcp.ToolsCall:      "au", mcp.PromptsGet: "au", mcp.ResourcesRead: "au", mcp.ResourcesSub: "au", mcp.Complete: "au",
	mcp.SkillsGet: "au", mcp.SkillsList: "arvmun",
	mcp.TasksGet: "", mcp.TasksUpdate: "", mcp.TasksResult: "", mcp.TasksList: "", mcp.TasksCancel: "", // the router authorizes the task's tool call instead
	mcp.SamplingCreate: "", mcp.ElicitationCreate: "", mcp.RootsList: "", // only servers send these
	"vendor/run": "au",
}

func TestEveryMethodIsForTheRolesThatTheTableSays(t *testing.T) {
	rules, change := rulesOf(t)
	change(&fsm.ChangeAccess{Settings: &record.AccessSettings{Mode: record.AccessEnforce}})
	d := newDispatcher(t, nil, anyUpstream, rules)
	for _, method := range append(mcp.Methods(), "vendor/run") {
		if strings.HasPrefix(method, "notifications/") { // they ask for nothing
			continue
		}
		want, ok := allowed[method]
		if !ok {
			t.Errorf("%s has no row in the table of who may do what", method)
		}
		got := ""
		for _, role := range []string{record.RoleAdmin, record.RoleAuditor, record.RoleViewer, record.RoleMetrics, record.RoleUser, ""} {
			caller, letter := exchange.Caller{Principal: record.Principal{Issuer: "i", Subject: "alice"}, Method: "jwt"}, "n"
			if role != "" {
				caller.Method, caller.Roles, letter = "token", []record.HeldRole{{Role: role}}, role[:1]
			}
			if role == record.RoleAuditor {
				letter = "r"
			}
			for _, ref := range []string{`{"type":"ref/prompt","name":"x"}`, `{"type":"ref/resource","uri":"x://x"}`} {
				m := request(t, method, `{"name":"x","uri":"x://x","ref":`+ref+`}`)
				m.Request = &exchange.Request{Caller: caller}
				if _, refused := d.For("files", nil, m); refused == nil && !strings.HasSuffix(got, letter) {
					got += letter
				}
			}
		}
		if got != want {
			t.Errorf("%s is for %q, the table says %q", method, got, want)
		}
	}
}

// A target that was not authorized cannot carry a message that uses an item.
func TestUnauthorizedTargetsCarryOnlyControlMessages(t *testing.T) {
	d := newDispatcher(t, says{result: "{}"}, anyUpstream, nil)
	for method, want := range map[string]bool{mcp.ToolsList: true, mcp.ToolsCall: false, "vendor/run": false} {
		to := ForUpstream("files", false, request(t, method, `{"name":"x"}`).Message)
		if _, err := d.Call(t.Context(), upstream.Caller{}, to, nil); (err == nil) != want {
			t.Errorf("%s: %v", method, err)
		}
	}
}

func TestANodeWithoutALeaderDoesNotGiveAwayWhichServersExist(t *testing.T) {
	rules, change := rulesOf(t)
	change(&fsm.ChangeAccess{
		Settings:  &record.AccessSettings{Mode: record.AccessEnforce},
		PutRoles:  []record.Role{{Name: "role", Permissions: []string{"*"}, Resources: []string{"server/new"}}},
		PutGrants: []record.Grant{{Subject: "anyone", Role: "role"}},
	})
	d := newDispatcher(t, nil, func(alias string) (record.Upstream, error) {
		if alias == "secret" {
			return record.Upstream{Alias: alias}, nil
		}
		return record.Upstream{}, fault.New(fault.Unavailable, "no leader")
	}, rules)
	for alias, want := range map[string]fault.Kind{"secret": fault.NotFound, "nothing": fault.NotFound, "new": fault.Unavailable} {
		q := &exchange.Request{Alias: alias, Caller: exchange.Caller{Principal: record.Principal{Issuer: "i", Subject: "alice"}, Method: "jwt"}}
		if err := d.Enter(q, nil); fault.Of(err) != want {
			t.Errorf("%s: %v, want %v", alias, err, want)
		}
	}
}
