package chart

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	core "k8s.io/api/core/v1"
)

// An operator uses the release from outside: by the command line through a port-forward, and as a client of the service.
type operator struct {
	*kubelet
	home string
	wg   sync.WaitGroup
}

func newOperator(k *kubelet) *operator {
	o := &operator{kubelet: k, home: k.t.TempDir()}
	k.t.Cleanup(o.wg.Wait)
	o.forward("127.0.0.1:7440")
	o.forward("127.0.0.1:7441")
	return o
}

// mcpraft runs a command that must succeed, and returns its standard output.
func (o *operator) mcpraft(args string) string {
	o.t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(filepath.Join(o.programs, "mcpraft"), strings.Fields(args)...)
	cmd.Dir, cmd.Env, cmd.Stderr = o.home, []string{"HOME=" + o.home}, &stderr
	out, err := cmd.Output()
	if err != nil {
		o.t.Fatalf("mcpraft %s: %v\n%s%s", args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// makeSecret makes the Secret, or renews it, and saves the context that reaches the cluster.
func (o *operator) makeSecret(flags string) *core.Secret {
	o.secrets = decode(o.t, o.mcpraft("cluster cert secret --namespace "+namespace+" "+flags))
	o.mcpraft("context add mcpraft --token-file pki/token --ca-file pki/ca.crt --addr https://127.0.0.1:7441 --mcp https://127.0.0.1:7440")
	return find[*core.Secret](o.t, o.secrets, "mcpraft")
}

func (o *operator) listen(addr string) net.Listener {
	l := must(net.Listen("tcp", addr))
	context.AfterFunc(o.t.Context(), func() { _ = l.Close() })
	return l
}

// forward is kubectl port-forward.
func (o *operator) forward(addr string) {
	l := o.listen(addr)
	o.wg.Go(func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			o.wg.Go(func() { o.carry(near, addr) })
		}
	})
}

func (o *operator) carry(near net.Conn, addr string) {
	defer near.Close()
	far, err := o.dial(o.t.Context(), "tcp", addr)
	if err != nil {
		return
	}
	o.wg.Go(func() {
		defer far.Close()
		_, _ = io.Copy(far, near)
	})
	_, _ = io.Copy(near, far)
}

// addUpstream registers a server at a private address. Its tool is hello__greet.
func (o *operator) addUpstream() { o.mcpraft("upstreams add hello " + o.serveUpstream()) }

// serveUpstream starts a server with the tool greet at a private address, and returns its URL.
func (o *operator) serveUpstream() string {
	s := mcp.NewServer(&mcp.Implementation{Name: "hello"}, nil)
	mcp.AddTool(s, &mcp.Tool{Name: "greet"}, func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "hello"}}}, nil, nil
	})
	l := o.listen(machine + ":8080")
	o.wg.Go(func() {
		_ = http.Serve(l, mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return s }, nil))
	})
	return "http://" + machine + ":8080/mcp"
}

const serviceHost = "mcpraft." + namespace + ".svc"

func (o *operator) trust() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(read(o.t, filepath.Join(o.home, "pki/ca.crt"))))
	return &tls.Config{RootCAs: roots, ServerName: serviceHost}
}

type bearer struct {
	token string
	next  http.RoundTripper
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.next.RoundTrip(r)
}

// connect connects an official client to the Service with token.
func (o *operator) connect(token string) (*mcp.ClientSession, error) {
	way := bearer{token, &http.Transport{DialContext: o.dial, TLSClientConfig: o.trust(), DisableKeepAlives: true}}
	return mcp.NewClient(&mcp.Implementation{Name: "test"}, nil).Connect(o.t.Context(),
		&mcp.StreamableClientTransport{Endpoint: "https://" + serviceHost + ":7440/mcp", HTTPClient: &http.Client{Transport: way}}, nil)
}

// underCalls does something while an official client calls a tool through the service, each time at any pod. No call may fail.
func (o *operator) underCalls(what string, do func()) {
	ctx := o.t.Context()
	session, err := o.connect(o.mcpraft("token create " + what))
	check(o.t, err)
	defer session.Close()

	var wg sync.WaitGroup
	defer wg.Wait()
	doing, done := context.WithCancel(ctx)
	defer done()
	wg.Go(func() {
		calls := 0
		for tick := time.Tick(50 * time.Millisecond); doing.Err() == nil; <-tick {
			calls++
			if result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: "hello__greet"}); err != nil || result.IsError {
				o.t.Errorf("%s: call %d: %+v, %v", what, calls, result, err)
				return
			}
		}
		o.t.Logf("%s: %d calls, none failed", what, calls)
	})
	do()
}
