package guardrail

import (
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// example returns the first code block under a heading of a page in docs.
func example(t *testing.T, page, heading string) []byte {
	text, err := os.ReadFile("../../../docs/" + page)
	match := regexp.MustCompile("(?s)# " + heading + "\n.*?```\\w+\n(.*?)```").FindSubmatch(text)
	if match == nil {
		t.Fatalf("%s has no example under %q: %v", page, heading, err)
	}
	return match[1]
}

// startCerbos runs Cerbos with one policy, and returns a transport that connects to it.
func startCerbos(t *testing.T, binary string, policy []byte) http.RoundTripper {
	policies, socket := t.TempDir(), filepath.Join(t.TempDir(), "s")
	if err := os.WriteFile(filepath.Join(policies, "tool.yaml"), policy, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), binary, "server", "--log-level=error", "--set=telemetry.disabled=true", "--set=storage.disk.directory="+policies,
		"--set=server.httpListenAddr=unix:"+socket, "--set=server.grpcListenAddr=unix:"+socket+"2")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }}
	for deadline := time.After(time.Minute); ; {
		if _, err := webhook.Post(t.Context(), transport, cerbosURL, http.Header{}, []byte("{}"), maxResponse); webhook.Rejected(err) {
			return transport
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-deadline:
			t.Fatal("Cerbos did not start")
		}
	}
}

const cerbosURL = "http://localhost/access/v1/evaluation"

func TestCerbosRunsTheExamples(t *testing.T) {
	binary := os.Getenv("CERBOS")
	if binary == "" {
		t.Skip("run make cerbos")
	}
	transport := startCerbos(t, binary, example(t, "guides/external-checks.md", "Write policies for Cerbos"))
	response, err := webhook.Post(t.Context(), transport, cerbosURL, http.Header{}, example(t, "format/guardrails.md", "AuthZEN checks"), maxResponse)
	if err != nil || string(mcp.Field(response, "decision")) != "true" {
		t.Errorf("the documented request: %s, %v", response, err)
	}
	s := setOf(t, `{"authzen":"`+cerbosURL+`","qualified_ids":true,"on_error":"allow","timeout":"30s"}`)
	s.g.transport, s.g.c.IssuerNames = transport, issuerNames
	for _, c := range []struct{ issuer, user, arguments, outcome, failure string }{
		{corp, "ann", `{"amount":1e999}`, "blocked", "status 400"},
		{corp, "ann", `{"amount":100}`, "allowed", ""},
		{corp, "ann", `{"amount":900}`, "blocked", ""},
		{corp, "ann", `{"amount":"900"}`, "blocked", ""},
		{corp, "ann", `{}`, "blocked", ""},
		{corp, "alice", `{"amount":900}`, "allowed", ""},
		{record.TokenIssuer, "alice", `{"amount":100}`, "blocked", ""},
		{"https://b.example", "alice", `{"amount":100}`, "blocked", ""},
	} {
		for range failuresToOpen + 1 {
			got := s.Try(t.Context(), refundBy(c.issuer, c.user), nil, toolCall(c.arguments), nil)
			if failure := strings.Join(got.Errors, ""); got.Outcome != c.outcome || !strings.Contains(failure, c.failure) || (failure == "") != (c.failure == "") {
				t.Fatalf("%+v: %s, %s", c, got.Outcome, failure)
			}
		}
	}
}
