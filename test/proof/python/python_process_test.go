package python

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// pythonLibraries are the clients in test/proof/python/programs/libraries.py. The client sdk2-auto negotiates the
// era, and the other two of that SDK insist on one.
var pythonLibraries = []string{"sdk1", "sdk2-legacy", "sdk2-auto", "sdk2-modern", "fastmcp", "openai-agents"}

// pythonVariable returns the environment variable that names an interpreter with the library.
func pythonVariable(library string) string {
	switch {
	case strings.HasPrefix(library, "sdk2"):
		return "PYTHON_SDK2"
	case library == "langchain":
		return "PYTHON_LANGCHAIN"
	}
	return "PYTHON_SDK1"
}

// python returns an interpreter that has the library. It skips the test if there is none.
func python(t *testing.T, library string) string {
	t.Helper()
	path := os.Getenv(pythonVariable(library))
	if path == "" {
		t.Skipf("%s is not set: see make python-clients in docs/reference/compatibility.md", pythonVariable(library))
	}
	return path
}

// pythonFile returns the absolute path of a program in test/proof/python/programs.
func pythonFile(t *testing.T, name string) string {
	t.Helper()
	return clustertest.RepoFile("test/proof/python/programs", name)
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

// startPythonServer starts test/proof/python/programs/server_LIBRARY.py and returns the process and its URL.
func startPythonServer(t *testing.T, library string) (*clustertest.Process, string) {
	t.Helper()
	addr := clustertest.FreeAddrs(t, 1)[0]
	_, port, _ := net.SplitHostPort(addr)
	p := procs.StartProgram(t, library+" server", t.TempDir(), python(t, library), pythonFile(t, "server_"+library+".py"), port)
	procs.AwaitListener(t, addr)
	return p, "http://" + addr + "/mcp"
}

// A pythonOutcome is what the client received during one call.
type pythonOutcome struct {
	Text     string
	Error    string // the exception that the call raised
	Progress []string
	Logs     []string
}

// A pythonEndpoint is an address at which a client reaches one server.
type pythonEndpoint struct {
	name   string
	url    string
	prefix string // of tool names
}

// gatewayEndpoints returns both addresses of an upstream behind the balancer.
func gatewayEndpoints(b *fakes.Balancer, upstream string) []pythonEndpoint {
	return []pythonEndpoint{
		{"server endpoint", b.URL + "/servers/" + upstream + "/mcp", ""},
		{"aggregate endpoint", b.URL + "/mcp", upstream + "__"},
	}
}

// A pythonClient is a running test/proof/python/programs/client.py.
type pythonClient struct {
	t      *testing.T
	stdin  io.Writer
	stdout *os.File
	lines  *bufio.Scanner
	prefix string // of tool names at the current endpoint
}

func startPythonClient(t *testing.T, library string) *pythonClient {
	t.Helper()
	stderr := new(clustertest.Output)
	cmd := exec.CommandContext(t.Context(), python(t, library), "-B", pythonFile(t, "client.py"), library)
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
	return &pythonClient{t: t, stdin: stdin, stdout: stdout, lines: bufio.NewScanner(stdout)}
}

// connect replaces the library's client with a new one at the endpoint.
func (p *pythonClient) connect(at pythonEndpoint, token string) {
	p.t.Helper()
	p.send(fixture.ScriptCommand{URL: at.url, Token: token})
	p.receive()
	p.prefix = at.prefix
}

// call calls a tool and waits for the outcome.
func (p *pythonClient) call(c fixture.ScriptCommand) pythonOutcome {
	p.t.Helper()
	p.send(c)
	return p.receive()
}

func (p *pythonClient) send(c fixture.ScriptCommand) {
	p.t.Helper()
	if c.Tool != "" {
		c.Tool = p.prefix + c.Tool
	}
	if err := json.NewEncoder(p.stdin).Encode(c); err != nil {
		p.t.Fatalf("the client has exited: %v", err)
	}
}

func (p *pythonClient) receive() (o pythonOutcome) {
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
