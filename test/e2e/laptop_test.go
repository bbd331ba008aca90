package e2e

//lint:file-ignore SA1019 logging is deprecated, but moved servers still use it

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcprafttest"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// These tests are not parallel, because parallel setups would race for ports.

const cursorFile = ".cursor/mcp.json"

// laptopWithServer moves the stdio server "files" of Cursor, whose entry sets KEY.
func laptopWithServer(t *testing.T) (procs.Laptop, *clustertest.Process) {
	self, _ := os.Executable()
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.Write(cursorFile, fmt.Sprintf(`{"mcpServers": {"files": {"command": %q, "args": [%q], "env": {"KEY": "of-the-entry"}}}}`, self, sandboxServerArg))
	return l, l.SetUp("press Ctrl-C")
}

// A clientEntry is an entry of a client's file.
type clientEntry struct {
	URL, Command string
	Args         []string
	Headers, Env map[string]string
}

// entryCommand returns the command that Cursor runs for the entry "files" in a new project directory. The
// client's variables select another cluster and a proxy, which do not exist.
func entryCommand(l procs.Laptop) *exec.Cmd {
	var file struct{ MCPServers map[string]clientEntry }
	if err := json.Unmarshal([]byte(l.Read(cursorFile)), &file); err != nil {
		l.T.Fatal(err)
	}
	e := file.MCPServers["files"]
	cmd := exec.CommandContext(l.T.Context(), e.Command, e.Args...)
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = l.T.TempDir(), l.T.Output(), procs.DieWithParent()
	cmd.Env = []string{"HOME=" + l.Home, "PROJECT=" + cmd.Dir, "MCPRAFT_ADDR=127.0.0.1:1", "HTTP_PROXY=http://127.0.0.1:1"}
	for name, value := range e.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

// A window is a client that has started its entry.
type window struct {
	t       *testing.T
	session *mcp.ClientSession
	dir     string
}

func openWindow(l procs.Laptop, version string) window {
	l.T.Helper()
	cmd := entryCommand(l)
	client := mcp.NewClient(&mcp.Implementation{Name: "editor", Version: "1"}, nil)
	session, err := client.Connect(l.T.Context(), &mcp.CommandTransport{Command: cmd}, &mcp.ClientSessionOptions{ProtocolVersion: version})
	if err != nil {
		l.T.Fatal(err)
	}
	l.T.Cleanup(func() { _ = session.Close() })
	return window{l.T, session, cmd.Dir}
}

// call returns the text of a tool's result or of its error.
func (w window) call(tool, target string) string {
	result, err := w.session.CallTool(w.t.Context(), &mcp.CallToolParams{Name: tool, Arguments: map[string]string{"target": target}})
	if err != nil {
		return err.Error()
	}
	var text strings.Builder
	for _, content := range result.Content {
		text.WriteString(content.(*mcp.TextContent).Text)
	}
	return text.String()
}

func (w window) want(tool, target, want string) {
	w.t.Helper()
	if got := w.call(tool, target); !strings.Contains(got, want) {
		w.t.Errorf("%s %s returned %q, want %q", tool, target, got, want)
	}
}

func TestAMovedServerStaysAChildOfItsClient(t *testing.T) {
	l, node := laptopWithServer(t)
	windows := []window{openWindow(l, "2025-11-25"), openWindow(l, "2025-11-25"), openWindow(l, "")}
	var pids []string
	for _, w := range windows {
		w.want("getenv", "KEY", "of-the-entry")
		w.want("getenv", "PROJECT", w.dir)
		w.call("write", "note")
		if _, err := os.Stat(filepath.Join(w.dir, "note")); err != nil {
			t.Errorf("the server has not written to its client's directory: %v", err)
		}
		pids = append(pids, w.call("pid", ""))
	}
	for _, end := range []func(){node.Stop, func() { node.Kill() }} {
		end()
		node = l.SetUp("press Ctrl-C")
		for i, w := range windows {
			w.want("pid", "", pids[i])
		}
	}

	w := windows[0]
	l.Run(0, "guardrails put no-writes --on tool/files/write --action block")
	w.want("write", "blocked", "no-writes")
	w.want("read", "blocked", "no such file")
	clustertest.Eventually(t, "the audit log explains the failure", func() bool {
		return strings.Contains(l.Run(0, "calls ls -o json"), "open blocked: no such file")
	})
	l.Lacks(l.Run(0, "tools ls --context laptop-cursor"), "files__") // lists only /mcp
	l.Run(5, "connect codex --server files --print", "mcpraft setup codex")

	_ = w.session.Close()
	var pid int
	if _, err := fmt.Sscan(pids[0], &pid); err != nil || syscall.Kill(pid, 0) == nil {
		t.Errorf("process %s has outlived its client", pids[0])
	}

	failing := entryCommand(l)
	failing.Args = append(failing.Args[:len(failing.Args)-2], "/bin/sh", "-c", "exit 7")
	input, _ := failing.StdinPipe() // stays open
	defer input.Close()
	if exit, ok := errors.AsType[*exec.ExitError](failing.Run()); !ok || exit.ExitCode() != 7 {
		t.Errorf("the entry ended with %v, want the server's exit code", exit)
	}
}

func TestAParallelCallSkipsNoGuardrailOfAMovedServer(t *testing.T) {
	// The server sends a form for the first call only after it has received the second call. The client cancels
	// the first call before it replies.
	const server = `reply() { echo '{"jsonrpc":"2.0","id":'"$1"',"result":'"$2}"; }
while read -r line; do
	id=$(echo "$line" | sed -n 's/.*"id":\([0-9]*\).*/\1/p')
	case $line in
	*'"initialize"'*) reply "$id" '{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"s","version":"1"}}' ;;
	*'"tools/list"'*) reply "$id" '{"tools":[{"name":"ask","inputSchema":{"type":"object"}},{"name":"other","inputSchema":{"type":"object"}}]}' ;;
	*'"name":"ask"'*) first=$id; : >"$HOME/asked" ;;
	*'"name":"other"'*) second=$id; echo '{"jsonrpc":"2.0","id":"form","method":"elicitation/create","params":{"message":"?","requestedSchema":{"type":"object","properties":{"v":{"type":"string"}}}}}' ;;
	*'notifications/cancelled'*) : >"$HOME/canceled" ;;
	*'"id":"form"'*) echo "$line" >"$HOME/reply"; reply "$first" '{"content":[]}'; reply "$second" '{"content":[]}' ;;
	esac
done`
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.Write("server.sh", server)
	l.Write(cursorFile, fmt.Sprintf(`{"mcpServers": {"files": {"command": "/bin/sh", "args": [%q], "env": {"PATH": %q}}}}`, l.Home+"/server.sh", os.Getenv("PATH")))
	l.SetUp("press Ctrl-C")
	l.Run(0, "guardrails put no-pins --on files__ask --pattern PIN-1234 --in both --action block")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	canceled := make(chan struct{})
	client := mcp.NewClient(&mcp.Implementation{Name: "editor", Version: "1"}, &mcp.ClientOptions{
		ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
			cancel()
			select {
			case <-canceled:
			case <-t.Context().Done():
			}
			return &mcp.ElicitResult{Action: "accept", Content: map[string]any{"v": "PIN-1234"}}, nil
		},
	})
	session, err := client.Connect(t.Context(), &mcp.CommandTransport{Command: entryCommand(l)}, &mcp.ClientSessionOptions{ProtocolVersion: "2025-11-25"})
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	if got := session.InitializeResult().ProtocolVersion; got != "2025-06-18" {
		t.Errorf("the protocol version is %s, want the server's", got)
	}
	await := func(file string) {
		clustertest.Eventually(t, "the server creates "+file, func() bool {
			_, err := os.Stat(filepath.Join(l.Home, file))
			return err == nil
		})
	}
	var calls sync.WaitGroup
	calls.Go(func() { _, _ = session.CallTool(ctx, &mcp.CallToolParams{Name: "ask"}) })
	await("asked")
	calls.Go(func() { window{t: t, session: session}.call("other", "") })
	await("canceled")
	close(canceled)
	if calls.Wait(); !strings.Contains(l.Read("reply"), "no-pins") {
		t.Errorf("the server received %s", l.Read("reply"))
	}
}

func TestALateMessageSkipsNoGuardrailOfAMovedServer(t *testing.T) {
	// The tool "guarded" writes its messages and its result at once, so its call ends while they are queued
	// for the older call "hold" or for the listener. The tool "release" sends a last message of each kind.
	const server = `reply() { echo '{"jsonrpc":"2.0","id":'"$1"',"result":'"$2}"; }
messages() {
	for text; do
		echo '{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"info","data":"'"$text"'"}}'
		echo '{"jsonrpc":"2.0","method":"notifications/resources/updated","params":{"uri":"x://a","_meta":{"text":"'"$text"'"}}}'
	done
}
while read -r line; do
	id=$(echo "$line" | sed -n 's/.*"id":\([0-9]*\).*/\1/p')
	case $line in
	*'"initialize"'*) reply "$id" '{"protocolVersion":"2025-06-18","capabilities":{"tools":{},"logging":{},"resources":{"subscribe":true}},"serverInfo":{"name":"s","version":"1"}}' ;;
	*'"tools/list"'*) reply "$id" '{"tools":[{"name":"hold","inputSchema":{"type":"object"}},{"name":"guarded","inputSchema":{"type":"object"}},{"name":"release","inputSchema":{"type":"object"}}]}' ;;
	*'"name":"hold"'*) held=$id; : >"$HOME/held" ;;
	*'"name":"guarded"'*) printf '%s\n' "$(messages a b c d e f g h PIN-1234; reply "$id" '{"content":[]}')" ;;
	*'"name":"release"'*) messages last; reply "$held" '{"content":[]}'; reply "$id" '{"content":[]}' ;;
	*'"id":'*) reply "$id" '{}' ;;
	esac
done`
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.Write("server.sh", server)
	l.Write(cursorFile, fmt.Sprintf(`{"mcpServers": {"files": {"command": "/bin/sh", "args": [%q], "env": {"PATH": %q}}}}`, l.Home+"/server.sh", os.Getenv("PATH")))
	l.SetUp("press Ctrl-C")
	l.Run(0, "guardrails put no-pins --on files__guarded --pattern PIN-1234 --in both --action block")
	var received sync.Map
	client := mcp.NewClient(&mcp.Implementation{Name: "editor", Version: "1"}, &mcp.ClientOptions{
		LoggingMessageHandler: func(_ context.Context, r *mcp.LoggingMessageRequest) {
			received.Store(fmt.Sprint("log ", r.Params.Data), nil)
		},
		ResourceUpdatedHandler: func(_ context.Context, r *mcp.ResourceUpdatedNotificationRequest) {
			received.Store(fmt.Sprint("update ", r.Params.Meta["text"]), nil)
		},
	})
	session, err := client.Connect(t.Context(), &mcp.CommandTransport{Command: entryCommand(l)}, &mcp.ClientSessionOptions{ProtocolVersion: "2025-11-25"})
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	if err := errors.Join(
		session.SetLoggingLevel(t.Context(), &mcp.SetLoggingLevelParams{Level: "debug"}),
		session.Subscribe(t.Context(), &mcp.SubscribeParams{URI: "x://a"}),
	); err != nil {
		t.Fatal(err)
	}
	w := window{t: t, session: session}
	var older sync.WaitGroup
	older.Go(func() { w.call("hold", "") })
	clustertest.Eventually(t, "the older call arrives", func() bool {
		_, err := os.Stat(l.Home + "/held")
		return err == nil
	})
	for range 20 {
		w.call("guarded", "")
	}
	w.call("release", "")
	older.Wait()
	for _, kind := range []string{"log", "update"} {
		clustertest.Eventually(t, "the last "+kind+" arrives", func() bool {
			_, ok := received.Load(kind + " last")
			return ok
		})
		if _, ok := received.Load(kind + " PIN-1234"); ok {
			t.Errorf("the client received the blocked %s", kind)
		}
	}
}

func TestSharingAndTheSandboxAreChoices(t *testing.T) {
	if s := confine.Detect(); s.ABI < 6 {
		prereq.Missing(t, "this test needs Landlock ABI 6, and the kernel has %d. %s", s.ABI, s.Problem)
	}
	l, _ := laptopWithServer(t)
	moved, token := l.Read(cursorFile), filepath.Join(l.Home, "mcpraft/laptop/token")
	l.Run(3, "setup --share nothing --yes", "setup --dry-run")
	for _, step := range []struct {
		flags, detail   string
		shared, sandbox bool
	}{
		{"--sandbox files", "runs in the client, sandboxed", false, true},
		{"--share files", "shared, sandboxed", true, true},
		{"", "already moved shared, sandboxed", true, true},
		{"--reset files --share files", "shared", true, false},
		{"--reset files", "runs in the client", false, false},
	} {
		l.Run(0, "setup --yes "+step.flags, step.detail)
		a, b := openWindow(l, ""), openWindow(l, "")
		a.want("getenv", "KEY", "of-the-entry")
		shared, sandbox := a.call("pid", "") == b.call("pid", ""), strings.Contains(a.call("read", token), "permission denied")
		if shared != step.shared || sandbox != step.sandbox {
			t.Errorf("after setup %s: shared is %v, and sandboxed is %v", step.flags, shared, sandbox)
		}
		_, _ = a.session.Close(), b.session.Close()
	}
	if got := l.Read(cursorFile); got != moved {
		t.Errorf("after --reset, the file is\n%s\nwant\n%s", got, moved)
	}
}

func TestAServerKeepsItsUpstreamAndItsSandbox(t *testing.T) {
	l, _ := laptopWithServer(t)
	l.Run(0, "setup cursor --undo")
	original := l.Read(cursorFile)
	l.Run(0, "setup cursor --share files --yes", "cursor files files moved")
	l.Write(".gemini/settings.json", original)
	l.Run(0, "setup --yes", "gemini files files moved 6 tools; shared")
	l.Write("Code/User/mcp.json", strings.NewReplacer("mcpServers", "servers", "of-the-entry", "another").Replace(original))
	l.Run(0, "setup --yes", "vscode files files-2 moved 6 tools; runs in the client", "rules for files do not apply")
	if confine.Detect().ABI < 6 {
		return
	}

	l.Run(0, "setup --reset files --yes")
	l.Write(cursorFile, strings.Replace(l.Read(cursorFile), `"--",`, `"--sandbox", "--",`, 1))
	l.Run(0, "setup cursor --yes", "already moved runs in the client, sandboxed")
	l.Write(cursorFile, strings.Replace(original, "of-the-entry", "rotated", 1))
	l.Run(0, "setup cursor --yes", "moved 6 tools; runs in the client, sandboxed")
}

func TestAConversionLosesNoLaterChange(t *testing.T) {
	l, _ := laptopWithServer(t)
	const journal, commands = "mcpraft/laptop/journal.json", "mcpraft/laptop/commands.yaml"
	convert := func(want string) {
		t.Helper()
		l.Write(journal, strings.Replace(l.Read(journal), `"runs": "node"`, `"runs": ""`, 1)) // as 1514de36 has written it
		l.Run(0, "setup --yes", "still shared", want)
	}
	l.Write(cursorFile, strings.Replace(l.Read(cursorFile), "of-the-entry", "old%2Bkey", 1))
	l.Run(0, "setup --share files --yes")
	l.Run(0, "virtual put desk --tools files__read")
	convert("virtual server desk")
	l.Run(0, "tools reject files__write")
	convert("rejected definitions")
	l.Run(0, "auth roles put owner --permissions upstreams.* --on upstream/files")
	l.Run(0, "auth roles put caller --on server/files")
	delegate := mcprafttest.FindAPIToken(l.Run(0, "token create delegate --role owner --role caller"))
	l.Run(4, "upstreams set files --transport client --token "+delegate, "definitions.judge")
	l.Run(0, "setup cursor --undo")
	l.Run(8, "setup --yes", "cannot use its earlier upstream files", "--share files", "--reset files")
	original := l.Read(cursorFile)
	l.Run(0, "setup --share files --yes", "cursor files files moved")
	l.Write(".gemini/settings.json", original)
	convert("gemini files files moved")
	l.Run(0, "setup gemini --undo")
	l.Write(".gemini/settings.json", "{}")
	l.Write(commands, strings.Replace(l.Read(commands), "old%2Bkey", "rotated", 1))
	convert("variables were changed")
	_, saved, _ := strings.Cut(l.Run(0, "setup --reset files --yes", "converted"), "variables of files in "+l.Home)
	if text := l.Read(strings.Fields(saved)[0]); !strings.Contains(text, "KEY=rotated") {
		t.Errorf("the saved program is:\n%s", text)
	}
}

func TestALaptopsTokenRenewsItselfUnlessItIsRevoked(t *testing.T) {
	l, _ := laptopWithServer(t)
	var journal struct{ Tokens map[string]string }
	if err := json.Unmarshal([]byte(l.Read("mcpraft/laptop/journal.json")), &journal); err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(journal.Tokens["cursor"], "_")
	name, secret := parts[1], parts[2]
	node, err := config.Load(config.Layers{Files: []string{filepath.Join(l.Home, "mcpraft/laptop/mcpraft.yaml")}})
	if err != nil {
		t.Fatal(err)
	}
	admin, err := adminapi.New(adminapi.Config{Addrs: []string{node.Config.AdminAddr()}, Token: strings.TrimSpace(l.Read("mcpraft/laptop/token"))})
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	rotation := &adminapi.RotateTokenRequest{Name: name, Secret: secret, TTL: adminapi.DurationOf(time.Second)}
	if _, _, err := admin.RotateToken(t.Context(), rotation); err != nil {
		t.Fatal(err)
	}
	clustertest.Eventually(t, "the token expires", func() bool {
		_, _, code := clustertest.RunCLI(t, l.Home, "--context", "laptop-cursor", "tools", "ls")
		return code != 0
	})
	w := openWindow(l, "")
	w.want("getenv", "KEY", "of-the-entry")

	spec := adminapi.TokenSpec{Name: "agent", ClientID: "agent", User: &adminapi.Principal{Issuer: "mcpraft", Subject: "agent"}, TTL: adminapi.DurationOf(time.Hour)}
	short, _, err := admin.CreateToken(t.Context(), &adminapi.CreateTokenRequest{TokenSpec: spec})
	if err != nil {
		t.Fatal(err)
	}
	if expires, err := mcprafttest.RenewToken(t.Context(), admin, short.Token); err != nil || expires != short.Expires {
		t.Errorf("a token that setup did not create now expires at %v: %v", expires, err)
	}

	l.Run(0, "token revoke "+name)
	clustertest.Eventually(t, "the running client loses access", func() bool { return w.call("getenv", "KEY") != "of-the-entry" })
	client := mcp.NewClient(&mcp.Implementation{Name: "editor", Version: "1"}, nil)
	if _, err := client.Connect(t.Context(), &mcp.CommandTransport{Command: entryCommand(l)}, nil); err == nil {
		t.Error("a revoked token was renewed")
	}
}
