package cluster

import (
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// wantPortalPage opens a page of the portal, and checks its text as wantPage does.
func wantPortalPage(u *logintest.User, t *testing.T, page string, phrases ...string) logintest.Page {
	t.Helper()
	p, err := u.Open(u.C.URL+"/connections/-/"+page, nil)
	wantPage(t, p, err, phrases...)
	return p
}

// wantPage checks that a page has each phrase. A phrase that starts with ! must not be in its HTML.
func wantPage(t *testing.T, p logintest.Page, err error, phrases ...string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	for _, phrase := range phrases {
		text, absent := strings.CutPrefix(phrase, "!")
		if strings.Contains(p.Text+logintest.VisibleText(p.Text), text) == absent {
			t.Errorf("%s: want %q in: %d %s", p.URL, phrase, p.Status, logintest.VisibleText(p.Text))
		}
	}
}

func TestThePortalShowsOnlyWhatAUserMaySee(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := logintest.StartSignInCluster(t, "access.mode=enforce")
		for _, alias := range []string{"wiki", "payroll", "merger"} {
			c.AddOpen(alias)
		}
		fixture.AwaitListed(c.Cluster, 3)
		editor := c.RegisterClient("Editor")
		ann, bob := editor.SignIn("ann"), editor.SignIn("bob")
		c.MustAll(
			"listings put wiki --server wiki --description Handbooks --contact it@example.org --public",
			"listings put payroll --server payroll --description Salaries --request-url https://desk.example/new --visible-to "+logintest.CorpID("bob"),
			"virtual put helpdesk --tools merger__whoami",
		)
		wantPortalPage(ann.User, t, "servers", "You cannot use any server yet", logintest.CorpID("ann"), "mailto:it@example.org", "!payroll", "!merger", "!helpdesk", "!whoami")
		wantPortalPage(bob.User, t, "servers", "Salaries", "https://desk.example/new")
		wantPortalPage(ann.User, t, "servers?q=whoami", "No server matches")
		if wantPortalPage(ann.User, t, "connect/server/merger").Text != wantPortalPage(ann.User, t, "connect/server/nothing", "cannot install").Text {
			t.Error("a hidden server differs from an unknown server")
		}
		res, err := goclient.BearerClient(bob.Token).Get("http://" + c.MCPAddrs()[2] + "/v0.1/servers/local.mcpraft%2Fpayroll/versions/latest")
		if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusOK {
			t.Errorf("the Registry API with Bob's token: %v, %v", res, err)
		}

		c.MustAll(
			"auth grant user "+logintest.CorpID("ann")+" --on wiki__whoami --for 210m",
			"auth roles put support --permissions tools.call --on server/helpdesk", "auth grant support "+logintest.CorpID("ann"),
		)
		wantPortalPage(ann.User, t, "servers?q=handbooks", "3 hours left", "1 tool whoami Install", "!helpdesk", "!cannot use any")
		wantPortalPage(ann.User, t, "servers?q=helpdesk", "Ready 1 tool", "!hours left", "!server/merger")
		wantPortalPage(ann.User, t, "connect/listing/wiki", "vscode:mcp/install?", "local.mcpraft%2Fwiki", "cursor://", c.URL+"/servers/wiki/mcp", "Editor", "!Bearer")

		ann.Settles(t, "wiki", logintest.FromAnyone)
		ann.Call(t.Context(), "wiki", "<img>")
		wantPortalPage(ann.User, t, "activity", "wiki__whoami Succeeded", "No tool has this name", "!<img>", "Request ")
		wantPortalPage(bob.User, t, "activity", "No recorded calls")

		c.MustAll("upstreams disable wiki", "auth block "+logintest.CorpID("bob"))
		wantPortalPage(ann.User, t, "servers?q=handbooks", "Unavailable", "!Request access")
		bob.Settles(t, "wiki", "blocked")
		wantPortalPage(bob.User, t, "servers", "!Salaries")
	})
}

func TestThePortalDecidesApprovalsLikeTheAdminAPI(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := logintest.StartSignInCluster(t, "mcp.approval_hold=100ms")
		c.AddOpen("billing")
		c.AddOpen("drive")
		editor := c.RegisterClient("Editor")
		ann, bob, eve, script := editor.SignIn("ann"), editor.SignIn("bob"), editor.SignIn("eve"), c.User("script")
		c.MustAll(
			"guardrails put refunds --on server/billing --action approve",
			"guardrails put deletes --on server/drive --action approve --by self",
			"auth roles put approver --permissions approvals.* --on billing__*",
			"auth grant approver "+logintest.CorpID("ann"), "auth grant approver "+logintest.CorpID("bob"),
		)
		link := c.URL + "/connections/-/approvals/"
		ann.Settles(t, "billing", "a-1")
		ann.Settles(t, "drive", link+"a-2")
		script.Settles(t, "drive", "only in a client that supports elicitation")
		allow := func(u *logintest.User, id string, phrases ...string) {
			t.Helper()
			var held struct{ Binding string }
			c.RunJSON(&held, "approvals", "show", id)
			form, err := u.Open(c.URL+"/connections/keys", nil)
			wantPage(t, form, err, "Save key")
			csrf := logintest.HiddenField.FindStringSubmatch(form.Text)[2]
			p, err := u.Open(link+id, url.Values{"csrf": {csrf}, "binding": {held.Binding}, "decision": {"allow"}})
			wantPage(t, p, err, phrases...)
		}
		_, address := fakes.StartProvider(t, time.Hour).Protect(t, fakes.Stateful(t))
		c.Must("upstreams", "add", "keys", address, "--personal-key", "X-Api-Key", "--wait", "0") // gives every user a form

		wantPortalPage(eve.User, t, "approvals", "No call is waiting", "!billing")
		wantPortalPage(eve.User, t, "approvals/a-1", "you are not one of its approvers", "!billing")
		allow(eve.User, "a-1", "Permission denied")
		wantPortalPage(ann.User, t, "approvals/a-1", "Waiting for 1 approver", "!Allow once")
		allow(ann.User, "a-1", "cannot approve your own call")
		p, err := script.Open(c.URL+"/connections/-/signin", url.Values{"token": {script.Token}, "server": {"-/approvals/a-3"}})
		wantPage(t, p, err, "An API token cannot confirm", "!Allow once")
		allow(script, "a-3", "for MCP only") // a model can hold this token

		form := wantPortalPage(bob.User, t, "approvals", "1 call waiting", "billing__whoami", "refunds", "!drive")
		p, err = bob.Submit(form, "decision", "allow", "csrf", "wrong")
		wantPage(t, p, err, "belongs to an earlier sign-in")
		p, err = bob.Submit(form, "decision", "allow", "binding", strings.Repeat("1", 32))
		wantPage(t, p, err, "is for another call")
		p, err = bob.Submit(form, "decision", "allow")
		wantPage(t, p, err, "Allowed by", "!Allow once")
		ann.Wants(t, "billing", logintest.FromAnyone)
		c.Says(0, "audit ls --user "+logintest.CorpID("bob"), "approvals.decide")
		c.Says(0, "audit ls --user "+logintest.CorpID("eve"), "approvals.decide")

		phone := c.UserWith("ann", "") // signs in on the way to the link
		const signIn = "signin?issuer=corp&server=-%2Fapprovals%2Fa-2"
		wantPortalPage(phone, t, "approvals/a-2", html.EscapeString(signIn), "API token")
		p, err = phone.Submit(wantPortalPage(phone, t, signIn, "drive__whoami"), "decision", "deny", "reason", "wrong file")
		wantPage(t, p, err, "Denied", "wrong file")
		ann.Wants(t, "drive", "wrong file")
	})
}

func TestApproversWhomThePortalRejectsContinueInTheConsole(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, _ := logintest.StartSignInCluster(t)
		delegated := c.Must("token", "create", "deputy", "--admin", "--for", logintest.CorpID("bob"))
		const console = "/console/#/approvals/a-1"
		for token, want := range map[string]string{delegated: console, "wrong": "!" + console} {
			u := c.UserWith("bob", "")
			p, err := u.Submit(wantPortalPage(u, t, "approvals/a-1", "API token", "!"+console), "token", token)
			wantPage(t, p, err, want, "!Sign out")
		}
	})
}
