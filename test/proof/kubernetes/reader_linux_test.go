package kubernetes

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// waitLimit bounds each wait of the test. It exceeds the longest timeout in the guide.
const waitLimit = 11 * time.Minute

// A reader pastes the blocks of the guide into a shell.
type reader struct {
	t      *testing.T
	blocks []string        // all fenced blocks
	unread map[string]bool // the shell blocks that the test has not asked for
}

func newReader(t *testing.T) *reader {
	page, err := os.ReadFile("kubernetes.md")
	check(t, err)
	first, upgraded, _ := strings.Cut(string(page), "## Scale the cluster")
	text := strings.NewReplacer("NEW_VERSION", "0.9.1", "VERSION", "0.9.0").Replace(first) + strings.ReplaceAll(upgraded, "VERSION", "0.9.1")
	r := &reader{t: t, unread: map[string]bool{}}
	for _, m := range regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```$").FindAllStringSubmatch(text, -1) {
		block := regexp.MustCompile("(?m)^"+m[1]).ReplaceAllString(m[3], "")
		r.blocks = append(r.blocks, block)
		if m[2] != "yaml" {
			r.unread[block] = true
		}
	}
	return r
}

// block returns the only block that matches pattern.
func (r *reader) block(pattern string) string {
	r.t.Helper()
	var found []string
	for _, block := range r.blocks {
		if regexp.MustCompile(pattern).MatchString(block) {
			found = append(found, block)
		}
	}
	if len(found) != 1 {
		r.t.Fatalf("%d blocks of the guide match %s, want 1", len(found), pattern)
	}
	delete(r.unread, found[0])
	return found[0]
}

// paste types text into an interactive shell, which continues after a failure. It returns the standard
// output, and reports whether every command line succeeded.
func (r *reader) paste(text string) (string, bool) {
	ctx, cancel := context.WithTimeout(r.t.Context(), waitLimit)
	defer cancel()
	var out strings.Builder
	// Standard error is closed during startup, when bash warns that it has no terminal.
	shell := exec.CommandContext(ctx, "sh", "-c", "exec bash --norc --noediting -i 3>&2 2>/dev/null")
	shell.Env = append(os.Environ(), "PS1=", "PS2=", "PROMPT_COMMAND=(($?)) && failed=1")
	shell.Stdin = strings.NewReader("exec 2>&3\n" + text + "\nexit ${failed:-0} 2>/dev/null\n")
	shell.Stdout, shell.Stderr = io.MultiWriter(&out, r.t.Output()), r.t.Output()
	shell.SysProcAttr, shell.WaitDelay = &syscall.SysProcAttr{Setsid: true}, time.Second
	fmt.Fprintln(r.t.Output(), time.Now().Format(time.TimeOnly), "$", strings.TrimSpace(text))
	err := shell.Run()
	if ctx.Err() != nil {
		r.t.Fatalf("the commands did not end within %v", waitLimit)
	}
	return strings.TrimSpace(out.String()), err == nil
}

// run pastes text, which must succeed, and returns its standard output.
func (r *reader) run(text string) string {
	r.t.Helper()
	out, ok := r.paste(text)
	if !ok {
		r.paste("kubectl -n mcp get pod,pvc; kubectl -n mcp events | tail; kubectl -n mcp logs -l app.kubernetes.io/instance=mcpraft --prefix --tail 20")
		r.t.Fatalf("cannot run:\n%s", text)
	}
	return out
}

// expect runs text, which must print want.
func (r *reader) expect(text, want string) {
	r.t.Helper()
	if got := r.run(text); got != want {
		r.t.Fatalf("%s: got %q, want %q", text, got, want)
	}
}

// await repeats a shell command until it succeeds.
func (r *reader) await(command string) {
	r.t.Helper()
	r.run("try() { " + command + "; }; for _ in {1..120}; do out=$(try 2>&1) && exit; sleep 1; done; echo \"$out\"; false")
}

// failsSafely pastes text, which must fail without deleting or replacing a claim.
func (r *reader) failsSafely(text string) {
	r.t.Helper()
	const claims = `kubectl -n mcp get pvc -o jsonpath='{range .items[*]}{.spec.volumeName}{.metadata.deletionTimestamp} {end}{"\n"}'`
	before := r.run(claims)
	if _, ok := r.paste(text); ok {
		r.t.Fatalf("unexpected success of:\n%s", text)
	}
	r.expect(claims, before)
}

// forwarding runs do while the guide's port-forward runs, as in another terminal.
func (r *reader) forwarding(do func()) {
	forward := exec.CommandContext(r.t.Context(), "sh", "-c", "exec "+r.block("port-forward"))
	check(r.t, forward.Start())
	defer func() { _, _ = forward.Process.Kill(), forward.Wait() }()
	r.await(": </dev/tcp/127.0.0.1/7441")
	do()
}
