package admin

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// previewOf returns the preview of a request, which is written as for teams.request.
func (c testCluster) previewOf(request string) string {
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	spec := adminapi.PreviewSpec{Method: method, Path: path, Body: json.RawMessage(body)}
	if method == "SET" {
		spec.Method = http.MethodPut
		spec.IfMatch, _ = adminapi.ParseETag(c.do(c.t, http.MethodGet, path, "").Header().Get("Etag"))
	}
	encoded, err := json.Marshal(spec)
	if err != nil {
		c.t.Fatal(err)
	}
	return "POST /v1/preview " + string(encoded)
}

// preview returns the preview of a request, and checks that the preview writes nothing.
func (c testCluster) preview(token, request string) adminapi.Preview {
	c.t.Helper()
	before := c.revision()
	preview := decoded[adminapi.Preview](c.t, c.must(token, c.previewOf(request)))
	if c.revision() != before {
		c.t.Errorf("the preview of %s changed the state", request)
	}
	return preview
}

// commit applies a command as the node.
func (c testCluster) commit(command fsm.Command) {
	c.replica.(*solo.Replica).Must(c.t, record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}, command)
}

// addAccounts adds an upstream with personal keys, and connects the users of some API tokens.
func (c testCluster) addAccounts(alias string, tokens ...string) {
	c.must(secret, fmt.Sprintf(`PUT /v1/credentials/%s {"kind":"key","login":{"origins":["https://%[1]s.example"]}}`, alias))
	c.must(secret, fmt.Sprintf(`PUT /v1/upstreams/%s {"transport":"http","url":"https://%[1]s.example/mcp","credential":"%[1]s"}`, alias))
	view := c.state()
	defer view.Close()
	credential, err := view.Credential(0, alias)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, name := range tokens {
		key := record.ConnectionKey{Credential: alias, User: record.Principal{Issuer: record.TokenIssuer, Subject: name}}
		tokens := record.Tokens{Sealed: []byte("sealed")}
		c.commit(&fsm.PutConnection{Connection: record.Connection{Key: key, Generation: credential.Login.Generation, Tokens: tokens}})
	}
}

func sentences(list []adminapi.Consequence) string {
	var lines []string
	for _, consequence := range list {
		lines = append(lines, consequence.Effect+": "+consequence.Message)
	}
	return strings.Join(lines, "\n")
}

func listCRM(c testCluster) {
	c.lists(c.t, "crm", []datadriven.CmdArg{{Key: "tools", Vals: []string{"delete", "search"}}})
}

func TestARequestAndARevertHaveTheSameConsequences(t *testing.T) {
	const (
		limit     = `/v1/limits/l {"window":"1m","limit":`
		guardrail = `/v1/guardrails/g {"action":"block","on":`
		firewall  = `PUT /v1/firewall {"default":"allow","rules":[{"action":"deny","protocol":"tcp","source":`
		grant     = `POST /v1/access {"grants":[{"subject":"corp#al","role":"user"`
		role      = `POST /v1/access {"roles":[{"name":"r","permissions":["tools.call"],"resources":`
		listed    = `SET /v1/upstreams/crm {"transport":"http","url":"https://example.com/mcp"`
	)
	// Each case makes its changes, and then undoes the last of them.
	for _, test := range []struct {
		changes    []string
		undo, want string
	}{
		{[]string{addToken}, "DELETE /v1/tokens/bot", "token_revoked: token bot is revoked: its clients lose access, and it cannot be restored"},
		{[]string{addKey}, "DELETE /v1/credentials/key", "secret_lost: the secret of credential key is deleted, and a revert cannot restore it"},
		{[]string{listed + `,"disabled":true}`, listed + "}"}, `PATCH /v1/upstreams/crm {"disabled":true}`, "tools_lost: clients lose access to server crm and its 2 tools: crm__delete, crm__search"},
		{[]string{listed + `,"pin":"everything"}`}, listed + `,"pin":"report"}`, "enforcement_weakened: new and changed definitions of server crm reach clients without a review"},
		{[]string{`PUT /v1/virtuals/v {"items":[{"of":"tool/crm/search"}]}`}, "DELETE /v1/virtuals/v", "tools_lost: clients lose access to virtual server v and its 1 tool: search"},
		{[]string{hide("tool/crm/delete", false)}, hide("tool/crm/delete", true), "enforcement_weakened: clients can use 1 hidden tool again: crm__delete"},
		{[]string{`POST /v1/access {"settings":{"mode":"enforce"}}`}, `POST /v1/access {"settings":{"mode":"open"}}`, "enforcement_weakened: the access mode becomes open: every authenticated client can use every tool, except API tokens that have roles"},
		{[]string{blockUser}, `POST /v1/access {"remove":{"blocks":["user:corp#al"]}}`, "enforcement_weakened: the block of subject user:corp#al is lifted"},
		{[]string{grant + `,"on":["server/crm"]}]}`}, `POST /v1/access {"remove":{"grants":[{"subject":"corp#al","role":"user"}]}}`, "access_lost: subject user:corp#al loses the role user on server/crm"},
		{[]string{grant + "}]}", grant + `,"on":["server/crm"]}]}`}, grant + "}]}", ""},
		{[]string{role + `["*"]}]}`, role + `["*","!server/crm"]}]}`}, role + `["*"]}]}`, "enforcement_weakened: role r loses 1 exclusion: server/crm"},
		{[]string{`PUT /v1/settings/audit {"calls":true}`}, `PUT /v1/settings/audit {}`, "enforcement_weakened: the audit log no longer records calls"},
		{[]string{`PUT /v1/settings/audit {"keep_for":"24h"}`, `PUT /v1/settings/audit {}`}, `PUT /v1/settings/audit {"keep_for":"24h"}`, "events_deleted: audit events that are older than 1d are deleted"},
		{[]string{`PUT /v1/settings/audit {"calls":true,"rules":[{"on":["server/crm"],"level":"none"}]}`, `PUT /v1/settings/audit {"calls":true}`}, `PUT /v1/settings/audit {"calls":true,"rules":[{"on":["server/crm"],"level":"none"}]}`, "enforcement_weakened: the audit log can miss requests that its rules recorded"},
		{[]string{firewall + `"198.51.100.0/24"}]}`}, `SET /v1/firewall {"default":"allow"}`, "enforcement_weakened: the firewall can allow connections that it denied"},
		{[]string{firewall + `"198.51.100.0/24"}]}`, `SET /v1/firewall {"default":"allow"}`}, strings.Replace(firewall, "PUT", "SET", 1) + `"198.51.100.0/24"}]}`, ""},
		{[]string{"PUT " + limit + "1}"}, "DELETE /v1/limits/l", "enforcement_weakened: rate limit l no longer limits calls"},
		{[]string{"PUT " + limit + "2}", "SET " + limit + "1}"}, "SET " + limit + "2}", "enforcement_weakened: rate limit l can allow calls that it rejected"},
		{[]string{"PUT " + limit + "1}", "SET " + limit + "2}"}, "SET " + limit + "1}", ""},
		{[]string{"PUT " + guardrail + `["*"]}`}, "DELETE /v1/guardrails/g", "enforcement_weakened: guardrail g no longer checks calls"},
		{[]string{"PUT " + guardrail + `["server/crm"]}`, "SET " + guardrail + `["*"]}`}, "SET " + guardrail + `["server/crm"]}`, "enforcement_weakened: guardrail g can allow calls that it acted on"},
		{[]string{`PUT /v1/sources/official {"url":"https://registry.example"}`}, "DELETE /v1/sources/official", "other: searches and update checks go to the public registry at " + record.OfficialSourceURL},
	} {
		t.Run(test.undo, func(t *testing.T) {
			c := newCluster(t)
			listCRM(c)
			id := c.change(test.changes...)
			preview := c.preview(secret, test.undo)
			if got := sentences(preview.Consequences); got != test.want || preview.Rejection != nil {
				t.Errorf("the preview has %q and the rejection %v, want %q", got, preview.Rejection, test.want)
			}
			plan := decoded[adminapi.Plan](t, c.must(secret, "POST /v1/audit/rows/"+id+`/revert {"dry_run":true}`))
			if got := sentences(plan.Consequences); got != test.want {
				t.Errorf("the revert has %q, want %q", got, test.want)
			}
		})
	}
}

func TestAccountsAreConsequencesButNoPartOfTheDigest(t *testing.T) {
	c := newCluster(t)
	c.apply(team, doc("token", "bot", tokenSpec("a", "")))
	replaced := doc("token", "bot", tokenSpec("b", ""))
	before := c.apply(adminapi.ApplySpec{Owner: "team", DryRun: true}, replaced)
	c.addAccounts("desk", "bot", "ann")
	applied := c.apply(adminapi.ApplySpec{Owner: "team", Plan: before.Digest}, replaced)
	const want = "accounts_disconnected: the user of token bot loses 1 connected account, which only a new sign-in restores: desk\n" +
		"token_revoked: the old secret of token bot stops working, and cannot be restored"
	if got := sentences(applied.Consequences); got != want {
		t.Errorf("the apply has %q, want %q", got, want)
	}
}

func TestAPreviewNamesOnlyWhatTheCallerSees(t *testing.T) {
	c := newCluster(t)
	listCRM(c)
	c.apply(adminapi.ApplySpec{Owner: "team"}, doc("token", "bot", tokenSpec("a", `,"roles":[{"role":"narrow"}]`)),
		doc("role", "narrow", `{"permissions":["tokens.rotate","upstreams.remove","credentials.remove"],"resources":["*"]}`))
	c.must(secret, `PUT /v1/virtuals/merger {"items":[{"of":"tool/crm/*"}]}`)
	narrow := c.as("dan narrow")
	if got := sentences(c.preview(narrow, "DELETE /v1/upstreams/crm").Consequences); got != "tools_lost: clients lose access to server crm" {
		t.Errorf("a caller who sees no tools gets %q", got)
	}
	c.addAccounts("desk", "ann")
	c.must(secret, "DELETE /v1/upstreams/desk")
	hidden := c.preview(narrow, "DELETE /v1/credentials/desk").Consequences
	if len(hidden) != 1 || hidden[0].Count != 0 || hidden[0].Items != nil || strings.Contains(hidden[0].Message, "ann") {
		t.Errorf("a caller who sees no accounts gets %+v", hidden)
	}
	shown := c.preview(secret, "DELETE /v1/credentials/desk").Consequences
	ann := adminapi.AffectedItem{Name: "token/ann", User: &adminapi.Principal{Issuer: record.TokenIssuer, Subject: "ann"}}
	if len(shown) != 1 || !shown[0].Irreversible || !reflect.DeepEqual(shown[0].Items, []adminapi.AffectedItem{ann}) {
		t.Errorf("an administrator gets %+v", shown)
	}
	denied := c.preview(c.as("eve viewer"), "DELETE /v1/upstreams/crm")
	if fault.Of(denied.Err()) != fault.Forbidden || len(denied.Consequences) > 0 {
		t.Errorf("a viewer gets %+v", denied)
	}
}

func TestAPreviewForeseesRejections(t *testing.T) {
	c := newCluster(t)
	c.apply(team, doc("limit", "owned", `{"limit":1,"window":"1m"}`))
	c.change(addKey, "PUT "+crmURL+`,"credential":"key"}`)
	for _, request := range []string{"DELETE /v1/limits/owned", "DELETE /v1/limits/missing", "DELETE /v1/credentials/key", addCRM} {
		foreseen := c.preview(secret, request).Rejection
		actual := decoded[adminapi.ErrorBody](t, c.request(secret, request).Body.String()).Error
		if foreseen == nil || foreseen.Code != actual.Code || foreseen.Message != actual.Message {
			t.Errorf("%s: the preview has %+v, want %+v", request, foreseen, actual)
		}
	}
	for _, request := range []string{"POST /v1/upstreams/crm/restart", "GET /v1/upstreams/crm", "POST /v1/apply {}", "POST /v1/preview {}", "DELETE /v1/tokens/"} {
		c.fails(secret, c.previewOf(request), "cannot preview")
	}
	c.fails(secret, c.previewOf("DELETE tokens"), "invalid path")
	c.fails(secret, c.previewOf("DELETE /v1/limits/owned?all=true"), "unknown parameter")
}

func TestARejectionForFilesNamesTheirUsers(t *testing.T) {
	c := newCluster(t)
	c.commit(&fsm.PutUpstream{Upstream: record.Upstream{
		Alias: "notes", Transport: record.TransportStdio, Command: "notes", SessionMode: record.ModePerPrincipal, Files: record.FilesKeep,
	}})
	created := c.latestChange("")
	for i := range adminapi.MaxAffectedItems + 2 {
		user := record.Principal{Issuer: record.TokenIssuer, Subject: fmt.Sprint("user-", i)}
		c.commit(&fsm.BindFiles{Files: record.Files{ID: record.FilesID{Alias: "notes", User: user}, Node: solo.Node, Home: true}})
	}
	preview := c.preview(secret, "DELETE /v1/upstreams/notes")
	if preview.Rejection == nil || len(preview.Consequences) != 1 {
		t.Fatalf("the preview is %+v", preview)
	}
	files := preview.Consequences[0]
	if files.Effect != adminapi.EffectFilesLost || files.Count != adminapi.MaxAffectedItems+2 || len(files.Items) != adminapi.MaxAffectedItems {
		t.Errorf("the files are %+v", files)
	}
	c.fails(secret, revertOf(created), "server notes has files that would be lost: token/user-")
}

func TestTheLeastSevereConsequencesAreOmitted(t *testing.T) {
	c := newCluster(t)
	documents := []adminapi.Document{crm, doc("token", "bot", tokenSpec("a", ""))}
	for i := range adminapi.MaxConsequences {
		documents = append(documents, doc("limit", fmt.Sprint("l", i), `{"limit":1,"window":"1m"}`))
	}
	c.apply(team, documents...)
	list := c.apply(pruning, crm).Consequences
	last := list[len(list)-1]
	if len(list) != adminapi.MaxConsequences || list[0].Effect != adminapi.EffectTokenRevoked || last.Effect != adminapi.EffectOmitted || last.Count != 2 {
		t.Errorf("the plan has %d consequences, from %+v to %+v", len(list), list[0], last)
	}
}
