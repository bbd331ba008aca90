package frontend

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// A terminal is a client of TCP that writes what it likes, in virtual time.
type terminal struct {
	net.Conn
	t     *testing.T
	lines *bufio.Reader
}

// A desk is a Frontend at a TCP port in virtual time.
type desk struct {
	*Frontend
	*script
	dial func() *terminal
}

const testBudget = 64 << 20

func atDesk(t *testing.T, test func(*testing.T, *desk), change ...func(*setup)) {
	synctest.Test(t, func(t *testing.T) {
		budget := semaphore.NewWeighted(testBudget)
		d := &desk{script: newScript(t)}
		d.Frontend = newFront(t, &d.fakeHandler, append(change, func(c *setup) { c.Budget = budget })...)
		t.Cleanup(func() {
			n := d.capacity
			if held := unitsInUse(n.Requests, n.ControlMessages, n.RequestMemory, n.MediumResults, n.LargeResults, d.streams.limiter.Limiter); !budget.TryAcquire(testBudget) || held != 0 {
				t.Errorf("something is still held: %d units of capacity, or bytes of the budget", held)
			}
		})
		network := memnet.New()
		l, err := network.Host("node").Listen("node:7443")
		if err != nil {
			t.Fatal(err)
		}
		serveTCP(t, d.Frontend, l, 10)
		d.dial = func() *terminal {
			nc, err := network.Host("client").Dial(t.Context(), "node:7443")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { nc.Close() })
			return &terminal{nc, t, bufio.NewReader(nc)}
		}
		test(t, d)
	})
}

func firstLine(token, endpoint string) string {
	return string(pipe.Opening{ID: "0", Token: token, Endpoint: endpoint}.Message().Bytes())
}

func (d *desk) connect() *terminal {
	c := d.dial()
	c.say(firstLine(goodToken, ""))
	c.hears(`"id":0,"result"`)
	return c
}

func (c *terminal) say(lines ...string) { _, _ = io.WriteString(c, strings.Join(lines, "\n")+"\n") }

func asking(id int, method string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":%q}`, id, method)
}

func (c *terminal) hears(parts ...string) {
	c.t.Helper()
	line, err := c.lines.ReadString('\n')
	for _, part := range parts {
		if !strings.Contains(line, part) {
			c.t.Fatalf("the node says %q, %v; want %q in it", line, err, part)
		}
	}
}

// ends is hears for the last line.
func (c *terminal) ends(parts ...string) {
	c.t.Helper()
	c.hears(parts...)
	if line, err := c.lines.ReadString('\n'); err == nil {
		c.t.Fatalf("the connection goes on with %q", line)
	}
}

func TestAFirstLineThatAdmitsNobodyIsToldWhy(t *testing.T) {
	for first, want := range map[string]string{
		"GET /mcp HTTP/1.1\r":                  "is the client using HTTP",
		asking(4, mcp.Initialize):              `"id":4,"error":{"code":-32600,"message":"the first line does not identify the caller; begin with`,
		firstLine("wrong", ""):                 "the token is not known; get another",
		firstLine(goodToken, "/sse"):           "path /sse not found",
		strings.Repeat("x", 2*pipe.MaxOpening): "the first line has more than 32768 bytes",
	} {
		atDesk(t, func(t *testing.T, d *desk) {
			c := d.dial()
			go c.say(first, asking(1, "count"))
			c.ends(want)
			if n := d.calls.Load(); n != 0 {
				t.Errorf("the handler had %d messages", n)
			}
		})
	}
}

func TestConnectionsWithoutAFirstLineKeepNobodyOut(t *testing.T) {
	atDesk(t, func(t *testing.T, d *desk) {
		began := time.Now()
		var silent []*terminal
		for range 10_000 {
			silent = append(silent, d.dial())
			synctest.Wait()
		}
		d.connect()
		if _, err := silent[len(silent)-10].lines.ReadByte(); err == nil || time.Since(began) > 0 {
			t.Errorf("the tenth newest is kept for %v: %v", time.Since(began), err)
		}
		last := silent[len(silent)-1]
		_, _ = io.WriteString(last, `{"jsonrpc":`)
		if last.hears("did not receive a complete first line within 5s"); time.Since(began) != headerTimeout {
			t.Errorf("after %v", time.Since(began))
		}
	})
}

func TestAMessageHasThirtySecondsAndSilenceAllTheTime(t *testing.T) {
	atDesk(t, func(t *testing.T, d *desk) {
		c := d.connect()
		time.Sleep(time.Hour)
		for _, b := range asking(1, "quick") + "\n" {
			time.Sleep(time.Second / 2)
			_, _ = io.WriteString(c, string(b))
		}
		c.hears(`"id":1,"result"`)
		time.Sleep(time.Hour)
		began := time.Now()
		for range 25 {
			_, _ = io.WriteString(c, " ")
			time.Sleep(time.Second)
		}
		if c.hears("timed out waiting for the rest of a message", "line feed"); time.Since(began) != bodyTimeout {
			t.Errorf("a byte a second was waited for %v", time.Since(began))
		}
	})
}

func TestALineWithoutEndIsCutAtTheLimit(t *testing.T) {
	atDesk(t, func(t *testing.T, d *desk) {
		c := d.connect()
		c.say(`{"jsonrpc":"2.0","id":1,"method":"large","params":{"text":"` + strings.Repeat("x", MaxBody-100) + `"}}`)
		c.hears(`"id":1,"result"`)
		sent := make(chan int64)
		go func() {
			n, _ := io.CopyN(c, endless{}, 1<<30)
			sent <- n
		}()
		c.ends("larger than the limit of 4194304 bytes (mcp.max_request_size)")
		if n := <-sent; n > 2*MaxBody {
			t.Errorf("%d bytes were taken", n)
		}
	})
}

type endless struct{}

func (endless) Read(b []byte) (int, error) { return copy(b, strings.Repeat("x", len(b))), nil }

func TestWhatIsNoMessageGetsItsErrorUpToAThousandInARow(t *testing.T) {
	atDesk(t, func(t *testing.T, d *desk) {
		c := d.connect()
		c.say(`{"jsonrpc":"2.0","id":1,"method":"x","params":{"a":1,"a":2}}`, `{"jsonrpc":"2.0","id":2,"method":7}`)
		c.hears(`"code":-32600`, "cannot parse the message")
		c.hears(`"id":2,"error"`)
		c.say(asking(3, "fine")) // only now, because its response could overtake the errors
		c.hears(`"id":3,"result"`)
		go c.say(strings.Repeat("nonsense\n", 1_000_000))
		for range maxUnreadable {
			c.hears(`"code":-32700`)
		}
		c.ends("cannot parse 1000 consecutive messages")
	})
}

func TestRequestsOfAConnectionAreBounded(t *testing.T) {
	atDesk(t, func(t *testing.T, d *desk) {
		c := d.connect()
		c.say(asking(1, "wait"), asking(1, "other"))
		c.hears(`"id":1,"error":{"code":-32600`, "already in flight")
		c.say(asking(2, "panic"))
		c.hears(`"id":2,"error"`, "internal error")
		c.say(`{"jsonrpc":"2.0","id":"nobody asked","result":{}}`, `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":77}}`)
		synctest.Wait()
		for id := 2; id <= MaxInFlight+1; id++ {
			c.say(asking(id, "wait"))
		}
		c.hears(`"id":1025,"error"`, "maximum of 1024 requests in flight")
		close(d.release)
		for range MaxInFlight {
			c.hears(`"result"`)
		}
		c.say(asking(1, mcp.Initialize), asking(2, mcp.Initialize))
		c.hears(`"id":1,"result"`)
		c.hears(`"id":2,"error"`, "already has a session")
	})
}

func TestABurstOfSubscriptionsIsSetUpAFewAtATime(t *testing.T) {
	atDesk(t, func(t *testing.T, d *desk) {
		c := d.connect()
		for id := range 3 * maxSubscribing {
			c.say(asking(id, mcp.SubscriptionsListen))
		}
		if synctest.Wait(); d.waiting.Load() != maxSubscribing {
			t.Errorf("%d are set up at once", d.waiting.Load())
		}
		close(d.release)
		for range 3 * maxSubscribing {
			c.hears(`"result"`)
		}
	})
}

// pings is a handler that answers them quickly.
type pings struct {
	*fakeHandler
	each func(*exchange.Request)
}

func (p pings) Block(_ context.Context, q *exchange.Request) exchange.Responder {
	if p.each != nil {
		p.each(q)
	}
	return p
}

func (pings) Respond(g *mcp.FastParse) ([]byte, bool) { return []byte("{}"), g.Method == mcp.Ping }

func quickly(c *setup) {
	c.Handler, c.notes = pings{fakeHandler: c.Handler.(*fakeHandler)}, func(string) bool { return false }
}

func TestWhoDoesNotReadIsNotReadAndThenCut(t *testing.T) {
	atDesk(t, func(t *testing.T, d *desk) {
		c, began := d.connect(), time.Now()
		taken := make(chan int)
		go func() {
			block := strings.Repeat(asking(1, mcp.Ping)+"\n", 1000)
			for n := 0; ; n += len(block) {
				if _, err := io.WriteString(c, block); err != nil {
					taken <- n
					return
				}
			}
		}()
		synctest.Wait()
		other := d.connect()
		other.say(asking(1, mcp.Ping))
		other.hears(`"id":1,"result"`)
		if n, after := <-taken, time.Since(began); n > 8<<20 || after < eventTimeout || after > eventTimeout+2*time.Second {
			t.Errorf("%d bytes were read, and the connection ended after %v", n, after)
		}
	}, quickly)
}

func TestQuickAnswersAreCountedAndNotedLikeOthers(t *testing.T) {
	for _, noted := range []bool{false, true} {
		rows := 0
		atDesk(t, func(t *testing.T, d *desk) {
			c := d.connect()
			c.say(asking(1, "wait"), asking(1, mcp.Ping), asking(2, mcp.Ping), asking(3, mcp.Ping))
			c.hears(`"id":1,"error"`)
			c.hears(`"id":2,"result"`)
			c.hears(`"id":3,"result"`)
			synctest.Wait()
			tcp := d.metrics.traffic[transportTCP]
			got := fmt.Sprint(testutil.ToFloat64(d.metrics.messages[mcp.Ping][exchange.OK]), d.Sample().Messages, d.calls.Load(),
				testutil.ToFloat64(tcp.messages[inbound]), testutil.ToFloat64(tcp.bytes[inbound]), testutil.ToFloat64(tcp.messages[outbound]), testutil.ToFloat64(tcp.open))
			if want := "2 3 1 4 164 3 1"; got != want || noted != (rows == 3) {
				t.Errorf("the numbers are %s, want %s; %d have rows", got, want, rows)
			}
		}, quickly, func(c *setup) {
			c.notes, c.ended = func(string) bool { return noted }, func(*exchange.Message, string, string) { rows++ }
		})
	}
}

// authFunc is an Authenticator that a test changes.
type authFunc func() (exchange.Caller, error)

func (f authFunc) Authenticate(context.Context, string, string, string) (exchange.Caller, error) {
	return f()
}

func TestAConnectionHasTheRightsThatItsTokenHasNow(t *testing.T) {
	caller, _ := fakeAuth{}.Authenticate(t.Context(), "", goodToken, "")
	var refused error
	var admin bool
	atDesk(t, func(t *testing.T, d *desk) {
		busy, idle := d.connect(), d.connect()
		busy.say(asking(1, "wait"))
		synctest.Wait()
		caller.Admin = true
		d.Recheck()
		busy.say(asking(2, mcp.Ping))
		busy.hears(`"id":2,"result"`)
		if synctest.Wait(); !admin {
			t.Error("the block was judged by the caller of before")
		}

		refused = fault.New(fault.Unauthenticated, "the token was revoked")
		d.Recheck() // while Run rests
		began := time.Now()
		busy.say(asking(3, mcp.Ping))
		busy.hears(`"id":1,"error"`, "may have been executed", "revoked")
		busy.ends(`{"jsonrpc":"2.0","error"`, "revoked")
		if idle.ends("revoked"); time.Since(began) > time.Second {
			t.Errorf("an idle connection ended after %v", time.Since(began))
		}
	}, func(c *setup) {
		c.Authenticator = authFunc(func() (exchange.Caller, error) { return caller, refused })
		c.Handler = pings{c.Handler.(*fakeHandler), func(q *exchange.Request) { admin = q.Caller.Admin }}
	})
}

func TestAConnectionThatIsToEndFinishesWhatRuns(t *testing.T) {
	expiring := func(c *setup) { c.Authenticator = fakeAuth{expires: time.Now().Add(time.Minute)} }
	for why, end := range map[string]func(*desk){
		"this node is stopping": func(d *desk) { d.LetGo() },
		"has expired":           func(*desk) { time.Sleep(time.Minute) },
	} {
		atDesk(t, func(t *testing.T, d *desk) {
			c := d.connect()
			c.say(asking(1, mcp.Initialize), asking(2, "wait"), asking(3, mcp.SubscriptionsListen))
			c.hears(`"id":1,"result"`)
			synctest.Wait()
			end(d)
			c.hears(`"id":3,`)
			c.say(asking(4, "new"))
			c.hears(`"id":4,"error"`, why)
			close(d.release)
			c.hears(`"id":2,"result"`)
			c.ends(`{"jsonrpc":"2.0","error"`, why)
			if time.Sleep(time.Second); d.sessions.Load() != 0 {
				t.Error("the session outlives its connection")
			}
		}, expiring)
	}
}

func TestConnectionsCountAsStreams(t *testing.T) {
	atDesk(t, func(_ *testing.T, d *desk) {
		d.connect()
		c := d.dial()
		c.say(firstLine(goodToken, ""))
		c.ends("maximum of 1 open streams")
	}, func(c *setup) { c.StreamsPerPrincipal = 1 })
}

func TestWhoGetsAWebSocket(t *testing.T) {
	s := serveAll(t, &newScript(t).fakeHandler)
	upgrade := []string{"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==", "Sec-WebSocket-Protocol", "mcp"}
	for _, c := range []struct {
		path    string
		headers []string
		status  int
		says    string
	}{
		{"/mcp", nil, 101, ""},
		{"/servers/a/mcp/find", []string{"Origin", "http://localhost:3000", "Authorization", "", "Sec-WebSocket-Protocol", "mcp.auth." + goodToken + ", mcp"}, 101, ""},
		{"/mcp", []string{"Origin", "https://foreign.example"}, 403, "allowed_origins"},
		{"/mcp?access_token=" + goodToken, []string{"Authorization", ""}, 400, "tokens in URLs are not accepted"},
		{"/mcp", []string{"Authorization", ""}, 401, "mcp.auth.TOKEN"},
		{"/mcp", []string{"Authorization", "Bearer wrong"}, 401, "not known"},
		{"/mcp", []string{"Sec-WebSocket-Protocol", "mcp, mcp.auth.other"}, 401, "more than one token"},
		{"/mcp", []string{"Sec-WebSocket-Protocol", "graphql-ws"}, 400, "do not include mcp"},
		{"/mcp", []string{"Sec-WebSocket-Version", "8"}, 400, "version"},
	} {
		res, err := http.DefaultClient.Do(s.request(t, http.MethodGet, c.path, "", append(upgrade[:len(upgrade):len(upgrade)], c.headers...)...))
		if err != nil {
			t.Fatal(err)
		}
		if res.StatusCode == http.StatusSwitchingProtocols {
			_, _ = io.WriteString(res.Body.(io.Writer), "\x82\x82\x00\x00\x00\x00{}"+"\x88\x82\x00\x00\x00\x00\x03\xe8") // a binary frame, and the end
			if c.says = "send each message as one text frame"; res.Header.Get("Sec-WebSocket-Protocol") != "mcp" {
				t.Errorf("the subprotocol is %q", res.Header.Get("Sec-WebSocket-Protocol"))
			}
		}
		text, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if res.StatusCode != c.status || !strings.Contains(string(text), c.says) {
			t.Errorf("%s %q: %d %q, want %d with %q", c.path, c.headers, res.StatusCode, text, c.status, c.says)
		}
	}
}

func TestAStoppingNodeSaysGoodbyeOnEveryConnection(t *testing.T) {
	s := serveAll(t, &newScript(t).fakeHandler)
	all := []*remote{s.open(t, "websocket"), s.open(t, "tls"), s.open(t, "sse")}
	s.LetGo()
	for _, r := range all {
		if m := r.next(); !strings.Contains(string(m.Bytes()), `"reason":"unavailable","retryable":true`) {
			t.Errorf("the last message is %s", m.Bytes())
		}
		<-r.Done()
	}
	if err := all[0].Err(); !strings.Contains(err.Error(), "1012") {
		t.Errorf("the WebSocket ends with %v", err)
	}
	s.AwaitConnections(t.Context())
	_, err := pipe.TCP{}.Open(t.Context(), pipe.Options{Endpoint: "tcp://" + s.tcp, Header: pipe.Bearer(goodToken)})
	if _, refused := errors.AsType[*pipe.Refusal](err); !refused {
		t.Errorf("a new connection gets %v", err)
	}
}

// scopedAuth takes any token, for a scope of one principal.
type scopedAuth struct{}

func (scopedAuth) Authenticate(ctx context.Context, _, token, _ string) (exchange.Caller, error) {
	c, err := fakeAuth{}.Authenticate(ctx, "", goodToken, "")
	c.Scopes = []string{token}
	return c, err
}

func TestOnlyWhoOpenedAStreamOfSSEPostsToIt(t *testing.T) {
	s := serveAll(t, &newScript(t).fakeHandler, func(c *setup) { c.Authenticator = scopedAuth{} })
	res, err := http.DefaultClient.Do(s.request(t, http.MethodGet, "/servers/a/sse", ""))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	events := &terminal{t: t, lines: bufio.NewReader(res.Body)}
	events.hears("event: endpoint")
	line, _ := events.lines.ReadString('\n')
	to := strings.TrimSpace(strings.TrimPrefix(line, "data:"))
	for _, c := range []struct {
		path, token string
		status      int
	}{
		{to, "other-scopes", 404},
		{strings.Replace(to, "/a/", "/b/", 1), goodToken, 404},
		{to + "x", goodToken, 404},
		{to, goodToken, 202},
	} {
		if o := s.do(t, http.MethodPost, c.path, asking(c.status, "any"), "Authorization", "Bearer "+c.token); o.StatusCode != c.status {
			t.Errorf("%s with %s: %d %s", c.path, c.token, o.StatusCode, o.text)
		}
	}
	events.hears()
	events.hears("event: message")
	events.hears(`"id":202,"result"`)
}

func TestARequestInABatchCanBeCanceled(t *testing.T) {
	atDesk(t, func(t *testing.T, d *desk) {
		canceled := make(chan struct{})
		d.post = func(context.Context, *exchange.Request, *exchange.Message, exchange.Stream) (exchange.Answer, error) {
			close(canceled)
			return exchange.Answer{}, nil
		}
		d.batch = func(_ context.Context, _ *exchange.Request, list []*exchange.Message, _ exchange.Stream) ([]*mcp.Message, error) {
			select {
			case <-canceled:
				return []*mcp.Message{mcp.Answer(list[0].ID(), nil)}, nil
			case <-time.After(time.Minute):
				return nil, context.DeadlineExceeded
			}
		}
		c := d.connect()
		c.say("["+asking(1, mcp.ToolsCall)+","+asking(2, mcp.ToolsCall)+"]", `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":2}}`)
		c.hears(`"id":1,"result"`)
	})
}
