package e2e

import (
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/oauthtest"
)

// sees opens a page of the portal, and checks its text as wantPage does.
func (u *user) sees(t *testing.T, page string, phrases ...string) webPage {
	t.Helper()
	p, err := u.open(u.c.url+"/connections/-/"+page, nil)
	wantPage(t, p, err, phrases...)
	return p
}

// wantPage checks that a page has each phrase. A phrase that starts with ! must not be in its HTML.
func wantPage(t *testing.T, p webPage, err error, phrases ...string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	for _, phrase := range phrases {
		text, absent := strings.CutPrefix(phrase, "!")
		if strings.Contains(p.text+visibleText(p.text), text) == absent {
			t.Errorf("%s: want %q in: %d %s", p.url, phrase, p.status, visibleText(p.text))
		}
	}
}

func (c *Cluster) mustAll(commands ...string) {
	c.t.Helper()
	for _, command := range commands {
		c.must(strings.Fields(command)...)
	}
}

func TestThePortalShowsOnlyWhatAUserMaySee(t *testing.T) {
	t.Parallel()
	c, _ := startSignInCluster(t, "access.mode=enforce")
	for _, alias := range []string{"wiki", "payroll", "merger"} {
		c.addOpen(alias)
	}
	c.Listed(3)
	editor := c.register("Editor")
	ann, bob := editor.signIn("ann"), editor.signIn("bob")
	c.mustAll(
		"listings put wiki --server wiki --description Handbooks --contact it@example.org --public",
		"listings put payroll --server payroll --description Salaries --request-url https://desk.example/new --visible-to "+corpID("bob"),
		"virtual put helpdesk --tools merger__whoami",
	)
	ann.sees(t, "servers", "You cannot use any server yet", corpID("ann"), "mailto:it@example.org", "!payroll", "!merger", "!helpdesk", "!whoami")
	bob.sees(t, "servers", "Salaries", "https://desk.example/new")
	ann.sees(t, "servers?q=whoami", "No server matches")
	if ann.sees(t, "connect/server/merger").text != ann.sees(t, "connect/server/nothing", "cannot install").text {
		t.Error("a hidden server differs from an unknown server")
	}
	res, err := bearerClient(bob.token).Get("http://" + c.mcp()[2] + "/v0.1/servers/local.mcpraft%2Fpayroll/versions/latest")
	if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusOK {
		t.Errorf("the Registry API with Bob's token: %v, %v", res, err)
	}

	c.mustAll(
		"auth grant user "+corpID("ann")+" --on wiki__whoami --for 210m",
		"auth roles put support --may tools.call --on server/helpdesk", "auth grant support "+corpID("ann"),
	)
	ann.sees(t, "servers?q=handbooks", "3 hours left", "1 tool whoami Install", "!helpdesk", "!cannot use any")
	ann.sees(t, "servers?q=helpdesk", "Ready 1 tool", "!hours left", "!server/merger")
	ann.sees(t, "connect/listing/wiki", "vscode:mcp/install?", "local.mcpraft%2Fwiki", "cursor://", c.url+"/servers/wiki/mcp", "Editor", "!Bearer")

	ann.settles(t, "wiki", fromAnyone)
	ann.call(t.Context(), "wiki", "<img>")
	ann.sees(t, "activity", "wiki__whoami Succeeded", "No tool has this name", "!<img>", "Request ")
	bob.sees(t, "activity", "No recorded calls")

	c.mustAll("upstreams disable wiki", "auth block "+corpID("bob"))
	ann.sees(t, "servers?q=handbooks", "Unavailable", "!Request access")
	bob.settles(t, "wiki", "blocked")
	bob.sees(t, "servers", "!Salaries")
}

func TestThePortalDecidesApprovalsLikeTheAdminAPI(t *testing.T) {
	t.Parallel()
	c, _ := startSignInCluster(t, "mcp.approval_hold=100ms")
	c.addOpen("billing")
	c.addOpen("files")
	editor := c.register("Editor")
	ann, bob, eve, script := editor.signIn("ann"), editor.signIn("bob"), editor.signIn("eve"), c.user("script")
	c.mustAll(
		"guardrails put refunds --on server/billing --action approve",
		"guardrails put deletes --on server/files --action approve --by self",
		"auth roles put approver --may approvals.* --on billing__*",
		"auth grant approver "+corpID("ann"), "auth grant approver "+corpID("bob"),
	)
	link := c.url + "/connections/-/approvals/"
	ann.settles(t, "billing", "a-1")
	ann.settles(t, "files", link+"a-2")
	script.settles(t, "files", link+"a-3")
	allow := func(u *user, id string, phrases ...string) {
		t.Helper()
		var held struct{ Binding string }
		c.RunJSON(&held, "approvals", "show", id)
		form, err := u.open(c.url+"/connections/keys", nil)
		wantPage(t, form, err, "Save key")
		csrf := hiddenField.FindStringSubmatch(form.text)[2]
		p, err := u.open(link+id, url.Values{"csrf": {csrf}, "binding": {held.Binding}, "decision": {"allow"}})
		wantPage(t, p, err, phrases...)
	}
	_, address := startProvider(t, time.Hour).protect(t, oauthtest.Streamable(false))
	c.must("upstreams", "add", "keys", address, "--personal-key", "X-Api-Key", "--wait", "0") // gives every user a form

	eve.sees(t, "approvals", "No call is waiting", "!billing")
	eve.sees(t, "approvals/a-1", "you are not one of its approvers", "!billing")
	allow(eve.user, "a-1", "Permission denied")
	ann.sees(t, "approvals/a-1", "Waiting for 1 approver", "!Allow once")
	allow(ann.user, "a-1", "cannot approve your own call")
	p, err := script.open(c.url+"/connections/-/signin", url.Values{"token": {script.token}, "server": {"-/approvals/a-3"}})
	wantPage(t, p, err, "The requester has to confirm", "!Allow once")
	allow(script, "a-3", "for MCP only") // a model can hold this token

	form := bob.sees(t, "approvals", "1 call waiting", "billing__whoami", "refunds", "!files")
	p, err = bob.submit(form, "decision", "allow", "csrf", "wrong")
	wantPage(t, p, err, "belongs to an earlier sign-in")
	p, err = bob.submit(form, "decision", "allow", "binding", strings.Repeat("1", 32))
	wantPage(t, p, err, "is for another call")
	p, err = bob.submit(form, "decision", "allow")
	wantPage(t, p, err, "Allowed by", "!Allow once")
	ann.wants(t, "billing", fromAnyone)
	c.says(0, "audit ls --user "+corpID("bob"), "approvals.decide")
	c.says(0, "audit ls --user "+corpID("eve"), "approvals.decide")

	phone := c.userWith("ann", "") // signs in on the way to the link
	const signIn = "signin?issuer=corp&server=-%2Fapprovals%2Fa-2"
	phone.sees(t, "approvals/a-2", html.EscapeString(signIn), "API token")
	p, err = phone.submit(phone.sees(t, signIn, "files__whoami"), "decision", "deny", "reason", "wrong file")
	wantPage(t, p, err, "Denied", "wrong file")
	ann.wants(t, "files", "wrong file")
}

func TestApproversWhomThePortalRejectsContinueInTheConsole(t *testing.T) {
	t.Parallel()
	c, _ := startSignInCluster(t)
	delegated := c.must("token", "create", "deputy", "--admin", "--for", corpID("bob"))
	const console = "/console/#/approvals/a-1"
	for token, want := range map[string]string{delegated: console, "wrong": "!" + console} {
		u := c.userWith("bob", "")
		p, err := u.submit(u.sees(t, "approvals/a-1", "API token", "!"+console), "token", token)
		wantPage(t, p, err, want, "!Sign out")
	}
}
