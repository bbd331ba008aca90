package scripttest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/access"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// crmTools are those of the server in the guide.
const crmTools = `{"tools":[{"name":"search","inputSchema":{"type":"object"}},{"name":"delete_account","inputSchema":{"type":"object"}}]}`

// newCRM is an MCP server with the tools that the guide names.
func newCRM(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			ID     json.RawMessage
			Method string
		}
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil || request.ID == nil {
			w.WriteHeader(http.StatusAccepted)
			return
		}
		answer := map[string]string{
			"initialize": `{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"crm","version":"1"}}`,
			"tools/list": crmTools,
			"tools/call": `{"content":[{"type":"text","text":"done"}]}`,
			"ping":       `{}`,
		}[request.Method]
		w.Header().Set("Content-Type", "application/json")
		if answer == "" {
			fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"no such method"}}`, request.ID)
			return
		}
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, request.ID, answer)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// TestTheGuideToAccessWorksAsItIsWritten gives sales the server crm as docs/guides/access.md says, and asks as Alice
// of sales, as Bob of support, and as Prometheus.
func TestTheGuideToAccessWorksAsItIsWritten(t *testing.T) {
	t.Parallel()
	lines := regexp.MustCompile(`(?m)^(mcpraft .+)$`).FindAllStringSubmatch(guide(t, "guides/access.md", "## Give a group access to a server"), -1)
	if len(lines) != 4 {
		t.Fatalf("the guide has %d commands, want four", len(lines))
	}
	file, addr := clitest.WriteNode(t, false)
	secret := filepath.Join(filepath.Dir(file), "secret")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	issuer := fmt.Sprintf("auth: {issuers: {corp: {issuer: 'https://idp.example', audience: [gateway], secret_file: %q}}, ", secret)
	text = []byte(strings.Replace(string(text), "auth: {", issuer, 1) + "upstreams: {allow_private: true}\n")
	if err := os.WriteFile(secret, []byte(clitest.Token), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	defer startServer(t, file)()
	mcpAddr := regexp.MustCompile(`mcp: \{addr: "([^"]+)"`).FindStringSubmatch(string(text))[1]
	run := func(token, line string) (code int, said string) {
		t.Helper()
		a, stdout, stderr := clitest.NewApp()
		a.Getenv = func(name string) string {
			return map[string]string{"MCPRAFT_ADDR": addr, "MCPRAFT_MCP_ADDR": mcpAddr, "MCPRAFT_TOKEN": token, "XDG_CONFIG_HOME": filepath.Dir(file)}[name]
		}
		code = rootcmd.Execute(t.Context(), a, clitest.SplitWords(line)[1:])
		return code, stdout.String() + stderr.String()
	}

	crm := newCRM(t)
	for i, line := range lines {
		want := 0
		if i == len(lines)-1 {
			want = int(access.ExitNo)
		}
		code, said := run(clitest.Token, strings.ReplaceAll(line[1], "https://crm.example", crm))
		if code != want || want != 0 && !strings.HasPrefix(said, "no: ") {
			t.Fatalf("%s: exit %d, %s", line[1], code, said)
		}
	}

	person := func(name string, groups ...string) string {
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
			"iss": "https://idp.example", "aud": "gateway", "sub": name, "groups": groups, "exp": time.Now().Add(time.Hour).Unix(),
		}).SignedString([]byte(clitest.Token))
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	alice, bob := person("alice", "staff", "sales"), person("bob", "support")
	if code, said := run(alice, "mcpraft tools ls -q"); code != 0 || said != "crm__search\n" {
		t.Errorf("Alice sees, with exit code %d:\n%s", code, said)
	}
	if code, said := run(bob, "mcpraft tools ls -q"); code != 0 || strings.Contains(said, "crm") || !strings.Contains(said, "You do not have access to any tools at this endpoint. You are signed in as bob.") {
		t.Errorf("Bob sees, with exit code %d:\n%s", code, said)
	}
	if code, said := run(alice, "mcpraft tools call crm__search"); code != 0 || !strings.Contains(said, "done") {
		t.Errorf("Alice searches: exit %d, %s", code, said)
	}
	for _, who := range []string{alice, bob} {
		if code, said := run(who, "mcpraft tools call crm__delete_account"); code == 0 || strings.Contains(said, "done") || strings.Contains(said, "tools show") {
			t.Errorf("an account is deleted: exit %d, %s", code, said)
		}
	}

	_, metrics := run(clitest.Token, "mcpraft token create prometheus --role metrics")
	prometheus, _, _ := strings.Cut(metrics, "\n")
	for path, want := range map[string]int{"/metrics": http.StatusOK, "/v1/tokens": http.StatusForbidden} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+prometheus)
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		if answer.StatusCode != want {
			t.Errorf("Prometheus gets %s: %s, %.200s", path, answer.Status, body)
		}
	}
}
