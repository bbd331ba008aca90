package aws

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

const (
	runtimePath = "/runtimes/arn%3Aaws%3Abedrock-agentcore%3Aus-west-2%3A123456789012%3Aruntime%2Fcrm-a1B2c3D4e5/invocations?qualifier=DEFAULT"
	keyLifetime = 10 * time.Second
	keyMark     = "planted" // in every key ID, secret key and session token
)

type keys struct {
	ID         string `json:"AccessKeyId"`
	Secret     string `json:"SecretAccessKey"`
	Token      string
	Code       string
	Expiration time.Time
}

// A cloud issues new keys for every request, and verifies signatures with botocore.
type cloud struct {
	t            *testing.T
	down, denies atomic.Bool // the credentials service fails; the servers reject every request

	mu         sync.Mutex
	issued     map[string]keys // by session token
	used       map[string]bool // session tokens
	verified   map[string]int  // by HTTP method
	verifier   *json.Encoder
	signatures *bufio.Scanner
}

func startCloud(t *testing.T) *cloud {
	python := os.Getenv("BOTOCORE_PYTHON")
	if python == "" {
		t.Skip("BOTOCORE_PYTHON names no Python with botocore: make aws-proof")
	}
	if out, err := exec.Command(python, "-c", "import botocore").CombinedOutput(); err != nil {
		t.Fatalf("install python3-botocore: %v\n%s", err, out)
	}
	cmd := exec.Command(python, "testdata/verify.py")
	cmd.Stderr = os.Stderr
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close(); _ = cmd.Wait() })
	return &cloud{t: t, issued: map[string]keys{}, used: map[string]bool{}, verified: map[string]int{}, verifier: json.NewEncoder(in), signatures: bufio.NewScanner(out)}
}

// ServeHTTP responds like the credentials services of containers and instances.
func (a *cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case a.down.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method == http.MethodPut, strings.HasSuffix(r.URL.Path, "/security-credentials/"):
		fmt.Fprint(w, "gateway")
	default:
		k := keys{keyMark + rand.Text(), keyMark + rand.Text(), keyMark + "/+" + rand.Text(), "Success", time.Now().Add(keyLifetime)}
		a.mu.Lock()
		a.issued[k.Token] = k
		a.mu.Unlock()
		_ = json.NewEncoder(w).Encode(k)
	}
}

func (a *cloud) verify(r *http.Request, body []byte, received time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	header := r.Header.Clone()
	header.Set("Host", r.Host)
	k, authorization := a.issued[header.Get("X-Amz-Security-Token")], header.Get("Authorization")
	if !strings.HasPrefix(authorization, "AWS4-HMAC-SHA256 Credential="+k.ID+"/") || received.After(k.Expiration) && !a.down.Load() {
		return fmt.Errorf("unknown or expired keys in %q", authorization)
	}
	err := a.verifier.Encode(map[string]any{"method": r.Method, "target": r.RequestURI, "header": header, "body": body, "secret": k.Secret})
	if err != nil || !a.signatures.Scan() || !strings.HasSuffix(authorization, "Signature="+a.signatures.Text()) {
		return fmt.Errorf("botocore computes %q for %q (%v)", a.signatures.Text(), authorization, err)
	}
	a.used[k.Token] = true
	a.verified[r.Method]++
	return nil
}

// protect serves next behind the verifier, and returns its URL.
func (a *cloud) protect(next http.Handler) string {
	_, url := fakes.ServeAt(a.t, func(string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			received := time.Now()
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return
			}
			if err := a.verify(r, body, received); err != nil {
				a.t.Errorf("%s %s: %v", r.Method, r.RequestURI, err)
			}
			switch r.Body = io.NopCloser(bytes.NewReader(body)); {
			case a.denies.Load():
				w.WriteHeader(http.StatusForbidden)
				fmt.Fprintf(w, `{"message":"The signature does not match. Expected: %s"}`, r.Header.Get("X-Amz-Security-Token"))
			case r.URL.Path == "/moved":
				http.Redirect(w, r, runtimePath, http.StatusTemporaryRedirect)
			default:
				next.ServeHTTP(w, r)
			}
		}
	})
	return url
}

func (a *cloud) await(what string, done func() bool) {
	a.t.Helper()
	clustertest.Eventually(a.t, what, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return done()
	})
}

func TestBotocoreVerifiesEveryRequestWhileKeysRotate(t *testing.T) {
	a := startCloud(t)
	_, service := fakes.ServeAt(t, func(string) http.Handler { return a })
	server := mcp.NewServer(&mcp.Implementation{Name: "crm", Version: "1"}, nil)
	server.AddTool(&mcp.Tool{Name: "ping", InputSchema: json.RawMessage(`{"type":"object"}`)}, func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "pong"}}}, nil
	})
	legacy := a.protect(fakes.Handler(t, server, &mcp.StreamableHTTPOptions{MaxRequestBodyBytes: 8 << 20, DisableLocalhostProtection: true}))
	modern := a.protect(fakes.Handler(t, server, &mcp.StreamableHTTPOptions{MaxRequestBodyBytes: 8 << 20, Stateless: true}))
	events := a.protect(mcp.NewSSEHandler(func(*http.Request) *mcp.Server { return server }, nil))
	failing := a.protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	api := a.protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Query()["tag"]) }))

	// Both sources of keys are the mock.
	c := clustertest.New(t, "e2e", 3)
	const at = "upstreams.secrets.agentcore.aws."
	c.Settings = append(c.Settings, at+"region=us-west-2", at+"service=bedrock-agentcore", at+"hosts=127.0.0.1,crm.example", at+"instance_role=true")
	instance := "AWS_EC2_METADATA_SERVICE_ENDPOINT=" + service
	c.Env = []string{instance, "AWS_CONTAINER_CREDENTIALS_FULL_URI=" + service + "/task"}
	c.StartAll()
	c.Env = []string{instance}
	c.StopAndStart(2)

	var shown strings.Builder
	awaitOutput := func(line string, words ...string) {
		t.Helper()
		clustertest.Eventually(t, fmt.Sprintf("%s prints %q", line, words), func() bool {
			stdout, stderr, _ := c.Run(strings.Fields(line)...)
			shown.WriteString(stdout + stderr)
			found := clustertest.ContainsAll(stdout+stderr, words...)
			if found {
				t.Logf("mcpraft %s\n%s", line, clustertest.LastLines(stdout+stderr, 25))
			}
			return found
		})
	}
	c.WriteFile("api.json", `{"openapi":"3.0.3","info":{"title":"API","version":"1"},"paths":{"/items/{id}":{"get":{"operationId":"item",
		"parameters":[{"name":"id","in":"path","required":true,"schema":{"type":"string"}},{"name":"tag","in":"query","schema":{"type":"array","items":{"type":"string"}}}],
		"responses":{"200":{"description":"the item"}}}}}}`)
	for _, arguments := range []string{
		"legacy " + legacy + runtimePath + " --protocol-version 2025-11-25 --header X-Amzn-Bedrock-AgentCore-Runtime-Custom-Team:north",
		"modern " + modern + runtimePath + " --protocol-version 2026-07-28",
		"moved " + legacy + "/moved --protocol-version 2025-11-25 --host-header crm.example:80",
		"fallback " + failing + " " + modern + runtimePath,
		"events " + events + "/sse --transport sse",
		"api " + api + " --openapi api.json",
	} {
		c.Says(0, "upstreams add --secret agentcore --wait 0s "+arguments)
	}
	awaitOutput("tools ls", "legacy__ping", "modern__ping", "moved__ping", "fallback__ping", "events__ping", "api__item")
	c.Says(0, "upstreams show modern", "123456789012:runtime/crm-a1B2c3D4e5, qualifier=DEFAULT")

	var stop atomic.Bool
	var load sync.WaitGroup
	stopLoad := func() { stop.Store(true); load.Wait() }
	defer stopLoad()
	for _, n := range c.Nodes {
		session := goclient.Connect(t, n.ID, "http://"+n.MCP+"/mcp", c.Token, "2025-11-25")
		clustertest.Eventually(t, n.ID+" uses the fallback URL", func() bool {
			_, err := session.Call(t.Context(), "fallback__ping", nil)
			return err == nil
		})
		call := func(tool, want string, arguments map[string]any) {
			if got, err := session.Call(t.Context(), tool, arguments); err != nil || !strings.Contains(got, want) {
				t.Errorf("%s at %s: %q, %v", tool, n.ID, got, err)
				stop.Store(true)
			}
		}
		load.Go(func() {
			call("legacy__ping", "pong", map[string]any{"text": strings.Repeat("large", 480_000)})
			for !stop.Load() {
				for _, alias := range []string{"legacy", "modern", "moved", "fallback", "events"} {
					call(alias+"__ping", "pong", map[string]any{"text": "größe"})
				}
				call("api__item", "[z y a+b;c=d]", map[string]any{"id": "a b:é", "tag": []string{"z y", "a+b;c=d"}})
			}
			_ = session.Close()
		})
	}
	for rotation := 1; rotation <= 5; rotation++ {
		a.await("the nodes use new keys", func() bool { return len(a.used) > rotation*len(c.Nodes) || stop.Load() })
	}
	stopLoad()
	c.Says(0, "upstreams test legacy")
	c.Says(0, "upstreams rm moved")
	a.await("requests of every method", func() bool {
		return a.verified[http.MethodPost]*a.verified[http.MethodGet]*a.verified[http.MethodDelete] > 0
	})

	a.denies.Store(true)
	awaitOutput("tools call modern__ping", "region us-west-2 and service bedrock-agentcore", "does not match", "clock")
	a.denies.Store(false)
	a.down.Store(true)
	awaitOutput("tools call modern__ping", `no valid AWS keys for secret "agentcore"`)
	awaitOutput("status", "no valid keys for upstreams.secrets.agentcore", "503")
	c.Says(0, "debug bundle.tar.gz")
	shown.WriteString(procs.RunProgram(c, nil, "tar", "-xzOf", filepath.Join(c.Dir, "bundle.tar.gz")))
	for _, line := range []string{"export", "calls ls -o json", "upstreams ls -o json"} {
		awaitOutput(line, "modern")
	}
	a.down.Store(false)
	awaitOutput("tools call modern__ping", "pong")
	for _, n := range c.Nodes {
		shown.WriteString(n.Output.String())
	}
	if _, after, found := strings.Cut(shown.String(), keyMark); found {
		t.Errorf("a log or a command shows a key: %.200s", after)
	}
	a.await("the summary", func() bool { t.Logf("botocore verified %v with %d keys", a.verified, len(a.used)); return true })
}
