package logintest

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// SignInFile returns the path of a file in test/proof/signin/programs, and skips the test unless make sign-in runs it.
func SignInFile(t *testing.T, parts ...string) string {
	t.Helper()
	if os.Getenv("SIGN_IN") == "" {
		t.Skip("needs the programs that make sign-in installs")
	}
	return clustertest.RepoFile(append([]string{"test/proof/signin/programs"}, parts...)...)
}

// WithOIDCProvider starts a cluster in front of oidc-provider, without dynamic registration.
func WithOIDCProvider(t *testing.T, settings ...string) *SignInCluster {
	script, addr, c := SignInFile(t, "identity.mjs"), clustertest.FreeAddrs(t, 1)[0], NewSignInCluster(t)
	procs.StartProgram(t, "oidc-provider", t.TempDir(), nodejs.Binary(t), script, "http://"+addr, procs.PortOf(addr), c.URL+"/connections/-/callback")
	procs.AwaitListener(t, addr)
	return c.StartWith("http://"+addr, settings...)
}

// A CLIUser runs commands with a home directory of its own.
type CLIUser struct {
	*User
	Home string
}

// Env returns the environment of the user's programs, which trust the cluster's CA.
func (u CLIUser) Env() []string {
	return append(clustertest.Environment(u.Home), "SSL_CERT_FILE="+filepath.Join(u.C.Dir, "ca.crt"), "NODE_EXTRA_CA_CERTS="+filepath.Join(u.C.Dir, "ca.crt"))
}

// Command returns a process for a command line.
func (u CLIUser) Command(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, procs.Binary, strings.Fields(line)...)
	cmd.Dir, cmd.Env = u.Home, u.Env()
	return cmd
}

// Says checks the exit code and the output of a command line, and waits until all running nodes have
// applied its writes.
func (u CLIUser) Says(code int, line string, words ...string) string {
	t := u.C.T
	t.Helper()
	cmd := u.Command(t.Context(), line)
	out, _ := cmd.CombinedOutput() // the exit code is checked
	if cmd.ProcessState.ExitCode() != code || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(string(out), word) }) {
		t.Errorf("mcpraft %s: %v, want exit code %d and %q\n%s", line, cmd.ProcessState, code, words, out)
	}
	u.C.AwaitApplied()
	return string(out)
}

// Login signs the CLI in as if over SSH.
func (c *SignInCluster) Login(name string) CLIUser {
	return c.LoginAs(CLIUser{c.UserWith(name, ""), c.T.TempDir()})
}

// LoginAs is like Login for an existing home directory.
func (c *SignInCluster) LoginAs(u CLIUser) CLIUser {
	out := u.RunSigningIn(c.T, u.Env(), true, procs.Binary, "login", "--addr", "http://"+c.Nodes[1].Admin, "--sso", "--no-browser")
	if !strings.Contains(out, "logged in as user:"+CorpID(u.Name)) {
		c.T.Fatal(out)
	}
	return u
}

// RunSigningIn runs a program that prints an authorization request, and acts as its user. It loads the
// program's redirect URI, unless paste is set. Then it writes that URI to the program's input instead.
func (u *User) RunSigningIn(t *testing.T, env []string, paste bool, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*clustertest.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = u.C.Dir, env, time.Second
	stdin, _ := cmd.StdinPipe() // fails only after Start
	stdout, _ := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	request := regexp.MustCompile(regexp.QuoteMeta(u.C.URL) + `/authorize\?[!-~]+`)
	var output strings.Builder
	for lines, seen := bufio.NewScanner(stdout), ""; lines.Scan(); {
		output.WriteString(lines.Text() + "\n")
		address := request.FindString(lines.Text())
		if address == "" || address == seen {
			continue
		}
		seen = address
		back, err := u.Approve(address)
		switch {
		case err != nil:
			t.Error(err)
			cancel()
		case paste:
			_, _ = io.WriteString(stdin, back.String()+"\n") // Wait reports a program that has ended
		default:
			// A program can print the request before it listens, and can end without a response.
			clustertest.Eventually(t, "the program listens at its redirect URI", func() bool {
				_, err := u.Open(back.String(), nil)
				return !errors.Is(err, syscall.ECONNREFUSED)
			})
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, &output)
	}
	return output.String()
}

// RunBrowserScript runs a script of test/e2e/browser/scripts, whose first argument is the public URL.
func (c *SignInCluster) RunBrowserScript(name string, args ...string) {
	t := c.T
	cmd := exec.CommandContext(t.Context(), nodejs.Binary(t), append([]string{clustertest.RepoFile("test/e2e/browser/scripts", name), c.URL}, args...)...)
	cmd.Env = append(CLIUser{c.UserWith("", ""), t.TempDir()}.Env(), "TMPDIR="+procs.Scratch, "SIGN_IN_PICTURES="+os.Getenv("SIGN_IN_PICTURES"))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Error(err)
	}
}
