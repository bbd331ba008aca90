package cluster

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

var requestID = regexp.MustCompile(`request_id":"[^"]*"`)

// TestWhatIsAnsweredByTheBlockIsAnsweredAsOverHTTP asks everything twice, so that what is remembered is compared too.
func TestWhatIsAnsweredByTheBlockIsAnsweredAsOverHTTP(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, tcp := fixture.StartWithTransports(t, 1)
		c.Must("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp")
		fixture.AwaitListed(c, 1)
		for _, path := range []string{"/mcp", "/mcp/find"} {
			l := goclient.DialTCP(t, tcp[0], c.Token, path)
			const hello = `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-03-26"}}`
			l.Ask(hello)
			_, session := goclient.Exchange(c, c.Token, path, hello, http.Header{})
			same := func(text string, header http.Header) {
				t.Helper()
				want, _ := goclient.Exchange(c, c.Token, path, text, header)
				for range 2 {
					if got := l.Ask(text); requestID.ReplaceAllString(got, "") != requestID.ReplaceAllString(want, "") {
						t.Errorf("%s %s:\n%s\nand over HTTP\n%s", path, text, got, want)
					}
				}
			}
			for _, text := range []string{
				`{"jsonrpc":"2.0","id":"p","method":"ping"}`, `{"jsonrpc":"2.0","id":2,"method":"tools/list"}`,
				`{"jsonrpc":"2.0","id":2,"method":"prompts/list","params":{"cursor":"wrong"}}`,
				`[{"jsonrpc":"2.0","id":3,"method":"ping"},{"jsonrpc":"2.0","id":4,"method":"prompts/list"}]`,
				goclient.FindTools("demo__add", ""), goclient.FindTools("demo__nothing", ""), strings.Replace(goclient.FindTools("", ""), `[""]`, "7", 1),
			} {
				same(text, http.Header{"Mcp-Session-Id": {session}})
			}
			same(goclient.FindTools("demo__add", ","+goclient.ModernParams), goclient.ModernHeader("tools/call", "find_tools"))
			same(goclient.FindTools("demo__add", ","+strings.Replace(goclient.ModernParams, "{}", "7", 1)), goclient.ModernHeader("tools/call", "find_tools"))
			for _, method := range []string{"ping", "tools/list"} {
				same(`{"jsonrpc":"2.0","id":5,"method":"`+method+`","params":{`+goclient.ModernParams+`}}`, goclient.ModernHeader(method, ""))
			}
		}
	})
}
