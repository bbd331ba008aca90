package scripttest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	sdk "github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// A setupNode is a node with the issuer of docs/guides/setups.md.
type setupNode struct {
	t           *testing.T
	dir, server string
	env         map[string]string
}

// startSetupNode also starts the sample server, which requires a token where it stands for GitHub.
func startSetupNode(t *testing.T) *setupNode {
	file, addr := clitest.WriteNode(t, false)
	dir := filepath.Dir(file)
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(dir+"/secret", []byte(clitest.Token), 0o600))
	issuer := fmt.Sprintf("auth: {issuers: {corp: {issuer: 'https://login.example', audience: [gateway], admin_audience: admin, secret_file: %q}}, ", dir+"/secret")
	must(t, os.WriteFile(file, []byte(strings.Replace(string(text), "auth: {", issuer, 1)+"upstreams: {allow_private: true}\n"), 0o600))

	sample := newSampleServer()
	handler := sdk.NewStreamableHTTPHandler(func(*http.Request) *sdk.Server { return sample }, nil)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "github") && r.Header.Get("Authorization") != "Bearer token-of-github" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	stop := startServer(t, file, "--set", "mcp.approval_hold=100ms")
	t.Cleanup(func() { stop() })
	return &setupNode{t: t, dir: dir, server: server.URL, env: map[string]string{
		"MCPRAFT_ADDR": addr, "MCPRAFT_MCP_ADDR": regexp.MustCompile(`mcp: \{addr: "([^"]+)"`).FindStringSubmatch(string(text))[1],
		"XDG_CONFIG_HOME": dir, "GITHUB_AUTH": "Bearer token-of-github",
	}}
}

// run runs a command with a token, and returns its exit code, standard output and standard error.
func (n *setupNode) run(token, line string) (code int, stdout, stderr string) {
	a, out, errOut := clitest.NewApp()
	a.Getenv = func(name string) string {
		if name == "MCPRAFT_TOKEN" {
			return token
		}
		return n.env[name]
	}
	code = rootcmd.Execute(n.t.Context(), a, clitest.SplitWords(line)[1:])
	return code, out.String(), errOut.String()
}

// follow saves the file of a setup with local URLs and a smaller rate limit. It then runs the setup's
// commands, and returns the API token that they have created, if any.
func (n *setupNode) follow(heading string) (token string) {
	n.t.Helper()
	text := guide(n.t, "guides/setups.md", "## "+heading)
	text = strings.NewReplacer(`url: "https://`, `url: "`+n.server+"/", "--limit 100", "--limit 3").Replace(text)
	_, documents, _ := strings.Cut(text, "```yaml\n")
	documents, _, _ = strings.Cut(documents, "```")
	name := regexp.MustCompile(`-f (\S+)`).FindStringSubmatch(text)[1]
	must(n.t, os.WriteFile(filepath.Join(n.dir, name), []byte(documents), 0o600))
	for _, line := range regexp.MustCompile(`(?m)^mcpraft .+`).FindAllString(text, -1) {
		code, out, stderr := n.run(clitest.Token, strings.Replace(line, name, filepath.Join(n.dir, name), 1))
		if code != 0 {
			n.t.Fatalf("%s: exit code %d\n%s%s", line, code, out, stderr)
		}
		if strings.HasPrefix(line, "mcpraft token create") {
			token = strings.TrimSpace(out)
		}
	}
	return token
}

// member returns the JWT of a user who has one group.
func (n *setupNode) member(group, audience string) string {
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"iss": "https://login.example", "aud": audience, "sub": "in-" + group, "groups": []string{group}, "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString([]byte(clitest.Token))
	must(n.t, err)
	return token
}

// expect repeats a command until its output has want, because rules reach the MCP port after their commit.
func (n *setupNode) expect(token, line, want string) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), 20*time.Second)
	defer cancel()
	must(n.t, poll(ctx, func() error {
		if code, stdout, stderr := n.run(token, line); !strings.Contains(stdout+stderr, want) {
			return fmt.Errorf("%s: exit code %d, want %q in:\n%s%s", line, code, want, stdout, stderr)
		}
		return nil
	}))
}

// TestCommonSetups applies each file of docs/guides/setups.md to one node, and checks its effect.
func TestCommonSetups(t *testing.T) {
	t.Parallel()
	n := startSetupNode(t)
	const call, ran, denied = "mcpraft tools call -o json ", `"image/png"`, "not found"
	engineer, seller, lead := n.member("engineering", "gateway"), n.member("sales", "gateway"), n.member("leads", "admin")

	n.follow("Read-only GitHub")
	n.expect(engineer, call+"github__search", ran)
	n.expect(engineer, call+"github__create_issue", denied)
	n.expect(seller, call+"github__search", denied)

	n.follow("One team's server")
	n.expect(seller, call+"crm__refund", ran)
	n.expect(engineer, call+"crm__search", denied)

	agent := n.follow("A CI agent")
	n.expect(agent, call+"tracker__create_issue", ran)
	n.expect(agent, call+"tracker__delete_draft", denied)
	n.expect(agent, call+"crm__search", denied)
	n.expect(agent, call+"tracker__search", ran)
	n.expect(agent, call+"tracker__search", "rate limit")

	n.follow("Approval of destructive tools")
	n.expect(seller, call+"crm__search", ran)
	n.expect(seller, call+"crm__refund", "Approval a-1 is pending")
	if code, stdout, stderr := n.run(lead, "mcpraft approvals allow a-1 --yes"); code != 0 {
		t.Fatalf("cannot approve as a lead: %s%s", stdout, stderr)
	}
	n.expect(seller, call+"crm__refund", ran)
}
