package upstream_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// rawServerInBubble runs a test with a rawServer in virtual time, to which connections are kept.
func rawServerInBubble(t *testing.T, answer func(call int, id string) (string, func(net.Conn)), test func(t *testing.T, s *rawServer), change ...func(*upstream.TestConfig)) {
	quiet, other, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	defer quiet.Close()
	synctest.Test(t, func(t *testing.T) {
		memory := memnet.New()
		l, err := memory.Host("up.example").Listen(address)
		if err != nil {
			t.Fatal(err)
		}
		config := upstream.TestConfig{Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
			nc, err := memory.Host("node").Dial(ctx, addr)
			return alwaysIdleConn{nc, quiet}, err
		}}
		for _, c := range change {
			c(&config)
		}
		s := serveRaw(t, l, config, answer)
		if err := s.call(); err != nil { // opens a session, and leaves a connection
			t.Fatal(err)
		}
		test(t, s)
	})
}

// An alwaysIdleConn always passes the check of idle connections.
type alwaysIdleConn struct {
	net.Conn
	quiet *os.File
}

func (c alwaysIdleConn) SyscallConn() (syscall.RawConn, error) { return c.quiet.SyscallConn() }

func TestOnlyACallThatWaitsAsksForWhatWaitingNeeds(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		wait := ""
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) { return wait + jsonAnswer("", id, "{}"), nil }, func(t *testing.T, s *rawServer) {
			for _, wait = range []string{"", pause, "", pause} {
				begun, awaited := time.Now(), time.Duration(-1)
				answer, err := s.callAwaiting(func() (context.Context, upstream.Sink, error) {
					awaited = time.Since(begun)
					return t.Context(), nil, nil
				})
				if err != nil || answer.ID() != "1" || string(answer.Result()) != "{}" {
					t.Fatalf("%v, %v", answer, err)
				}
				if wait == "" && awaited >= 0 || wait != "" && (awaited <= 0 || awaited >= pauseTime) {
					t.Errorf("an answer after %d pauses was awaited after %v", len(wait), awaited)
				}
			}
			if conns, calls := s.counts(); conns != 1 || calls != 5 {
				t.Errorf("%d calls on %d connections", calls, conns)
			}
			if s := s.ups.Stats()[0]; s.InUse != 0 || s.Connections != 1 || s.Health[0].Heard == 0 {
				t.Errorf("afterwards: %+v", s)
			}
		})
	})
}

// answers are all that an upstream may say to a call before it has said its result. What
// refuses is said once: what follows is the result.
var answers = map[string]struct {
	say     func(id string) string
	refuses bool
}{
	"JSON": {say: func(id string) string { return jsonAnswer("", id, "{}") }},
	"batch": {say: func(id string) string {
		return jsonText("200 OK", fmt.Sprintf(`[{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"info","data":1}},{"jsonrpc":"2.0","id":%s,"result":{}}]`, id))
	}},
	"stream": {say: func(id string) string {
		text := fmt.Sprintf("data: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/message\",\"params\":{\"level\":\"info\",\"data\":1}}\n\ndata: {\"jsonrpc\":\"2.0\",\"id\":%s,\"result\":{}}\n\n", id)
		return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(text), text)
	}},
	"one event": {say: func(id string) string {
		text := fmt.Sprintf("event: message\ndata: {\"jsonrpc\":\"2.0\",\"id\":%s,\"result\":{}}\n\n", id)
		return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(text), text)
	}},
	"interim":      {say: func(id string) string { return "HTTP/1.1 103 Early Hints\r\n\r\n" + jsonAnswer("", id, "{}") }},
	"lost session": {refuses: true, say: func(string) string { return jsonText("404 Not Found", "session not found") }},
	"redirect": {refuses: true, say: func(string) string {
		return "HTTP/1.1 307 Temporary Redirect\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n"
	}},
	"credential": {refuses: true, say: func(string) string { return jsonText("401 Unauthorized", "") }},
}

func jsonText(status, text string) string {
	return fmt.Sprintf("HTTP/1.1 %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", status, len(text), text)
}

// unlimitedCredentials always has another credential after a rejection.
type unlimitedCredentials struct {
	n    int
	text string // behind its number
}

func (r *unlimitedCredentials) Get(context.Context, string) (header, value string, err error) {
	return "Authorization", fmt.Sprintf("Bearer %d%s", r.n, r.text), nil
}

func (r *unlimitedCredentials) Refused(string, string, string) bool {
	r.n++
	return true
}

func TestAnAnswerMayPauseAtAnyByte(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		for name, a := range answers {
			t.Run(name, func(t *testing.T) {
				at, said := -1, true
				answer := func(_ int, id string) (string, func(net.Conn)) {
					if at < 0 || said && a.refuses {
						return jsonAnswer("", id, "{}"), nil
					}
					said = true
					text := a.say(id)
					if at > len(text) {
						return text, nil
					}
					return text[:at] + pause + text[at:], nil
				}
				rawServerInBubble(t, answer, func(t *testing.T, s *rawServer) {
					for length := len(a.say("1234567890")); at <= length; {
						at++
						said = false
						if s.mu.Lock(); a.refuses { // a probe confirms the rejection, or finds a new URL
							s.nextProbe = strings.Replace(a.say(""), "/other", fmt.Sprint("/other", at), 1)
						}
						s.mu.Unlock()
						_, before := s.counts()
						if answer, err := s.callAwaiting(nil); err != nil || string(answer.Result()) != "{}" {
							t.Fatalf("a pause after %d bytes: %v, %v", at, answer, err)
						}
						if _, calls := s.counts(); a.refuses && calls != before+2 || !a.refuses && calls != before+1 {
							t.Fatalf("a pause after %d bytes: sent %d times", at, calls-before)
						}
					}
				}, func(c *upstream.TestConfig) { c.Credentials = new(unlimitedCredentials) })
			})
		}
	})
}

func TestACallIsSentOnceWhereverItsConnectionBreaks(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		for _, name := range []string{"JSON", "batch", "stream", "one event"} {
			t.Run(name, func(t *testing.T) {
				at := -1
				answer := func(_ int, id string) (string, func(net.Conn)) {
					text := answers[name].say(id)
					if at < 0 {
						return text, nil
					}
					return text[:min(at, len(text))], func(nc net.Conn) { nc.Close() }
				}
				rawServerInBubble(t, answer, func(t *testing.T, s *rawServer) {
					for cut := range strings.Index(answers[name].say("1234567890"), `"result"`) {
						at = cut
						_, before := s.counts()
						if err := s.call(); fault.Of(err) != fault.OutcomeUnknown {
							t.Fatalf("broken after %d bytes: %v", cut, err)
						}
						if _, calls := s.counts(); calls != before+1 {
							t.Fatalf("broken after %d bytes: sent %d times", cut, calls-before)
						}
						if cut > 0 {
							<-s.gone
						}
						time.Sleep(2 * time.Minute) // connections are kept again
						at = -1
						if err := s.call(); err != nil {
							t.Fatal(err)
						}
					}
				})
			})
		}
	})
}

func TestAHeaderThatCannotBeWrittenIsNotWaitedFor(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		shown := new(unlimitedCredentials)
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) { return jsonAnswer("", id, "{}"), nil }, func(t *testing.T, s *rawServer) {
			shown.text = "\r"
			if err := s.call(); fault.Of(err) != fault.Unreachable {
				t.Errorf("%v (%v)", err, fault.Of(err))
			}
			shown.text = ""
			if err := s.call(); err != nil {
				t.Error(err)
			}
		}, func(c *upstream.TestConfig) { c.Credentials = shown })
	})
}

func TestAnAnswerToSomethingElseIsNone(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		other := false
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) {
			if other {
				id = "-1"
			}
			return jsonAnswer("", id, "{}"), nil
		}, func(t *testing.T, s *rawServer) {
			other = true
			if answer, err := s.callAwaiting(nil); fault.Of(err) != fault.OutcomeUnknown {
				t.Errorf("%v, %v", answer, err)
			}
			if _, calls := s.counts(); calls != 2 {
				t.Errorf("the upstream saw %d calls", calls)
			}
		})
	})
}

func TestAnUpstreamHearsThatNobodyCanWait(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		wait := ""
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) { return wait + jsonAnswer("", id, "{}"), nil }, func(t *testing.T, s *rawServer) {
			wait = pause
			_, err := s.callAwaiting(func() (context.Context, upstream.Sink, error) {
				return nil, nil, fault.New(fault.Quota, "too much is open")
			})
			if fault.Of(err) != fault.OutcomeUnknown || !strings.Contains(fault.As(err).Message, "too much is open") {
				t.Errorf("the client is told %v (%v)", err, fault.Of(err))
			}
			gone := errors.New("gone")
			_, err = s.callAwaiting(func() (context.Context, upstream.Sink, error) {
				ctx, cancel := context.WithCancelCause(t.Context())
				cancel(gone)
				return ctx, nil, nil
			})
			if !errors.Is(err, gone) {
				t.Errorf("a call that was cancelled ends with %v", err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			if want := []string{mcp.Initialized, mcp.Cancelled, mcp.Cancelled}; !slices.Equal(s.told, want) {
				t.Errorf("the upstream was told %v, want %v", s.told, want)
			}
			if s := s.ups.Stats()[0]; s.InUse != 0 {
				t.Errorf("afterwards: %+v", s)
			}
		})
	})
}

// A methodSink records the methods of the notifications that it receives.
type methodSink struct {
	upstream.Sink
	heard []string
}

func (s *methodSink) Notification(m *mcp.Message) { s.heard = append(s.heard, m.Method()) }

func TestWhatComesBeforeAQuickAnswerIsHeard(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T) {
		for _, name := range []string{"batch", "stream"} {
			t.Run(name, func(t *testing.T) {
				rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) { return answers[name].say(id), nil }, func(t *testing.T, s *rawServer) {
					sink := new(methodSink)
					if _, err := s.callAwaiting(upstream.Awaiting(t.Context(), sink)); err != nil {
						t.Fatal(err)
					}
					if !slices.Equal(sink.heard, []string{mcp.LogMessage}) {
						t.Errorf("heard %q", sink.heard)
					}
				})
			})
		}
	})
}

// TestASilentCallEndsOnTime runs in virtual time, so the durations are exact.
func TestASilentCallEndsOnTime(t *testing.T) {
	const timeout, ms = 2500 * time.Millisecond, time.Millisecond
	withAndWithoutTLS(t, func(t *testing.T) {
		pauses := 0
		rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) {
			return strings.Repeat(pause, pauses) + jsonAnswer("", id, "{}"), nil
		}, func(t *testing.T, s *rawServer) {
			for _, test := range []struct {
				quietFor, cancelAt time.Duration
				pauses             int
				awaited, ended     time.Duration
				fails              bool
			}{
				{0, time.Hour, 1, 50 * ms, pauseTime, false},
				{100 * ms, time.Hour, 1, 100 * ms, pauseTime, false},
				{time.Minute, time.Hour, 2, 250 * ms, 2 * pauseTime, false},
				{time.Minute, 10 * ms, 1, 250 * ms, 250 * ms, true},
				{time.Minute, 600 * ms, 1, 250 * ms, 600 * ms, true},
				{time.Minute, time.Hour, 3, 250 * ms, timeout, true},
			} {
				if pauses = 0; s.call() != nil {
					t.Fatal("cannot open a connection")
				}
				pauses = test.pauses
				caller, begun, awaited := plainUser("a"), time.Now(), time.Duration(0)
				caller.QuietFor = test.quietFor
				ctx, cancel := context.WithTimeout(t.Context(), test.cancelAt)
				_, calls := s.counts()
				_, err := s.ups.Call(t.Context(), "up", caller, mcp.Request("1", mcp.ToolsCall, []byte(`{"name":"echo"}`)), func() (context.Context, upstream.Sink, error) {
					awaited = time.Since(begun)
					return ctx, nil, nil
				})
				cancel()
				if ended := time.Since(begun); awaited != test.awaited || ended != test.ended || (err != nil) != test.fails {
					t.Errorf("%+v: awaited after %v, and ended after %v with %v", test, awaited, ended, err)
				}
				if _, now := s.counts(); now != calls+1 || s.ups.Stats()[0].InUse != 0 {
					t.Errorf("%+v: sent %d times, with %d slots in use afterward", test, now-calls, s.ups.Stats()[0].InUse)
				}
				time.Sleep(3 * pauseTime)
			}
		}, func(c *upstream.TestConfig) { c.Timeout = timeout })
	})
}

func TestACallThatAStoppingNodeCannotAwaitIsLost(t *testing.T) {
	wait := ""
	rawServerInBubble(t, func(_ int, id string) (string, func(net.Conn)) { return wait + jsonAnswer("", id, "{}"), nil }, func(t *testing.T, s *rawServer) {
		wait = pause
		_, err := s.callAwaiting(func() (context.Context, upstream.Sink, error) {
			return nil, nil, fault.New(fault.Unavailable, "this node is stopping")
		})
		if fault.Of(err) != fault.OutcomeUnknown || !errors.Is(err, mcp.ErrNodeLost) {
			t.Errorf("the call ends with %v", err)
		}
	})
}
