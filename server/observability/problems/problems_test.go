package problems

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func message(method, user, tool string, o exchange.Outcome) *exchange.Message {
	return &exchange.Message{
		Message: mcp.Request(mcp.NumberID(1), method, nil), Began: time.Now(), Server: "crm", Item: tool, Outcome: o,
		Request: &exchange.Request{Caller: exchange.Caller{Principal: record.Principal{Subject: user}}},
	}
}

// A world has two nodes and the upstream crm. Each request is a second after the previous request.
type world struct {
	nodes    [2]*Tracker
	node     int
	upstream adminapi.Upstream
}

func (w *world) send(n int, method, user, tool string, o exchange.Outcome) {
	for range n {
		time.Sleep(time.Second)
		w.nodes[w.node].Message(message(method, user, tool, o))
	}
}

func (w *world) call(n int, user, tool string, o exchange.Outcome) {
	w.send(n, mcp.ToolsCall, user, tool, o)
}

// each sends two calls for each letter of users, and each letter of tools.
func (w *world) each(users, tools string, o exchange.Outcome) {
	for _, user := range users {
		for _, tool := range tools {
			w.call(2, string(user), string(tool), o)
		}
	}
}

func (w *world) account(users string, refresh bool, failure string, own bool) {
	w.upstream.Login = &adminapi.UpstreamLogin{Mode: "personal", Connected: true}
	for _, user := range users {
		time.Sleep(time.Second)
		w.nodes[0].Account("crm", record.Principal{Subject: string(user)}, refresh, failure, own)
	}
}

func failed(code string, status int, reason string) exchange.Outcome {
	return exchange.Outcome{Result: exchange.Failed, Cause: code, UpstreamStatus: status, Error: reason}
}

func TestHealthFollowsOutcomes(t *testing.T) {
	var ok exchange.Outcome
	http500, toolError, badArguments := failed(callcause.HTTPStatus, 500, ""), failed(callcause.ToolError, 0, ""), failed(callcause.RPCError, 0, "-32602")
	for name, test := range map[string]struct {
		run  func(*world)
		want string // "" for no problem
	}{
		"every call": {
			func(w *world) { w.call(50, "a", "x", ok); w.call(30, "b", "x", http500) },
			"20 of the last 20 calls failed. crm responded with HTTP 500. Read the logs",
		},
		"nearly all": {func(w *world) {
			for range 3 {
				w.call(9, "a", "x", http500)
				w.call(1, "a", "x", ok)
			}
		}, "18 of the last 20"},
		"half": {func(w *world) {
			for range 20 {
				w.call(1, "a", "x", ok)
				w.call(1, "a", "x", http500)
			}
		}, "20 of the last 39 calls failed"},
		"a short burst":    {func(w *world) { w.call(4, "a", "x", http500) }, "has errors: 4 in the last minute"},
		"a rare error":     {func(w *world) { w.call(30, "a", "x", ok); w.call(1, "a", "x", http500) }, ""},
		"an unknown cause": {func(w *world) { w.call(5, "a", "x", failed("new", 0, "")) }, "The cause is unknown"},
		"a quiet upstream": {func(w *world) {
			for range 3 {
				time.Sleep(10 * time.Minute)
				w.call(1, "a", "x", http500)
			}
		}, "3 of the last 3 calls"},
		"two nodes fail":         {func(w *world) { w.call(3, "a", "x", http500); w.node++; w.call(3, "a", "x", http500) }, "6 of the last 6"},
		"another node succeeds":  {func(w *world) { w.call(9, "a", "x", http500); w.node++; w.call(3, "a", "x", ok) }, ""},
		"age":                    {func(w *world) { w.call(9, "a", "x", http500); time.Sleep(quietAfter + time.Second) }, ""},
		"a change":               {func(w *world) { w.call(9, "a", "x", http500); w.nodes[0].Reset("crm") }, ""},
		"one user's tool errors": {func(w *world) { w.call(30, "a", "x", toolError) }, ""},
		"one user's arguments":   {func(w *world) { w.each("a", "wxyz", badArguments) }, ""},
		"one user's crashes":     {func(w *world) { w.call(5, "a", "x", http500); w.call(1, "b", "x", ok); w.call(60, "a", "x", http500) }, ""},
		"tool errors of users":   {func(w *world) { w.each("abc", "x", toolError) }, "The tool reported an error"},
		"tool errors of tools":   {func(w *world) { w.each("a", "xyz", toolError) }, "The tool reported an error"},
		"a REST API":             {func(w *world) { w.call(5, "a", "x", failed(callcause.ToolError, 500, "")) }, "HTTP 500"},
		"a missing REST object":  {func(w *world) { w.call(9, "a", "x", failed(callcause.ToolError, 404, "")) }, ""},
		"HTTP 400":               {func(w *world) { w.call(5, "a", "x", failed(callcause.HTTPStatus, 400, "")) }, "HTTP 400"},
		"a shared key":           {func(w *world) { w.call(5, "a", "x", failed(callcause.CredentialRejected, 401, "")) }, "Replace the credential"},
		"one account": {func(w *world) {
			w.account("a", false, "", false)
			w.each("a", "xyz", failed(callcause.LoginRequired, 401, ""))
			w.each("a", "xyz", toolError)
		}, ""},
		"users without accounts": {func(w *world) {
			w.account("a", false, "", false)
			w.each("bcd", "x", failed(callcause.LoginRequired, 0, ""))
		}, ""},
		"all accounts": {func(w *world) {
			w.account("a", false, "", false)
			w.each("abc", "x", failed(callcause.LoginRequired, 401, ""))
		}, "rejects the tokens"},
		"policies": {func(w *world) {
			for _, code := range []string{callcause.Denied, callcause.Canceled, callcause.AwaitingApproval, callcause.InvalidRequest, callcause.UnknownName, callcause.Disabled} {
				w.each("abc", "xyz", failed(code, 0, ""))
			}
			w.each("abc", "xyz", exchange.Outcome{Result: exchange.Refused, Denial: exchange.DeniedRateLimit, Cause: callcause.Overloaded})
		}, ""},
		"connections": {func(w *world) { w.send(3, mcp.Initialize, "a", "", http500); w.call(9, "b", "x", ok) }, "3 of the last 3 connections"},
		"a later response": {func(w *world) {
			w.call(9, "a", "x", failed(callcause.Connect, 0, ""))
			time.Sleep(time.Second)
			w.upstream.Responded = adminapi.TimeOf(time.Now())
		}, ""},
		"cached results": {func(w *world) {
			w.each("abc", "x", http500)
			for range 9 {
				m := message(mcp.ToolsCall, "d", "y", ok)
				m.Cached = true
				w.nodes[0].Message(m)
			}
		}, "6 of the last 6 calls failed. "},
		"an unknown code, for the only user":   {func(w *world) { w.call(9, "a", "x", failed(callcause.RPCError, 0, "-31999")) }, "9 of the last 9 calls failed. "},
		"one user's cursor":                    {func(w *world) { w.send(9, mcp.ToolsList, "a", "", badArguments) }, ""},
		"one user's HTTP 422":                  {func(w *world) { w.each("a", "xyz", failed(callcause.HTTPStatus, 422, "")) }, ""},
		"one user's tool errors at many tools": {func(w *world) { w.each("a", "wxyz", toolError); w.call(1, "b", "x", ok) }, ""},
		"occasional errors of other users": {func(w *world) {
			w.each("bc", "x", ok)
			w.each("b", "x", toolError)
			w.call(15, "a", "x", toolError)
			w.call(1, "c", "x", ok)
			w.call(1, "c", "x", toolError)
		}, ""},
		"an outage behind one user's errors": {func(w *world) {
			w.each("bcd", "x", http500)
			w.call(50, "a", "x", failed(callcause.RPCError, 0, "-32603"))
			w.node++
			w.call(50, "a", "x", badArguments)
		}, "calls failed. crm responded with HTTP 500"},
		"denied exchanges": {func(w *world) {
			w.account("abcabc", false, "access_denied", true)
			w.upstream.Login.Mode = adminapi.LoginExchange
			w.call(1, "d", "x", ok)
		}, ""},
		"logins":           {func(w *world) { w.account("aaa", false, "HTTP 500", false) }, "3 of the last 3 logins failed. The reason: HTTP 500"},
		"one user's login": {func(w *world) { w.account("aaaaa", false, "denied", true) }, ""},
		"refreshes":        {func(w *world) { w.account("abc", true, "invalid_grant", true) }, "token refreshes failed"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &world{nodes: [2]*Tracker{NewTracker(), NewTracker()}, upstream: adminapi.Upstream{Alias: "crm"}}
				test.run(w)
				crm := []string{"crm"}
				list := OfUpstream(&w.upstream, Evidence{Outcomes: slices.Concat(w.nodes[0].Report(crm)["crm"], w.nodes[1].Report(crm)["crm"])})
				if got := fmt.Sprint(list); (len(list) == 0) != (test.want == "") || !strings.Contains(got, test.want) {
					t.Errorf("got %s, want %q", got, test.want)
				}
			})
		})
	}
}

func TestOneUserAloneRaisesOnlyAWarning(t *testing.T) {
	for _, o := range []exchange.Outcome{
		failed(callcause.ToolError, 0, ""), failed(callcause.HTTPStatus, 400, ""), failed(callcause.ProcessExited, 0, ""), failed(callcause.WebPage, 200, ""),
		{Result: exchange.Lost, Cause: callcause.Canceled, Abandoned: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &world{nodes: [2]*Tracker{NewTracker()}, upstream: adminapi.Upstream{Alias: "crm"}}
			w.upstream.SessionMode = record.ModePerPrincipal
			for _, step := range [][2]string{{"a", adminapi.ProblemWarn}, {"b", adminapi.ProblemFail}} {
				w.each(step[0], "xyz", o)
				if list := OfUpstream(&w.upstream, Evidence{Outcomes: w.nodes[0].Report([]string{"crm"})["crm"]}); len(list) != 1 || list[0].Level != step[1] {
					t.Errorf("%+v of %s: got %v, want the level %s", o, step[0], list, step[1])
				}
			}
		})
	}
}

func TestOneUsersProcessDoesNotFailTheUpstream(t *testing.T) {
	exit := func(user uint32) Outcome { return Outcome{User: user, Cause: callcause.ProcessExited} }
	success := Outcome{User: 2, Age: 1000}
	for name, test := range map[string]struct {
		mode     string
		outcomes []Outcome
		down     bool
	}{
		"another user succeeds": {record.ModePerPrincipal, []Outcome{exit(1), success}, false},
		"nobody succeeds":       {record.ModePerPrincipal, []Outcome{exit(1)}, true},
		"two users fail":        {record.ModePerSession, []Outcome{exit(1), exit(3), success}, true},
		"a shared process":      {record.ModeShared, []Outcome{exit(1), success}, true},
	} {
		u := adminapi.Upstream{Health: []adminapi.UpstreamHealth{{InUse: true}, {Failing: true}}}
		u.Transport, u.SessionMode = record.TransportStdio, test.mode
		ExcuseProcess(&u, test.outcomes)
		if _, down := u.Down(); down != test.down {
			t.Errorf("%s: down is %v", name, down)
		}
	}
}

func TestEveryCauseHasANextStep(t *testing.T) {
	for _, code := range append(callcause.All(), "", "new") {
		if !callcause.IsError(code) && code != "" {
			continue
		}
		for _, a := range []Activity{Calls, Connections} {
			sentence, next := explain(&adminapi.Upstream{Alias: "crm"}, Outcome{Activity: a, Cause: code})
			if sentence == "" || !strings.HasPrefix(next.Command, "mcpraft ") || strings.Contains(sentence+next.String(), "{") {
				t.Errorf("%s: %q, %q", code, sentence, next)
			}
		}
	}
}

func TestNextStepFollowsTheSettings(t *testing.T) {
	for want, test := range map[string]struct {
		adminapi.UpstreamSpec
		Outcome
	}{
		"--protocol-version auto":      {adminapi.UpstreamSpec{ProtocolVersion: "2025-06-18"}, Outcome{Cause: callcause.UnsupportedVersion}},
		"--url URL --fallback-url URL": {adminapi.UpstreamSpec{Balance: record.BalanceURLs}, Outcome{Cause: callcause.SessionsLost}},
		"credentials show key":         {adminapi.UpstreamSpec{Credential: "key"}, Outcome{Cause: callcause.CredentialRejected, Status: 401}},
		"upstreams.secrets.key":        {adminapi.UpstreamSpec{SecretRef: "key"}, Outcome{Cause: callcause.ToolError, Status: 401}},
		"--url http://crm.example/mcp": {adminapi.UpstreamSpec{URL: "http://crm.example"}, Outcome{Activity: Connections, Cause: callcause.HTTPStatus, Status: 404}},
		"the API's base URL":           {adminapi.UpstreamSpec{URL: "http://crm.example"}, Outcome{Cause: callcause.ToolError, Status: 404}},
	} {
		if _, next := explain(&adminapi.Upstream{Alias: "crm", UpstreamSpec: test.UpstreamSpec}, test.Outcome); !strings.Contains(next.String(), want) {
			t.Errorf("the next step is %q, want %q", next, want)
		}
	}
}

func TestTrackerIsBoundedAndDoesNotAllocate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, m := NewTracker(), message(mcp.ToolsCall, "a", "x", exchange.Outcome{})
		if n := testing.AllocsPerRun(100, func() { tracker.Message(m) }); n != 0 {
			t.Errorf("a call allocates %v times", n)
		}
		for i := range maxUpstreams + 10 {
			tracker.Account(fmt.Sprint(i), record.Principal{}, false, "", false)
		}
		full := tracker.size.Load()
		time.Sleep(2 * maxAge)
		if tracker.Account("new", record.Principal{}, false, "", false); full != maxUpstreams || tracker.size.Load() != 1 {
			t.Errorf("%d upstreams, and later %d", full, tracker.size.Load())
		}
	})
}

func TestTrackerIsSafeForConcurrentUse(t *testing.T) {
	tracker := NewTracker()
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := range 100 {
				tracker.Message(message(mcp.ToolsCall, "a", "x", exchange.Outcome{}))
				tracker.Message(message(mcp.ToolsCall, "a", "x", failed(callcause.Timeout, 0, "")))
				if n := len(tracker.Report([]string{"crm"})["crm"]); n > 2*window {
					t.Errorf("%d outcomes", n)
				}
				if i%50 == 0 {
					tracker.Reset("crm")
				}
			}
		})
	}
	wg.Wait()
}
