package portal

import (
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

// pagesWith returns every variant of the page, with text in each field that a user, a client or a
// server can influence.
func pagesWith(text string) map[string]page {
	servers := []server{
		{Name: text, Initial: text, Detail: text, Exact: text, Connected: true},
		{Name: text, Detail: text, NeedsLogin: true},
		{Name: text, TakesKey: true},
	}
	to, status := link{text, text}, badge{text, "ok", "clock"}
	shown := card{Title: text, Initial: text, Description: text, Contact: to, Step: to, Badges: []badge{status}, Note: text, Tools: []string{text}, ToolCount: 2}
	held := []heldCall{{ID: text, Tool: text, Note: text, Status: status, From: text, Client: text, Guardrails: text, Arguments: text, Decisions: []string{text}, Binding: text}}
	return map[string]page{
		"servers": {Portal: &portal{Directory: &directory{
			All: shown, NoAccess: true, Sections: []section{{text, []card{shown}}}, Pager: pager{Pages: 2, Next: 2, Query: text},
		}}},
		"install": {Title: text, Servers: servers, Clients: []signedInClient{{text, text, text, text}}, Portal: &portal{Install: &installation{
			Clients: []clientSetup{{Text: text}}, Document: text,
		}}},
		"activity":  {Portal: &portal{Activity: &activity{Incomplete: true, Calls: []pastCall{{text, text, text, text, text, status}}}}},
		"approvals": {Portal: &portal{Awaited: []string{text}, Approvals: &approvals{Calls: held, Own: held}}},
		"files": {Portal: &portal{Files: &folder{Trail: []link{to}, First: text, Next: text, Rows: []fileRow{
			{Name: text, Icon: "folder", Open: text},
			{Name: text, Icon: "file", Size: text, Modified: text, Download: text},
			{Name: text, Icon: "off"},
		}}}},
		"no files": {Portal: &portal{Files: &folder{Problem: text, Hint: text}}},
		"console":  {Approval: text, Console: text},
		"no role":  {NoRole: true, Pending: text},
		"consent": {Consent: &consent{
			Client: text, Publisher: text, Returns: text, Server: text, Resource: text, Scopes: []string{text}, Issuers: []string{text}, CSRF: text,
		}},
		"CLI consent": {Consent: &consent{Client: text, CLI: true, Loopback: true, AdminAPI: text}},
		"sign-in":     {SignIn: true, Server: text, Issuers: []link{{text, text}}, Error: text},
		"connections": {List: true, Servers: servers},
		"one server":  {List: true, Server: text, Servers: servers[:1]},
		"offer":       {List: true, Servers: servers, Pending: text},
		"no servers":  {List: true},
		"error":       {Error: text, Hint: text, Server: text},
	}
}

func renderFor(t *testing.T, user string, p page) string {
	t.Helper()
	w := httptest.NewRecorder()
	v := &visit{Pages: &Pages{base: root}, w: w, session: session{CSRF: user}}
	v.caller.Principal = record.Principal{Issuer: user, Subject: user}
	if err := v.render(http.StatusOK, p); err != nil {
		t.Fatal(err)
	}
	return w.Body.String()
}

func TestMarkupIsEscapedInEveryField(t *testing.T) {
	const markup = `"'><img src=x>`
	plain := pagesWith("text")
	for name, p := range pagesWith(markup) {
		got, want := renderFor(t, markup, p), renderFor(t, "text", plain[name])
		for _, delimiter := range []string{"<", ">", `"`, "'"} {
			if strings.Count(got, delimiter) != strings.Count(want, delimiter) {
				t.Errorf("%s: a field adds an unescaped %s", name, delimiter)
			}
		}
		if !strings.Contains(html.UnescapeString(got), markup) {
			t.Errorf("%s: the markup is not shown as text", name)
		}
	}
}

func TestEveryIconIsInTheSprite(t *testing.T) {
	use := regexp.MustCompile(`<use href="#([^"]*)"`)
	for name, p := range pagesWith("text") {
		got := renderFor(t, "text", p)
		for _, icon := range use.FindAllStringSubmatch(got, -1) {
			if !strings.Contains(got, `<symbol id="`+icon[1]+`"`) {
				t.Errorf("%s: the sprite lacks %s", name, icon[1])
			}
		}
	}
}

func TestAConcealedCallShowsItsKind(t *testing.T) {
	for _, kind := range []string{"tool", "prompt", "resource"} {
		if got := pastCallOf(&audit.OwnCall{Kind: kind}, "").Name; got != "An unknown "+kind {
			t.Errorf("%s: got %q", kind, got)
		}
	}
}

func TestAgesUseTheLargestUnit(t *testing.T) {
	for age, want := range map[time.Duration]string{
		-time.Hour: "just now", 0: "just now", time.Minute: "1 minute ago", 150 * time.Minute: "2 hours ago", 47 * time.Hour: "1 day ago", 72 * time.Hour: "3 days ago",
	} {
		if got := ago(time.Now().Add(-age)); got != want {
			t.Errorf("%v: got %q, want %q", age, got, want)
		}
	}
}

func TestTimeLeftIsRounded(t *testing.T) {
	for left, want := range map[time.Duration]string{0: "1 minute left", 8*time.Hour - 2*time.Minute: "8 hours left", day - time.Minute: "1 day left", 7*day - time.Hour: "7 days left"} {
		if got := timeLeft(time.Now().Add(left)); got != want {
			t.Errorf("%v: got %q, want %q", left, got, want)
		}
	}
}

func TestAHintForOperatorsGoesToTheLog(t *testing.T) {
	var log strings.Builder
	w := httptest.NewRecorder()
	v := &visit{Pages: &Pages{c: Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}}, w: w, request: &exchange.Request{ID: "r-1"}}
	failure := fault.New(fault.Unauthenticated, "issuer corp did not confirm your identity").
		WithStep(fault.StepConfigure).
		WithHint("check client_id and client_secret_file under auth.issuers.corp.login")
	if err := v.renderError(page{SignIn: true}, failure); err != nil {
		t.Fatal(err)
	}
	if shown := w.Body.String(); strings.Contains(shown, "client_secret_file") || !strings.Contains(shown, "request ID r-1") || !strings.Contains(log.String(), "client_secret_file") {
		t.Errorf("the page is\n%s\nand the log has %s", shown, &log)
	}
}

func TestArgumentsAreShownExactly(t *testing.T) {
	got := readableJSON("{\"n\":12345678901234567890.10,\"to\":\"a\u202eb\"}")
	if want := "{\n  \"n\": 12345678901234567890.10,\n  \"to\": \"a\\u202eb\"\n}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOnlyAddressesAndHTTPSContactsAreLinks(t *testing.T) {
	for contact, want := range map[string]link{
		"Finance <finance@example.org>": {"Finance", "mailto:finance@example.org"},
		"a?cc=b@example.org":            {"a?cc=b@example.org", "mailto:a%3Fcc=b@example.org"},
		"https://chat.example/it":       {"chat.example", "https://chat.example/it"},
		"javascript:alert(1)":           {Name: "javascript:alert(1)"},
		"#it-help":                      {Name: "#it-help"},
	} {
		if got := contactLink(contact); got != want {
			t.Errorf("%s: got %q, want %q", contact, got, want)
		}
	}
}
