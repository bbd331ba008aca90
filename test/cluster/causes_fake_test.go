package cluster

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// faultyTools are the tools of serveFaults. Those that it does not mention succeed.
const faultyTools = `good hidden limited blocked leak unchecked approve confirm deny expire cancel share bulky ` +
	`401 421 429 500 502 scope firewall rpc error html garbage empty brotli large redirect id drop once hang hoard`

const hoardBytes = 15 << 20

// faultyResult returns the result of a request that is not a failing call.
func faultyResult(method string) string {
	switch method {
	case mcp.Initialize:
		return `"result":{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"faulty","version":"1"}}`
	case mcp.ToolsList:
		var tools []string
		for name := range strings.FieldsSeq(faultyTools) {
			tools = append(tools, `{"name":"`+name+`","inputSchema":{"type":"object"}}`)
		}
		return `"result":{"tools":[` + strings.Join(tools, ",") + `]}`
	case mcp.ToolsCall:
		return `"result":{"content":[{"type":"text","text":"done for ann@example.com"}]}`
	case mcp.Ping:
		return `"result":{}`
	}
	return `"error":{"code":-32601,"message":"no such method"}`
}

// serveFaults is an MCP server that fails as the name of a tool, or else the path of its URL, states.
func serveFaults(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	method, _ := mcp.Text(mcp.Field(body, "method"))
	mode, _ := mcp.Text(mcp.Field(body, "params", "name"))
	id, path := mcp.Field(body, "id"), strings.TrimPrefix(r.URL.Path, "/")
	respond := func(member string) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, id, member)
	}
	switch {
	case r.Method != http.MethodPost:
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	case id == nil:
		w.WriteHeader(http.StatusAccepted)
		return
	case path == "modern" && method == mcp.Discover:
		respond(`"result":{"resultType":"complete","supportedVersions":["` + string(mcp.ModernVersions()[0]) + `"],"capabilities":{"tools":{}}}`)
		return
	case path == "partial" && method == mcp.Initialize:
		respond(strings.Replace(faultyResult(method), `"tools":{}`, `"tools":{},"prompts":{}`, 1))
		return
	case path == "partial" && method == mcp.PromptsList:
		mode = "500"
	case path == "forgetful" && method == mcp.Initialize:
		w.Header().Set("Mcp-Session-Id", rand.Text())
	case path == "ancient" && method == mcp.Initialize, path == "forgetful" && r.Header.Get("Mcp-Session-Id") != "", path == "hang", path == "401", path == "oauth":
		mode = path
	}
	switch mode {
	case "401", "421", "429", "500", "502":
		status, _ := strconv.Atoi(mode)
		w.WriteHeader(status)
	case "oauth":
		w.Header().Set("WWW-Authenticate", `Bearer resource_metadata="http://`+r.Host+`/metadata"`)
		w.WriteHeader(http.StatusUnauthorized)
	case "scope":
		w.Header().Set("WWW-Authenticate", `Bearer error="insufficient_scope", scope="write"`)
		w.WriteHeader(http.StatusForbidden)
	case "firewall":
		w.WriteHeader(http.StatusForbidden)
		fallthrough
	case "html":
		fmt.Fprint(w, "<!DOCTYPE html><title>Just a moment</title>")
	case "rpc":
		respond(`"error":{"code":-32000,"message":"no database"}`)
	case "error":
		respond(`"result":` + string(mcp.ToolError("no customer")))
	case "garbage":
		conn, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprint(conn, "220 mail ready\r\n\r\n")
		conn.Close()
	case "empty":
	case "brotli":
		w.Header().Set("Content-Encoding", "br")
		respond(faultyResult(method))
	case "large":
		w.Header().Set("Content-Length", strconv.Itoa(17<<20))
		respond(`"result":"` + strings.Repeat("x", 1<<16))
	case "hoard": // makes the node reserve memory for the whole response
		w.Header().Set("Content-Length", strconv.Itoa(hoardBytes))
		respond(`"result":"` + strings.Repeat("x", 1<<20))
		<-r.Context().Done()
	case "redirect":
		http.Redirect(w, r, "/elsewhere", http.StatusFound)
	case "id":
		id = []byte(`"other"`)
		respond(faultyResult(method))
	case "drop", "once":
		panic(http.ErrAbortHandler)
	case "hang":
		<-r.Context().Done()
	case "forgetful":
		http.Error(w, "session not found", http.StatusNotFound)
	case "ancient":
		respond(strings.Replace(faultyResult(method), "2025-06-18", "1999-01-01", 1))
	default:
		respond(faultyResult(method))
	}
}

// startFaultyProgram returns the command of a stdio server that exits when a tool is called. It counts the
// messages that the server receives.
func startFaultyProgram(t *testing.T, messages *atomic.Int64) string {
	return startLineServer(t, func(conn net.Conn, method string, _ []byte) string {
		if messages.Add(1); method == mcp.ToolsCall {
			conn.Close()
		}
		return faultyResult(method)
	})
}

// startLineServer returns the address of a TCP server, which is also the command of a stdio server. respond
// receives each message, and returns the member result or error for a request.
func startLineServer(t *testing.T, respond func(conn net.Conn, method string, params []byte) string) string {
	l, err := clustertest.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					method, _ := mcp.Text(mcp.Field(lines.Bytes(), "method"))
					member := respond(conn, method, mcp.Field(lines.Bytes(), "params"))
					if id := mcp.Field(lines.Bytes(), "id"); id != nil {
						fmt.Fprintf(conn, `{"jsonrpc":"2.0","id":%s,%s}`+"\n", id, member)
					}
				}
			}()
		}
	}()
	return l.Addr().String()
}

// A faultyNetwork fails the connections to some host names, in ways that the in-memory network does not.
type faultyNetwork struct {
	panics atomic.Bool
	dials  atomic.Int64
}

func (n *faultyNetwork) beforeDial(ctx context.Context, addr string) error {
	n.dials.Add(1)
	switch host, _, _ := net.SplitHostPort(addr); {
	case host == "typo.test":
		return &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	case host == "misnamed.test":
		return &tls.CertificateVerificationError{Err: x509.HostnameError{Certificate: &x509.Certificate{DNSNames: []string{"other.test"}}, Host: host}}
	case host == "expired.test":
		return &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}
	case host == "alerting.test":
		return &net.OpError{Op: "remote error", Err: tls.AlertError(70)}
	case host == "private.test":
		return outbound.Guard{}.Permit(netip.MustParseAddr("10.0.0.1"))
	case host == "silent.test":
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
		return &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
	case host == "bug.test" && n.panics.Load():
		panic("a bug")
	}
	return nil
}
