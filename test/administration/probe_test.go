package administration

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A target is a tool as a client names it, and as usage history records it. Without a name, it is the
// listing of the server.
type target struct{ via, name, server, tool string }

var targets = []target{
	{"", "wiki__read", "wiki", "read"},
	{"", "wiki__edit", "wiki", "edit"},
	{"", "billing__refund", "billing", "refund"},
	{"desk", "read", "wiki", "read"},
	{server: "wiki"},
}

// A probe is one credential at one target.
type probe struct {
	holder  string // distinguishes the credentials of one subject
	subject string // ISSUER#NAME
	target
}

// probeAll returns the probes that succeed. Their calls also become recorded uses.
func (s *sequence) probeAll() map[probe]bool {
	allowed := make(map[probe]bool)
	try := func(holder, subject, token string) {
		if !s.authenticates(token) {
			return
		}
		for _, to := range targets {
			if to.name == "" && s.seesListing(token, to.server) || to.name != "" && strings.Contains(s.call(token, to.via, to.name, `{"amount":900}`), done) {
				allowed[probe{holder, subject, to}] = true
			}
		}
	}
	for _, c := range clients {
		try(c.name, issuer+"#"+c.user, c.token("mcp"))
	}
	for i, t := range s.secrets {
		try(fmt.Sprint("secret ", i), "", t.text)
	}
	s.counts["allowed probes"] += len(allowed)
	return allowed
}

// call calls a tool at a virtual server, or at /mcp if via is empty. It returns the response.
func (s *sequence) call(token, via, name, arguments string) string {
	path := "/mcp"
	if via != "" {
		path = "/servers/" + via + path
	}
	body := fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":%s,`+
		`"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`, name, arguments)
	_, text := s.send(token, http.MethodPost, s.cluster.Nodes[0].MCP+path, body,
		"Content-Type", "application/json", "Accept", "application/json, text/event-stream", "Mcp-Protocol-Version", "2026-07-28", "Mcp-Method", "tools/call", "Mcp-Name", name)
	return goclient.UnwrappedBody(text)
}

func (s *sequence) seesListing(token, name string) bool {
	_, text := s.send(token, http.MethodGet, s.cluster.Nodes[0].MCP+"/v0.1/servers", "")
	return strings.Contains(text, "/"+name+`"`)
}

// authenticates reports whether the node accepts a token at all.
func (s *sequence) authenticates(token string) bool {
	status, _ := s.send(token, http.MethodGet, s.cluster.Nodes[0].MCP+"/v0.1/servers", "")
	return status == http.StatusOK
}

func (s *sequence) send(token, method, address, body string, header ...string) (status int, text string) {
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+address, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, strings.Join(s.history, "\n"))
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body) // a truncated response counts as a failure
	return response.StatusCode, string(data)
}
