package guardrail

import (
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// A fakeService returns the body of the response to a request.
type fakeService func(r *http.Request) (string, error)

func (s fakeService) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := s(r)
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func TestServiceResponses(t *testing.T) {
	const (
		hook    = `{"webhook":"https://a.example","in":"arguments"`
		changes = hook + `,"may_change":true}`
		results = `{"webhook":"https://a.example","in":"results","may_change":true}`
		authzen = `{"authzen":"https://a.example"}`
	)
	for _, c := range []struct{ spec, response, outcome, want string }{
		{hook + "}", `{"decision":"allow"}`, "allowed", ""},
		{hook + "}", `{"decision":"deny","reason":"no\u202e"}`, "blocked", `(no\\u202e)`},
		{hook + "}", `{"decision":"approve"}`, "held", ""},
		{hook + `,"action":"approve"}`, `{"decision":"deny"}`, "held", ""},
		{hook + "}", `{"decision":"allow","payload":{"a":2}}`, "allowed", `"arguments":{"a":1}`},
		{changes, `{"decision":"allow","payload":{ "a" : 1 }}`, "allowed", ""},
		{changes, `{"decision":"allow","payload":{"a":2,"name":"drop"}}`, "changed", `"arguments":{"a":2,"name":"drop"}`},
		{changes, `{"decision":"allow","item":"drop"}`, "blocked", "only decision, reason and payload"},
		{changes, `{"decision":"allow","payload":{"a":1,"a":2}}`, "blocked", "invalid response"},
		{changes, `{"decision":"allow","payload":[]}`, "blocked", "must be a JSON object"},
		{changes, `{"decision":"allow","payload":{"a":` + strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000) + `}}`, "blocked", "invalid response"},
		{hook + "}", `{}`, "blocked", "could not check this call"},
		{hook + `,"on_error":"allow"}`, `{}`, "allowed", `"action":"error"`},
		{results, `{"decision":"allow","payload":{"content":[],"isError":true}}`, "changed", `"isError":true`},
		{results, `{"decision":"allow","payload":{"content":[],"resultType":"input_required"}}`, "blocked", "same type of message"},
		{results, `{"decision":"approve"}`, "blocked", "The tool ran"},
		{authzen, "{\n \"decision\": true}", "allowed", ""},
		{authzen, `{"decision":false,"context":{"reason":"policy 7"}}`, "blocked", "policy 7"},
		{authzen, `{"decision":"true"}`, "blocked", "invalid response"},
	} {
		s := setOf(t, c.spec)
		s.g.transport = fakeService(func(*http.Request) (string, error) { return c.response, nil })
		test := s.Try(t.Context(), refund(), nil, toolCall(`{"a":1}`), result(`{"content":[]}`))
		if got, _ := strictjson.Marshal(test); test.Outcome != c.outcome || !strings.Contains(string(got), c.want) {
			t.Errorf("%s with %.80s: got %s, want %s with %s", c.spec, c.response, got, c.outcome, c.want)
		}
	}
}

func TestChecksSeeTheWholeRequestForEvents(t *testing.T) {
	const changes = `{"webhook":"https://a.example","in":"arguments","may_change":true}`
	params := `{"name":"paid","arguments":{"a":1},"filter":"` + strings.Repeat("x", 256) + `"}`
	for _, c := range []struct{ spec, payload, outcome, want string }{
		{`{"max_size":"256B","action":"block","in":"arguments"}`, "", "blocked", "the limit is 256"},
		{changes, params, "allowed", `"arguments":{"a":1}`},
		{changes, strings.Replace(params, "1", "2", 1), "changed", `"arguments":{"a":2}`},
		{changes, strings.Replace(params, "paid", "hired", 1), "blocked", "only the arguments"},
		{changes, strings.Replace(params, `{"a":1}`, "7", 1), "blocked", "only the arguments"},
	} {
		s := setOf(t, c.spec)
		s.g.transport = fakeService(func(r *http.Request) (string, error) {
			body, err := io.ReadAll(r.Body)
			if got := mcp.Field(body, "payload"); string(got) != params {
				t.Errorf("the service received %s", got)
			}
			return `{"decision":"allow","payload":` + c.payload + `}`, err
		})
		call := Call{Caller: ann, Server: "crm", What: record.PatternServer}
		test := s.Try(t.Context(), call, nil, mcp.Request(mcp.NumberID(1), mcp.EventsPoll, []byte(params)), nil)
		if got, _ := strictjson.Marshal(test); test.Outcome != c.outcome || !strings.Contains(string(got), c.want) {
			t.Errorf("%s with %.40s: got %s, want %s with %.40s", c.spec, c.payload, got, c.outcome, c.want)
		}
	}
}

// The golden requests are those in docs/format/guardrails.md.
func TestServiceRequests(t *testing.T) {
	const caller = `{"issuer":"https://idp.example","issuer_name":"corp","user":"ann","auth":"jwt","groups":["sales"]}`
	for field, want := range map[string]string{
		"webhook": `{"version":1,"id":"ID","phase":"arguments","kind":"request","caller":` + caller + `,"server":"crm","method":"tools/call","item":"refund","hints":{"read_only":false,"destructive":false},"payload":{"a":1.0}}`,
		"authzen": `{"subject":{"type":"user","id":"ann","properties":` + caller + `},"action":{"name":"tools/call"},"resource":{"type":"tool","id":"crm/refund","properties":{"server":"crm","name":"refund","read_only":false,"destructive":false,"arguments":{"a":1.0}}},"context":{"arguments":{"a":1.0}}}`,
	} {
		s, got := setOf(t, `{"`+field+`":"https://a.example","credential":"key"}`), ""
		s.g.c.IssuerNames = issuerNames
		s.g.readCredential = func(context.Context, string) (string, string, error) { return "X-Key", "a-signing-secret", nil }
		s.g.transport = fakeService(func(r *http.Request) (string, error) {
			if signed, sent := r.Header.Get("Webhook-Signature") != "", r.Header.Get("X-Key") == "a-signing-secret"; signed != (field == "webhook") || sent == signed {
				t.Errorf("%s: headers %v", field, r.Header)
			}
			body, err := io.ReadAll(r.Body)
			got = regexp.MustCompile(`chk_\w+`).ReplaceAllString(string(body), "ID")
			return "", err
		})
		if _, _ = s.Inspect(refundBy(corp, "ann")).DecideRequest(t.Context(), toolCall(`{"a":1.0}`)); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", field, got, want)
		}
	}
}

func TestBreakerStopsCallingAServiceThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, requests, hangs := setOf(t, `{"webhook":"https://a.example"}`), 0, true
		s.g.transport = fakeService(func(r *http.Request) (string, error) {
			if requests++; hangs {
				<-r.Context().Done()
			}
			return `{"decision":"allow"}`, r.Context().Err()
		})
		call := func() error {
			_, err := s.Inspect(refund()).DecideRequest(t.Context(), toolCall(`{}`))
			return err
		}
		for range 3 * failuresToOpen {
			if call() == nil {
				t.Fatal("a call passed without its check")
			}
		}
		if why := s.rules[0].service.failure(); requests != failuresToOpen || !strings.Contains(why, "within 2s") {
			t.Errorf("the service received %d requests, and fails with %q", requests, why)
		}
		hangs = false
		time.Sleep(openFor + time.Second)
		if err := call(); err != nil || s.rules[0].service.failure() != "" {
			t.Errorf("the service has recovered, but: %v", err)
		}
	})
}

const corp = "https://idp.example"

var issuerNames = map[string]string{corp: "corp"}

func refundBy(issuer, user string) Call {
	c := refund()
	c.Caller = new(*ann)
	c.Caller.Principal = record.Principal{Issuer: issuer, Subject: user}
	return c
}

func TestOneUsersArgumentsDoNotDisableTheCheck(t *testing.T) {
	for _, c := range []struct {
		err      error
		size     int
		rejected bool
	}{
		{&webhook.StatusError{Status: 400}, 0, true},
		{&webhook.StatusError{Status: 413}, 0, true},
		{&webhook.StatusError{Status: 422}, 0, true},
		{syscall.EPIPE, largePayload, true},
		{nil, maxPayload, true},
		{&webhook.StatusError{Status: 500}, 0, false},
		{syscall.ECONNRESET, 0, false},
	} {
		s, failure := setOf(t, `{"webhook":"https://a.example","on_error":"allow"}`), c.err
		s.g.transport = fakeService(func(*http.Request) (string, error) { return `{"decision":"deny"}`, failure })
		request := toolCall(`{"a":"` + strings.Repeat("x", c.size) + `"}`)
		blocked := func(user string) bool {
			_, err := s.Inspect(refundBy(corp, user)).DecideRequest(t.Context(), request)
			return err != nil
		}
		for range failuresToOpen + 1 {
			if blocked("eve") != c.rejected || (s.rules[0].service.failure() == "") != c.rejected {
				t.Fatalf("%+v: wrong outcome or alarm", c)
			}
		}
		if failure, request = nil, toolCall(`{}`); !blocked("ann") || !blocked("eve") {
			t.Errorf("%+v: a later call passed without its check", c)
		}
	}
}

func TestOneUserCannotTakeAllSlots(t *testing.T) {
	s := newService(nil, "check")
	for s.acquire(new(capacity.Hold), record.Principal{Subject: "eve"}, "crm") == nil {
	}
	if err := s.acquire(new(capacity.Hold), ann.Principal, "crm"); err != nil {
		t.Error(err)
	}
}

func TestCallerCannotSkipAWorkingCheck(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		ctx      context.Context
		response string
		inFlight int
	}{
		"canceled call":    {ctx: canceled},
		"large response":   {ctx: t.Context(), response: strings.Repeat(" ", maxResponse)},
		"many other calls": {ctx: t.Context(), inFlight: maxUserInFlight},
	} {
		s, call := setOf(t, `{"webhook":"https://a.example","on_error":"allow"}`), refund()
		s.g.transport = fakeService(func(r *http.Request) (string, error) { return c.response + `{"decision":"deny"}`, r.Context().Err() })
		service := s.rules[0].service
		for range c.inFlight {
			_ = service.acquire(new(capacity.Hold), call.Caller.Principal, call.Server)
		}
		if _, err := s.Inspect(call).DecideRequest(c.ctx, toolCall(`{}`)); err == nil || service.failure() != "" {
			t.Errorf("%s: error = %v, failure of the service = %q", name, err, service.failure())
		}
	}
}

func TestFullServiceIsUnavailableDuringAnOutage(t *testing.T) {
	s := newService(nil, "check")
	for s.acquire(new(capacity.Hold), ann.Principal, "crm") == nil {
	}
	for range failuresToOpen {
		s.breaker.record(record.Principal{Subject: "eve"}, io.EOF)
	}
	if err := s.acquire(new(capacity.Hold), ann.Principal, "crm"); err == nil || errors.Is(err, errRejected) {
		t.Errorf("error = %v, want a failure that on_error allow accepts", err)
	}
}

func TestSubjectIDs(t *testing.T) {
	g := newGuardrails(Config{IssuerNames: issuerNames})
	for _, c := range []struct{ issuer, user, plain, qualified string }{
		{corp, "ann", "ann", "corp#ann"},
		{"https://b.example", "ann", "ann", "https://b.example#ann"},
		{record.TokenIssuer, "ann", "mcpraft#ann", "mcpraft#ann"},
		{corp, "mcpraft#ann", "corp#mcpraft#ann", "corp#mcpraft#ann"},
	} {
		if caller := g.summary(new(refundBy(c.issuer, c.user))); caller.subjectID(false) != c.plain || caller.subjectID(true) != c.qualified {
			t.Errorf("%+v: got %s and %s", c, caller.subjectID(false), caller.subjectID(true))
		}
	}
}

func TestWarnings(t *testing.T) {
	secrets := map[string]string{"good": "whsec_" + strings.Repeat("a2V5", 8), "raw": "a-signing-secret", "bad": "whsec_!", "url": "https://a.example?sig=1"}
	e := Environment{Issuers: 2, HasConsoleURL: true, Secret: func(name string) string { return secrets[name] }}
	for _, c := range []struct{ spec, want string }{
		{`{"webhook":"https://a.example","credential":"good"}`, ""},
		{`{"webhook":"https://a.example","credential":"raw"}`, "does not start with whsec_"},
		{`{"authzen":"https://a.example"}`, "same AuthZEN subject ID"},
		{`{"authzen":"https://a.example","credential":"raw","qualified_ids":true}`, ""},
		{`{"action":"approve","notify_url_credential":"url","notify_credential":"bad"}`, "cannot sign"},
		{`{"action":"approve","notify_url_credential":"raw"}`, "does not hold"},
		{`{"action":"approve","notify_format":"teams","notify_credential":"url"}`, ""},
	} {
		if got := strings.Join(e.Warnings(setOf(t, c.spec).rules[0].Guardrail), "; "); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", c.spec, got, c.want)
		}
	}
}

func FuzzWebhookResponse(f *testing.F) {
	f.Add(`{"decision":"allow","payload":{"name":"drop","content":[]}}`)
	f.Add(`{"decision":"deny","reason":"no"}`)
	r := setOf(f, `{"webhook":"https://a.example","may_change":true}`).rules[0]
	f.Fuzz(func(t *testing.T, body string) {
		request := toolCall(`{"a":1}`)
		p := payloadOf(request, kindRequest, mcp.ToolsCall)
		if found, err := parseWebhookResponse(r, &p, []byte(body)); err == nil && found.changed != nil {
			if (strictjson.Rules{Depth: 2 * mcp.Inbound.Depth}).Valid(found.changed) != nil || string(mcp.Field(found.changed, "name")) != `"refund"` {
				t.Fatalf("%s changed the request to %s", body, found.changed)
			}
		}
	})
}
