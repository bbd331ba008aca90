package sdks

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// pythonLibraries are the clients in test/sdks/programs/libraries.py. The client sdk2-auto negotiates the
// era, and the other two of that SDK insist on one.
var pythonLibraries = []string{"sdk1", "sdk2-legacy", "sdk2-auto", "sdk2-modern", "fastmcp", "openai-agents"}

// installed returns the path of a file that make sdks installs in bin.
func installed(t *testing.T, name string) string {
	t.Helper()
	path := clustertest.RepoFile("bin", name)
	if _, err := os.Stat(path); err != nil {
		prereq.Missing(t, "the SDKs are not installed: run make sdks")
	}
	return path
}

// python returns an interpreter that has the library.
func python(t *testing.T, library string) string {
	t.Helper()
	if library == "sdk1" || library == "langchain" {
		return installed(t, "python/bin/python")
	}
	return installed(t, "python-sdk2/bin/python")
}

// java returns the command that runs a class of test/sdks/java.
func java(t *testing.T, class string) []string {
	t.Helper()
	dir := installed(t, "java-sdk")
	return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", dir + string(os.PathListSeparator) + filepath.Join(dir, "*"), class}
}

// pythonFile returns the absolute path of a program in test/sdks/programs.
func pythonFile(t *testing.T, name string) string {
	t.Helper()
	return clustertest.RepoFile("test/sdks/programs", name)
}

// runPython runs a program to its end and returns its standard output.
func runPython(t *testing.T, library string, env []string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), python(t, library), args...)
	cmd.Env, cmd.Stderr = append(clustertest.Environment(t.TempDir()), env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", args[0], err, clustertest.LastLines(stderr.String(), 30))
	}
	return strings.TrimSpace(string(out))
}

// startServer starts the server of a library, and returns the process and its URL. The library java-sse is the
// Java SDK over HTTP+SSE.
func startServer(t *testing.T, library string) (*clustertest.Process, string) {
	t.Helper()
	addr, path := clustertest.FreeAddrs(t, 1)[0], "/mcp"
	var command []string
	switch library {
	case "java":
		command = java(t, "Server")
	case "java-sse":
		command, path = java(t, "Server"), "/sse"
	default:
		command = []string{python(t, library), pythonFile(t, "server_"+library+".py")}
	}
	p := procs.StartProgram(t, library+" server", t.TempDir(), command[0], append(command[1:], procs.PortOf(addr))...)
	procs.AwaitListener(t, addr)
	return p, "http://" + addr + path
}

// An outcome is what the client received during one call.
type outcome struct {
	Text     string
	Error    string // the exception that the call raised
	Progress []string
	Logs     []string
	Tools    []string // the latest list that a notification has made the Java client fetch
}

// An endpoint is an address at which a client reaches one server.
type endpoint struct {
	name   string
	url    string
	prefix string // of tool names
}

// gatewayEndpoints returns both addresses of an upstream behind the balancer.
func gatewayEndpoints(b *fakes.Balancer, upstream string) []endpoint {
	return []endpoint{
		{"server endpoint", b.URL + "/servers/" + upstream + "/mcp", ""},
		{"aggregate endpoint", b.URL + "/mcp", upstream + "__"},
	}
}

// A peerClient is a running programs/client.py or java/Client.java.
type peerClient struct {
	t      *testing.T
	stdin  io.Writer
	stdout *os.File
	lines  *bufio.Scanner
	prefix string // of tool names at the current endpoint
}

func startClient(t *testing.T, library string) *peerClient {
	t.Helper()
	stderr := new(clustertest.Output)
	command := []string{python(t, library), "-B", pythonFile(t, "client.py"), library}
	if library == "java" {
		command = java(t, "Client")
	}
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env, cmd.Stderr = clustertest.Environment(t.TempDir()), stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, writer, err := os.Pipe() // for read deadlines
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	cmd.Stdout = writer
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test's context has killed it
		stdout.Close()
		if t.Failed() {
			t.Logf("standard error of the %s client:\n%s", library, clustertest.LastLines(stderr.String(), 15))
		}
	})
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, 16<<20)
	return &peerClient{t: t, stdin: stdin, stdout: stdout, lines: lines}
}

// connect replaces the library's client with a new one at the endpoint.
func (p *peerClient) connect(at endpoint, token string) {
	p.t.Helper()
	p.send(fixture.ScriptCommand{URL: at.url, Token: token})
	p.receive()
	p.prefix = at.prefix
}

// call calls a tool and waits for the outcome.
func (p *peerClient) call(c fixture.ScriptCommand) outcome {
	p.t.Helper()
	p.send(c)
	return p.receive()
}

func (p *peerClient) send(c fixture.ScriptCommand) {
	p.t.Helper()
	if c.Tool != "" {
		c.Tool = p.prefix + c.Tool
	}
	if err := json.NewEncoder(p.stdin).Encode(c); err != nil {
		p.t.Fatalf("the client has exited: %v", err)
	}
}

func (p *peerClient) receive() (o outcome) {
	p.t.Helper()
	if err := p.stdout.SetReadDeadline(time.Now().Add(clustertest.Timeout)); err != nil {
		p.t.Fatal(err)
	}
	if !p.lines.Scan() {
		if err := p.lines.Err(); err != nil {
			p.t.Fatalf("the client does not respond: %v", err)
		}
		p.t.Fatal("the client has exited")
	}
	if err := json.Unmarshal(p.lines.Bytes(), &o); err != nil {
		p.t.Fatalf("the client printed %q: %v", p.lines.Text(), err)
	}
	return o
}
