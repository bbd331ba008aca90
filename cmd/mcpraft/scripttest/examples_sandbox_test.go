package scripttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// exampleTimeout limits an example together with its fixtures.
const exampleTimeout = time.Minute

// A sandbox stands for the machine of a reader: a directory for "/", and a node that runs in this
// process with the configuration /etc/mcpraft/mcpraft.yaml.
type sandbox struct {
	t          *testing.T
	root       string
	bin        string // the only directory in PATH
	page, home string // each page gets a new home, which is the working directory
	spent      bool   // the next example needs a new sandbox

	sample, demo          string            // addresses of the MCP servers
	mcp, admin, peer, tcp string            // addresses of the node
	own                   []string          // all addresses that the sandbox listens on
	nodes                 map[string]func() // stops a running node
}

func newSandbox(t *testing.T) *sandbox {
	s := &sandbox{t: t, root: t.TempDir(), bin: t.TempDir(), sample: startSampleServer(t), demo: startDemoServer(t), nodes: make(map[string]func())}
	s.own = []string{s.sample, s.demo}
	s.mcp, s.admin, s.peer, s.tcp = s.reserve(), s.reserve(), s.reserve(), s.reserve()
	self, err := os.Executable()
	must(t, err)
	for _, name := range stdioPrograms {
		script := fmt.Sprintf("#!/bin/sh\nexec %s %s\n", shell.Quote(self), serveSampleArgument)
		must(t, os.WriteFile(filepath.Join(s.bin, name), []byte(script), 0o700))
	}
	t.Setenv("PATH", s.bin)
	t.Cleanup(s.stopNodes)
	ctx, cancel := context.WithTimeout(t.Context(), exampleTimeout)
	defer cancel()
	_, err = s.script(ctx, machineSetup)
	must(t, err)
	return s
}

// reserve returns a free address that examples are allowed to use.
func (s *sandbox) reserve() string {
	addr := clitest.FreeAddrs(s.t, 1)[0]
	s.own = append(s.own, addr)
	return addr
}

func (s *sandbox) stopNodes() {
	var stopping sync.WaitGroup
	for _, stop := range s.nodes {
		stopping.Go(stop)
	}
	stopping.Wait()
}

// run runs e after the fixtures that match it. It returns the standard output, which is JSON if e only reads.
func (s *sandbox) run(e example) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), exampleTimeout)
	defer cancel()
	if s.page != e.Page {
		home, err := os.MkdirTemp(s.root, "home")
		must(s.t, err)
		s.page = e.Page
		s.home = home
		s.t.Chdir(home)
		_, err = s.script(ctx, homeSetup)
		must(s.t, err)
	}

	var setup error // often harmless: a name exists already, or there is nothing to remove
	line := e.Line
	var expected fixture
	for _, f := range fixtures {
		for _, m := range compiled(f.match).FindAllStringSubmatch(e.Line, -1) {
			out, err := s.script(ctx, f.script, m[1:]...)
			setup = errors.Join(setup, err)
			if f.replace {
				line = strings.ReplaceAll(line, m[len(m)-1], strings.TrimSpace(out))
			}
			expected.exit = max(expected.exit, f.exit)
			expected.flags = append(expected.flags, f.flags...)
			expected.endless = expected.endless || f.endless
			expected.last = expected.last || f.last
		}
	}
	var output bytes.Buffer
	runLine := func(flags ...string) error {
		output.Reset()
		return s.shell(&output, func(ctx context.Context, args []string) error {
			return s.runAsReader(ctx, slices.Concat(flags, args), e.Sample, expected)
		}).run(ctx, line)
	}
	err := runLine()
	if err == nil && e.onlyReads() && !expected.endless {
		err = runLine("--output=json")
	}
	err = errors.Join(err, ctx.Err())
	s.spent = expected.last || s.nodes[mainNode] == nil
	if s.spent {
		s.stopNodes()
	}
	if err != nil && setup != nil {
		return "", fmt.Errorf("%w\nThe fixtures reported:\n%w", err, setup)
	}
	return output.String(), err
}

// script runs a script of the fixtures and returns its output.
func (s *sandbox) script(ctx context.Context, script string, params ...string) (string, error) {
	var out bytes.Buffer
	err := s.shell(&out, func(ctx context.Context, args []string) error {
		return runInShell(ctx, args, interp.HandlerCtx(ctx).Stdout)
	}).run(ctx, fixtureFunctions+script, params...)
	return out.String(), err
}

func (s *sandbox) shell(stdout io.Writer, mcpraft func(context.Context, []string) error) interpreter {
	sh := interpreter{root: s.root, stdout: stdout, env: append([]string{
		"HOME=" + s.home, "XDG_CONFIG_HOME=" + filepath.Join(s.home, ".config"), "PATH=" + s.bin, "TMPDIR=" + s.root,
		"ROOT=" + s.root, "TOKEN=" + clitest.Token, "SAMPLE=" + s.sample, "DEMO=" + s.demo,
		"MCP=" + s.mcp, "ADMIN=" + s.admin, "PEER=" + s.peer, "TCP=" + s.tcp,
	}, readerEnvironment...)}
	sh.program = func(ctx context.Context, args []string) error {
		args = cli.Map(args, func(arg string) string { return s.local(sh.rooted(arg)) })
		if args[0] == "mcpraft" {
			return mcpraft(ctx, args[1:])
		}
		return s.standIn(ctx, args)
	}
	return sh
}

var networkAddress = regexp.MustCompile(`\b((?:https?|wss?|tcp|tls)://)([^/,#\s]+)|\b[a-z\d][\w.-]*:\d{4,5}\b`)

// local replaces each network address in arg with an address that the test listens on, so that no
// example host is looked up or contacted. A port of a node leads to the node, any other address to
// the sample server.
func (s *sandbox) local(arg string) string {
	return networkAddress.ReplaceAllStringFunc(arg, func(address string) string {
		scheme := networkAddress.FindStringSubmatch(address)[1]
		address = strings.TrimPrefix(address, scheme)
		if slices.Contains(s.own, address) {
			return scheme + address
		}
		host, port, _ := strings.Cut(address, ":")
		node := map[string]string{"7440": s.mcp, "7441": s.admin, "7461": s.admin, "7442": s.peer, "7443": s.tcp}
		scheme = strings.NewReplacer("https:", "http:", "wss:", "ws:", "tls:", "tcp:").Replace(scheme)
		if node[port] == "" && scheme == "http://" {
			return scheme + s.sample + "/" + host // different hosts stay different URLs
		}
		return scheme + cli.FirstNonEmpty(node[port], s.sample)
	})
}

// runAsReader runs mcpraft with what a reader adds: the sample file and the confirmation.
func (s *sandbox) runAsReader(ctx context.Context, args []string, sample string, expected fixture) error {
	help, hasYes, err := describeCommand(args)
	if err != nil {
		return err
	}
	sample = cli.FirstNonEmpty(sample, strings.Join(indentedLine.FindAllString(help+"\n", -1), ""))
	for _, arg := range args {
		if _, err := os.Stat(arg); err != nil && strings.HasSuffix(arg, ".yaml") && sample != "" {
			if err := os.WriteFile(arg, []byte(sampleAddresses.Replace(unindent(sample))), 0o600); err != nil {
				return err
			}
			defer os.Remove(arg)
		}
	}
	args = append(args, expected.flags...)
	if hasYes {
		args = append(args, "--yes")
	}
	stdout := interp.HandlerCtx(ctx).Stdout
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	if expected.endless {
		stdout = interrupter{stdout, interrupt}
	}
	var code cli.ExitCode
	_ = poll(ctx, func() error { // exit code 6 tells the reader to try again, as during an election
		err = runInShell(ctx, args, stdout)
		code, _ = errors.AsType[cli.ExitCode](err)
		if int(code) == fault.NoLeader.Exit() {
			return err
		}
		return nil
	})
	if errors.Is(ctx.Err(), context.Canceled) || code != 0 && code == expected.exit {
		return nil
	}
	return err
}

var (
	sharedTree = sync.OnceValue(exampleCommandTree)
	// sharedTreeMu guards sharedTree, because a lookup changes the tree, and the commands of a pipeline run at once.
	sharedTreeMu sync.Mutex
)

// describeCommand returns the description of the command that args run, and whether it has the flag --yes.
func describeCommand(args []string) (help string, hasYes bool, err error) {
	sharedTreeMu.Lock()
	defer sharedTreeMu.Unlock()
	cmd, _, err := sharedTree().Find(args)
	if err != nil {
		return "", false, err
	}
	return cmd.Long, cmd.Flag("yes") != nil, nil
}

var indentedLine = regexp.MustCompile(`(?m)^  .*\n`)

// unindent removes the indentation of the first line from all lines.
func unindent(text string) string {
	indent := text[:len(text)-len(strings.TrimLeft(text, " "))]
	return strings.ReplaceAll("\n"+text, "\n"+indent, "\n")[1:]
}

// An interrupter ends a command after its first output.
type interrupter struct {
	io.Writer
	interrupt func()
}

func (w interrupter) Write(p []byte) (int, error) {
	defer w.interrupt()
	return w.Writer.Write(p)
}

// runInShell runs mcpraft with the input and the variables of the shell that ctx belongs to.
func runInShell(ctx context.Context, args []string, stdout io.Writer) error {
	hc := interp.HandlerCtx(ctx)
	a, _, stderr := clitest.NewApp()
	var printed bytes.Buffer
	a.Stdout = io.MultiWriter(stdout, &printed)
	if hc.Stdin != nil {
		a.Stdin = hc.Stdin
	}
	var env []string
	hc.Env.Each(func(name string, v expand.Variable) bool {
		env = append(env, name+"="+v.String())
		return true
	})
	a.Environ = func() []string { return slices.Clone(env) }
	a.Getenv = func(name string) string { return hc.Env.Get(name).String() }
	if code := rootcmd.Execute(ctx, a, args); code != 0 {
		return fmt.Errorf("mcpraft %s: %w\n%.2000s%s", strings.Join(args, " "), cli.ExitCode(code), &printed, bytes.TrimSpace(stderr.Bytes()))
	}
	return nil
}

// mainNode is the name of the node that each sandbox starts with.
const mainNode = "node-1"

// standIn does the work of the programs that examples and fixtures depend on. Any other program
// succeeds and does nothing.
func (s *sandbox) standIn(ctx context.Context, args []string) error {
	hc, file := interp.HandlerCtx(ctx), args[len(args)-1]
	switch args[0] {
	case "cat":
		text, err := os.ReadFile(file)
		_, _ = hc.Stdout.Write(text)
		return err
	case "cp": // of a directory
		return os.CopyFS(file, os.DirFS(args[len(args)-2]))
	case "mv":
		return os.Rename(args[len(args)-2], file)
	case "mkdir":
		return os.MkdirAll(file, 0o700)
	case "rm":
		if !filepath.IsLocal(file) && !strings.HasPrefix(file, s.root) {
			return fmt.Errorf("cannot remove %s: it is outside the sandbox", file)
		}
		return os.RemoveAll(file)
	case "jq":
		return jq(args, hc.Stdin, hc.Stdout)
	case "pass", "openssl":
		fmt.Fprintln(hc.Stdout, clitest.Token)
	case "client-key":
		fmt.Fprint(hc.Stdout, oauthtest.NewClientKey().PEM())
	case "alice-jwt":
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
			"iss": "http://" + hc.Env.Get("SAMPLE").String() + "/idp.example", "aud": "gateway", "sub": "00u8f3", "exp": time.Now().Add(time.Hour).Unix(),
			"name": "Alice Example", "email": "alice@example.org", "email_verified": true,
		}).SignedString([]byte(clitest.Token))
		fmt.Fprintln(hc.Stdout, token)
		return err
	case "stop-node":
		if stop := s.nodes[mainNode]; stop != nil {
			stop()
			delete(s.nodes, mainNode)
		}
	case "start-node":
		if err := s.startNode(ctx, mainNode, s.admin); err != nil {
			return err
		}
		return poll(ctx, func() error { return send(ctx, http.MethodGet, "http://"+s.admin+"/readyz", "") })
	case "start-empty-node": // NAME; prints the admin and peer addresses
		addrs := []string{s.reserve(), s.reserve(), s.reserve()}
		fmt.Fprintf(hc.Stdout, `{"admin":%q,"peer":%q}`, addrs[1], addrs[2])
		return s.startNode(ctx, args[1], addrs[1], "node.data_dir="+filepath.Join(s.root, args[1]), "cluster.bootstrap_expect=0",
			"listen.tcp.addr=", "listen.mcp.addr="+addrs[0], "listen.admin.addr="+addrs[1], "listen.peer.addr="+addrs[2])
	case "open-session":
		return openSession(ctx, s.mcp)
	case "start-task":
		return startTask(ctx, s.mcp, "held__refund", "{}")
	case "retry": // a command of mcpraft, until it succeeds
		return poll(ctx, func() error { return runInShell(ctx, args[2:], hc.Stdout) })
	}
	return nil
}

// startNode returns when the node listens. Unlike startServer, it does not wait for a cluster.
func (s *sandbox) startNode(ctx context.Context, name, admin string, settings ...string) error {
	files := filepath.Join(s.root, "etc/mcpraft", name)
	settings = append(settings, "node.name="+name, "tls.profiles.peer.cert_file="+files+".crt", "tls.profiles.peer.key_file="+files+".key")
	a, _, log := clitest.NewApp()
	running, stop := context.WithCancel(s.t.Context())
	starting, failed := context.WithCancel(ctx)
	defer failed()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer failed()
		rootcmd.Execute(running, a, append([]string{"server", "-c", filepath.Join(s.root, "etc/mcpraft/mcpraft.yaml")}, sets(settings...)...))
	}()
	s.nodes[name] = func() { stop(); <-ended }
	err := poll(starting, func() error { return send(starting, http.MethodGet, "http://"+admin+"/livez", "") })
	if err != nil {
		s.nodes[name]()
		return fmt.Errorf("cannot start %s: %w\n%s", name, err, log)
	}
	return nil
}

// poll calls f until it succeeds or ctx ends, and returns the last error.
func poll(ctx context.Context, f func() error) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		err := f()
		if err == nil {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		}
	}
}

// openSession opens an MCP session and leaves it open.
func openSession(ctx context.Context, mcp string) error {
	return send(ctx, http.MethodPost, "http://"+mcp+"/mcp",
		`{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"reader","version":"1"}}}`)
}

// startTask calls a tool as a client that supports tasks.
func startTask(ctx context.Context, mcp, tool, arguments string) error {
	return send(ctx, http.MethodPost, "http://"+mcp+"/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"`+tool+`","arguments":`+arguments+`,"_meta":{
		"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{"extensions":{"io.modelcontextprotocol/tasks":{}}}}}}`,
		"Mcp-Protocol-Version", "2026-07-28", "Mcp-Method", "tools/call", "Mcp-Name", tool)
}

// send takes more headers as pairs of names and values.
func send(ctx context.Context, method, url, body string, header ...string) error {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Close = true
	r.Header = http.Header{
		"Authorization": {"Bearer " + clitest.Token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
	}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, url, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body) // a disconnect would cancel a call
	return err
}
