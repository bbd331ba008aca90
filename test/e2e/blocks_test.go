package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/server/pipe"
)

// A liner is a client of TCP.
type liner struct {
	net.Conn
	lines *bufio.Reader
}

func dialLiner(t *testing.T, addr, token, endpoint string) *liner {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	l := &liner{nc, bufio.NewReader(nc)}
	if answer := l.ask(string(pipe.Opening{ID: "0", Token: token, Endpoint: endpoint}.Message().Bytes())); !strings.Contains(answer, `"result"`) {
		t.Fatalf("the first line gets %q", answer)
	}
	return l
}

// ask sends a line and gives the next; "" if the connection has ended.
func (l *liner) ask(line string) string {
	fmt.Fprintln(l, line)
	answer, _ := l.lines.ReadString('\n')
	return strings.TrimSpace(answer)
}

const modernParams = `"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}`

func finding(tool, more string) string {
	return `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"find_tools","arguments":{"names":["` + tool + `"]}` + more + `}}`
}

// overHTTP gives the answer to a message over HTTP, and the session that it opens.
func (c *Cluster) overHTTP(token, path, text string, header http.Header) (answer, session string) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, "http://"+c.nodes[0].mcp+path, strings.NewReader(text))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header = header
	a, err := bearerClient(token).Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer a.Body.Close()
	all, _ := io.ReadAll(a.Body)
	return string(all), a.Header.Get("Mcp-Session-Id")
}

func modernHeader(method, name string) http.Header {
	return http.Header{"Mcp-Protocol-Version": {modernEra}, "Mcp-Method": {method}, "Mcp-Name": {name}}
}

var requestID = regexp.MustCompile(`request_id":"[^"]*"`)

// TestWhatIsAnsweredByTheBlockIsAnsweredAsOverHTTP asks everything twice, so that what is remembered is compared too.
func TestWhatIsAnsweredByTheBlockIsAnsweredAsOverHTTP(t *testing.T) {
	t.Parallel()
	c, tcp := startWithTransports(t, 1)
	c.must("upstreams", "add", "demo", startCounted(t).URL+"/mcp")
	c.Listed(1)
	for _, path := range []string{"/mcp", "/mcp/find"} {
		l := dialLiner(t, tcp[0], c.token, path)
		const hello = `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-03-26"}}`
		l.ask(hello)
		_, session := c.overHTTP(c.token, path, hello, http.Header{})
		same := func(text string, header http.Header) {
			t.Helper()
			want, _ := c.overHTTP(c.token, path, text, header)
			for range 2 {
				if got := l.ask(text); requestID.ReplaceAllString(got, "") != requestID.ReplaceAllString(want, "") {
					t.Errorf("%s %s:\n%s\nand over HTTP\n%s", path, text, got, want)
				}
			}
		}
		for _, text := range []string{
			`{"jsonrpc":"2.0","id":"p","method":"ping"}`, `{"jsonrpc":"2.0","id":2,"method":"tools/list"}`,
			`{"jsonrpc":"2.0","id":2,"method":"prompts/list","params":{"cursor":"wrong"}}`,
			`[{"jsonrpc":"2.0","id":3,"method":"ping"},{"jsonrpc":"2.0","id":4,"method":"prompts/list"}]`,
			finding("demo__add", ""), finding("demo__nothing", ""), strings.Replace(finding("", ""), `[""]`, "7", 1),
		} {
			same(text, http.Header{"Mcp-Session-Id": {session}})
		}
		same(finding("demo__add", ","+modernParams), modernHeader("tools/call", "find_tools"))
		same(finding("demo__add", ","+strings.Replace(modernParams, "{}", "7", 1)), modernHeader("tools/call", "find_tools"))
		for _, method := range []string{"ping", "tools/list"} {
			same(`{"jsonrpc":"2.0","id":5,"method":"`+method+`","params":{`+modernParams+`}}`, modernHeader(method, ""))
		}
	}
}

// TestNoMessageGetsPastARuleThatIsInForce keeps 1,024 connections busy while a right, the tool and the token are
// taken away. What is sent after the node has refused the same over HTTP must be refused.
func TestNoMessageGetsPastARuleThatIsInForce(t *testing.T) {
	c, tcp := startWithTransports(t, 1)
	c.must("upstreams", "add", "demo", startCounted(t).URL+"/mcp")
	c.Listed(1)
	c.must("auth", "mode", "enforce")
	c.must("auth", "roles", "put", "adder", "--on", "server/demo")
	token := c.must("token", "create", "worker", "--role", "adder")
	text, shown := finding("demo__add", ","+modernParams), []byte("Adds two numbers")
	allowed := func() bool {
		answer, _ := c.overHTTP(token, "/mcp/find", text, modernHeader("tools/call", "find_tools"))
		return strings.Contains(answer, string(shown))
	}
	eventually(t, "the tool may be used", allowed)

	const connections, batch = 1024, 2
	var phase, through, refused, leaks atomic.Int64 // a phase is odd while the tool is known to be taken away
	var all sync.WaitGroup
	for range connections {
		l := dialLiner(t, tcp[0], token, "/mcp/find")
		all.Go(func() {
			for block := bytes.Repeat([]byte(text+"\n"), batch); ; {
				sent := phase.Load()
				_, _ = l.Write(block)
				for range batch {
					switch answer, err := l.lines.ReadBytes('\n'); {
					case err != nil:
						return
					case !bytes.Contains(answer, shown):
						refused.Add(1)
					case sent%2 == 1 && sent == phase.Load():
						leaks.Add(1)
					default:
						through.Add(1)
					}
				}
			}
		})
	}
	goesOn := func(n *atomic.Int64) {
		t.Helper()
		from := n.Load()
		eventually(t, "the load goes on", func() bool { return n.Load() > from+3*connections*batch || leaks.Load() > 0 })
	}
	takeAway := func(command ...string) {
		t.Helper()
		goesOn(&through)
		c.must(command...)
		eventually(t, "it is in force", func() bool { return !allowed() })
		phase.Add(1)
	}
	giveBack := func(command ...string) {
		t.Helper()
		goesOn(&refused)
		phase.Add(1)
		c.must(command...)
	}
	takeAway("auth", "roles", "put", "adder", "--on", "demo__echo")
	giveBack("auth", "roles", "put", "adder", "--on", "server/demo")
	takeAway("tools", "hide", "demo__add")
	giveBack("tools", "unhide", "demo__add")
	takeAway("token", "revoke", "worker")
	all.Wait() // every connection has ended
	if n := leaks.Load(); n > 0 {
		t.Errorf("%d of %d messages got past a rule", n, through.Load()+refused.Load())
	}
}
