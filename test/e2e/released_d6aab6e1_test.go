package e2e

import (
	"crypto/ed25519"
	"crypto/fips140"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// storedOrigin is the address of the issuer, the webhook and the HTTP upstreams in
// testdata/d6aab6e1. Logins are pinned to it.
const storedOrigin = "127.0.0.1:25450"

var storedIssuerKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// TestStoredDataOfD6aab6e1Opens opens a data directory, the backups and a snapshot of that release,
// and uses the records of cluster version 3.
func TestStoredDataOfD6aab6e1Opens(t *testing.T) {
	if fips140.Enforced() {
		t.Skip("the stored guardrails have a signing secret that is too short for FIPS 140")
	}
	t.Parallel()
	serveStored(t, storedOrigin, http.HandlerFunc(storedUpstream))
	standIn(t, "127.0.0.1:25451") // the HTTPS upstream
	t.Run("data", func(t *testing.T) {
		t.Parallel()
		s := newStoredNode(t, thirdRelease, "2046/data.tar.gz")
		s.start("data")
		s.checkConfiguration("2046")
		var held storedClients
		s.decode(s.read("2046/client.json"), &held)
		s.checkAccounts(held)
		s.checkApprovalsAndTasks(held)
		s.Must("audit", "verify")
	})
	t.Run("backups", func(t *testing.T) {
		t.Parallel()
		s := newStoredNode(t, thirdRelease, "2026/backup.tar.gz")
		s.offline("pitr", "verify")
		s.offline("pitr", "restore", "--to-label", "complete", "--yes") // replays the log from the first backup
		s.start("data")
		s.checkConfiguration("2026")
	})
	t.Run("snapshot", func(t *testing.T) {
		t.Parallel()
		s := newStoredNode(t, thirdRelease)
		s.Cluster.Offline("snapshot", "verify", "2026/sealed.snapshot", "--key-file", "etc/root.keys", "--level", "drill")
		s.offline("snapshot", "restore", "2026/sealed.snapshot", "--key-file", "etc/root.keys", "--yes")
		s.start("data")
		s.checkConfiguration("2026")
	})
}

// storedClients has the tokens and IDs that the release gave to its clients.
type storedClients struct {
	Session          string
	Approvals, Tasks map[string]string
	SignIns          map[string]struct {
		Token string `json:"access_token"`
	} `json:"sign_ins"`
}

// storedUpstream serves the issuer's key, a webhook that allows every call, and MCP servers whose
// tools return their name, arguments and credential.
func storedUpstream(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch r.URL.Path {
	case "/jwks":
		fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, base64.RawURLEncoding.EncodeToString(storedIssuerKey[ed25519.SeedSize:]))
		return
	case "/check":
		fmt.Fprint(w, `{"decision":"allow"}`)
		return
	}
	var m struct {
		ID     json.RawMessage
		Method string
		Params struct {
			Name      string
			Arguments json.RawMessage
		}
	}
	if json.NewDecoder(r.Body).Decode(&m) != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	if m.ID == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	response := goclient.Object{"jsonrpc": "2.0", "id": m.ID}
	switch m.Method {
	case "initialize":
		response["result"] = goclient.Object{"protocolVersion": goclient.LegacyEra, "capabilities": goclient.Object{"tools": goclient.Object{}}, "serverInfo": goclient.Object{"name": "stored", "version": "1"}}
	case "ping":
		response["result"] = goclient.Object{}
	case "tools/list":
		var tools []json.RawMessage // the stored approvals are bound to these definitions
		for _, name := range []string{"echo", "refund", "browse", "export", "slow"} {
			tools = append(tools, fmt.Appendf(nil, `{"name":%q,"inputSchema":{"type":"object"}}`, name))
		}
		response["result"] = goclient.Object{"tools": tools}
	case "tools/call":
		text := fmt.Sprintf("ran %s %s as %s%s", m.Params.Name, m.Params.Arguments, r.Header.Get("Authorization"), r.Header.Get("X-Api-Key"))
		response["result"] = goclient.Object{"content": []goclient.Object{{"type": "text", "text": text}}}
	default:
		response["error"] = goclient.Object{"code": -32601, "message": "Method not found"}
	}
	_ = json.NewEncoder(w).Encode(response) // fails only if the node has stopped
}

// compareListings runs each command in a file, except the ignored commands, and compares its output.
func (s storedNode) compareListings(file string, ignored ...string) {
	s.T.Helper()
	var listings goclient.Object
	s.decode(s.read(file), &listings)
	for command, want := range listings {
		if slices.Contains(ignored, strings.Fields(command)[0]) {
			continue
		}
		var got any
		s.decode(s.Must(append(strings.Fields(command), "-o", "json")...), &got)
		for _, difference := range lost(command, want, got, nil) {
			s.T.Error(difference)
		}
	}
}

// checkConfiguration compares the listings in DIR/expected.json, and checks that a stored credential
// and stored guardrails take effect.
func (s storedNode) checkConfiguration(dir string) {
	s.T.Helper()
	s.compareListings(dir + "/expected.json")
	alice := s.connect(s.jwt("alice", "gateway"))
	s.wantCall(alice, "crm__echo", goclient.Object{"card": "4111 1111 1111 1111"}, `"name":"cards"`)
	if got := s.wantCall(alice, "crm__echo", goclient.Object{"who": "EMP-1234"}, "key-of-crm"); strings.Contains(got, "EMP-1234") {
		s.T.Errorf("the result is not redacted: %s", got)
	}
}

// checkAccounts uses a sign-in, a personal login, a shared login, personal keys and a taint.
func (s storedNode) checkAccounts(held storedClients) {
	s.T.Helper()
	alice, bob := s.connect(held.SignIns["alice"].Token), s.connect(s.jwt("bob", "gateway"))
	s.wantCall(alice, "notes__echo", goclient.Object{}, "access.alice.")
	s.wantCall(bob, "board__echo", goclient.Object{}, "access.erin.")
	s.wantCall(alice, "desk__echo", goclient.Object{}, "desk-key-of-alice")
	s.wantCall(bob, "desk__echo", goclient.Object{}, "desk-key-of-bob")
	s.wantCall(alice, "crm__export", goclient.Object{}, "ran export")
	s.wantCall(bob, "crm__export", goclient.Object{}, `"name":"no-export"`)
}

// checkApprovalsAndTasks continues approvals in every state, and a task that waits for an approval.
func (s storedNode) checkApprovalsAndTasks(held storedClients) {
	s.T.Helper()
	alice := s.connect(s.jwt("alice", "gateway"))
	alice.Session = held.Session
	const pending, approved, used, denied = 601, 602, 603, 604 // the amount of each stored approval
	for amount, want := range map[int]string{pending: `"state":"pending"`, approved: "ran refund", used: `"state":"pending"`, denied: `"state":"denied"`} {
		s.wantCall(alice, "crm__refund", goclient.Object{"amount": amount}, want)
	}
	for approval, approvers := range map[string][]string{"pending": {"dave"}, "task": {"carol", "dave"}} {
		for _, approver := range approvers {
			s.Must("approvals", "allow", held.Approvals[approval], "--yes", "--token", s.jwt(approver, "gateway-admin"))
		}
	}
	s.wantCall(alice, "crm__refund", goclient.Object{"amount": pending}, "ran refund")
	for task, want := range map[string]string{"completed": "ran slow", "waiting": "ran refund"} {
		if r := alice.Must(s.T, s.Nodes[0].MCP, "tasks/result", goclient.Object{"taskId": held.Tasks[task]}); !r.Result.Has(want) {
			s.T.Errorf("the %s task returned %v, want %s", task, r, want)
		}
	}
}

func (s storedNode) jwt(user, audience string) string {
	s.T.Helper()
	token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, jwt.MapClaims{
		"iss": "http://" + storedOrigin, "aud": audience, "sub": user, "groups": []string{"staff"}, "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString(storedIssuerKey)
	if err != nil {
		s.T.Fatal(err)
	}
	return token
}

func (s storedNode) connect(token string) *goclient.Raw {
	s.T.Helper()
	client := &goclient.Raw{Path: "/mcp", Token: token, Era: goclient.LegacyEra, Tasks: true}
	client.Initialize(s.T, s.Nodes[0].MCP)
	return client
}

// wantCall calls a tool, checks that the response contains want, and returns the response.
func (s storedNode) wantCall(client *goclient.Raw, tool string, arguments goclient.Object, want string) string {
	s.T.Helper()
	got := client.Must(s.T, s.Nodes[0].MCP, "tools/call", client.ToolCall(tool, arguments)).String()
	if !strings.Contains(got, want) {
		s.T.Errorf("%s %v returned %s, want %s", tool, arguments, got, want)
	}
	return got
}
