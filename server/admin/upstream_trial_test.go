package admin

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestAConnectionTestIsDeniedLikeAPut(t *testing.T) {
	w := newTeams(t)
	for _, a := range attempts[adminapi.OpPutUpstream] {
		parts := strings.SplitN(a.request, " ", 3)
		got := w.request(w.member(a.who), "POST "+parts[1]+"/test "+parts[2])
		if (got.Code == http.StatusForbidden) != (a.denied != "") || !strings.Contains(got.Body.String(), a.denied) {
			t.Errorf("%s: %s: %d %s; want the denial %q", a.who, a.request, got.Code, got.Body, a.denied)
		}
	}
	w.must(secret, `POST /v1/access {"roles":[{"name":"putter","permissions":["upstreams.put"],"resources":["*"]},{"name":"tester","permissions":["*.test"],"resources":["*"]}]}`)
	for role, want := range map[string]int{"putter": http.StatusOK, "tester": http.StatusForbidden} {
		token := w.as("bot " + role)
		if got := w.request(token, `POST /v1/upstreams/new/test {"transport":"http","url":"https://new.example/mcp"}`); got.Code != want {
			t.Errorf("%s: %d %s", role, got.Code, got.Body)
		}
		if listed := strings.Contains(w.must(token, "GET /v1/me"), `"upstreams.test"`); listed != (want == http.StatusOK) {
			t.Errorf("%s: me.show lists upstreams.test: %t", role, listed)
		}
	}
}

func TestAnInvalidConnectionTestConnectsNowhere(t *testing.T) {
	w := newTeams(t)
	w.api.upstreams.Upstreams = trying(func(_ context.Context, trial upstream.Trial) (upstream.TrialResult, error) {
		t.Errorf("connected to %s", trial.Upstream.URL)
		return upstream.TrialResult{}, nil
	})
	const valid = `{"transport":"http","url":"https://new.example/mcp"`
	for request, want := range map[string]string{
		`x/test {"transport":"http","url":"ftp://new.example"}`:                                  "url",
		`x/test {"transport":"http","url":"https://new.example/mcp?key=HIDDEN#redacted"}`:        "must be complete",
		`x/test {"transport":"stdio","command":"payroll"}`:                                       `"unsupported"`,
		`x/test {"transport":"http","url":"https://team.example","credential":"crm-team-login"}`: "needs a connected account",

		`desk/test ` + valid + `}`:                                                   "a virtual server named desk",
		`x/test ` + valid + `,"header":"X-Key"}`:                                     "secret is missing",
		`x/test ` + valid + `,"header":"Host","secret":"planted"}`:                   "is not a credential",
		`x/test ` + valid + `,"secret":"planted\r\nX: y"}`:                           "not allowed in a header",
		`x/test ` + valid + `,"secret":"planted","credential":"hr"}`:                 "must not be combined",
		`x/test ` + valid + `,"secret":"planted","identity_header":"authorization"}`: "must differ",
	} {
		got := w.request(secret, "POST /v1/upstreams/"+request)
		if body := got.Body.String(); got.Code == http.StatusOK || !strings.Contains(body, want) || strings.Contains(body, "planted") {
			t.Errorf("%s: %d %s; want %q", request, got.Code, body, want)
		}
	}
}

func TestAConnectionTestIsAuditedWithoutItsSecret(t *testing.T) {
	w := newCluster(t)
	var events []string
	w.api.gate.audit = func(o *audit.Operation) { events = append(events, fmt.Sprintf("%+v", *o)) }
	w.must(secret, `POST /v1/upstreams/x/test {"transport":"http","url":"https://new.example/mcp","secret":"planted"}`)
	if len(events) != 1 || !strings.Contains(events[0], "upstreams.test On:upstream/x") || strings.Contains(events[0], "planted") {
		t.Errorf("audit events: %q", events)
	}
}

func TestConcurrentConnectionTestsAreLimited(t *testing.T) {
	const maxTrials = 8
	w := newCluster(t)
	started, release := make(chan struct{}, maxTrials+1), make(chan struct{})
	w.api.upstreams.Upstreams = trying(func(ctx context.Context, _ upstream.Trial) (upstream.TrialResult, error) {
		started <- struct{}{}
		select {
		case <-release:
		case <-ctx.Done():
		}
		return upstream.TrialResult{}, nil
	})
	const request = `POST /v1/upstreams/x/test {"transport":"http","url":"https://new.example/mcp"}`
	var running sync.WaitGroup
	for range maxTrials {
		running.Go(func() { w.request(secret, request) })
		<-started
	}
	if got := w.request(secret, request); !strings.Contains(got.Body.String(), `"overloaded"`) {
		t.Errorf("%d %s", got.Code, got.Body)
	}
	close(release)
	running.Wait()
	w.must(secret, request)
}

type trials struct {
	twoNodes
	try func(context.Context, upstream.Trial) (upstream.TrialResult, error)
}

func trying(try func(context.Context, upstream.Trial) (upstream.TrialResult, error)) trials {
	return trials{try: try}
}

func (t trials) Try(ctx context.Context, trial upstream.Trial) (upstream.TrialResult, error) {
	return t.try(ctx, trial)
}
