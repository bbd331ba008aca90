package scripttest

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

func TestQuotedWordIsOneWordOfAShell(t *testing.T) {
	for _, word := range []string{"", "plain", "http://10.0.0.5/mcp", "two words", "it's", `"$HOME" \ *`, "a;b", "-x", "~", "naïve"} {
		out, err := exec.Command("sh", "-c", `printf %s `+shell.Quote(word)).Output()
		if err != nil || string(out) != word {
			t.Errorf("shell.Quote(%q) = %s, which a shell reads as %q (%v)", word, shell.Quote(word), out, err)
		}
	}
}

// secure gives all nodes TLS, and a file with the certificate to trust.
func (f *fakeCluster) secure(t *testing.T) (ca string) {
	t.Helper()
	for i := range f.members {
		s := httptest.NewTLSServer(f.handler(f.members[i].Node))
		t.Cleanup(s.Close)
		f.members[i].AdminAddr, f.members[i].MCPAddr = s.Listener.Addr().String(), s.Listener.Addr().String()
		f.servers[f.members[i].Node] = s
	}
	ca = filepath.Join(t.TempDir(), "ca.crt")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.servers["n1"].Certificate().Raw})
	if err := os.WriteFile(ca, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return ca
}

// Nodes announce addresses without a scheme.
func TestTokenGoesToEveryNodeOverTLSIfItDoesToOne(t *testing.T) {
	f := newFakeCluster(t)
	ca := f.secure(t)
	env := map[string]string{"XDG_CONFIG_HOME": t.TempDir()}
	run := func(line string) {
		t.Helper()
		a, _, stderr := clitest.NewApp()
		a.Getenv = func(name string) string { return env[name] }
		if code := rootcmd.Execute(t.Context(), a, strings.Fields(line)); code != 0 {
			t.Errorf("%s: exit %d, %s", line, code, stderr)
		}
	}
	bare := f.addrs()[0]
	for _, addr := range []string{bare, "https://" + bare} {
		run("context add prod --addr " + addr + " --ca-file " + ca + " --token " + fakeToken)
		run("status --exit-code")
		run("tools ls")
		run("cluster members --addr " + bare)
		run("cluster members --context prod --addr " + f.addrs()[1])
	}
}

// A client of this machine does not trust what the context does.
func TestConnectTrustsWhatTheClientWill(t *testing.T) {
	f := newFakeCluster(t)
	ca := f.secure(t)
	home := t.TempDir()
	env := map[string]string{"XDG_CONFIG_HOME": home, "HOME": home}
	run := func(line string) (int, string) {
		a, _, stderr := clitest.NewApp()
		a.Getenv = func(name string) string { return env[name] }
		return rootcmd.Execute(t.Context(), a, strings.Fields(line)), stderr.String()
	}
	addr := "https://" + f.addrs()[0]
	if code, said := run("context add prod --addr " + addr + " --ca-file " + ca + " --token " + fakeToken); code != 0 {
		t.Fatal(said)
	}
	connect := "connect cursor --url " + addr
	if code, said := run(connect); code != fault.Unreachable.Exit() || !strings.Contains(said, "NODE_EXTRA_CA_CERTS="+ca) {
		t.Errorf("the client does not trust the node: exit %d, %s", code, said)
	}
	if code, said := run("connect cursor --url http://127.0.0.1:1"); code != fault.Unreachable.Exit() || strings.Contains(said, "certificate") {
		t.Errorf("nobody is there: exit %d, %s", code, said)
	}
	env["NODE_EXTRA_CA_CERTS"] = ca + ".gone"
	if code, said := run(connect); code != fault.Unreachable.Exit() || !strings.Contains(said, "ignoring NODE_EXTRA_CA_CERTS") {
		t.Errorf("the variable names no file: exit %d, %s", code, said)
	}
	env["NODE_EXTRA_CA_CERTS"] = ca
	if code, said := run(connect); code != 0 {
		t.Errorf("the client trusts the node: exit %d, %s", code, said)
	}
}

func TestWhatStandsInFrontOfNodesMayHaveAPublicCertificate(t *testing.T) {
	ca := newFakeCluster(t).secure(t)
	text, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.SystemCertPool()
	if err != nil {
		prereq.Missing(t, "cannot load the system certificate pool: %v; install ca-certificates", err)
	}
	alone := x509.NewCertPool()
	public.AppendCertsFromPEM(text)
	alone.AppendCertsFromPEM(text)
	prod := cli.Target{CAFile: ca}
	if config, err := prod.MCPTLS(); err != nil || !config.RootCAs.Equal(public) {
		t.Errorf("at the MCP port the system's certificates are not trusted: %v", err)
	}
	if config, err := prod.TLS(); err != nil || !config.RootCAs.Equal(alone) {
		t.Errorf("at the admin API others than those of the context are trusted: %v", err)
	}
}

func TestTheHintStartsTheClusterThatTheContextMeans(t *testing.T) {
	a, _, stderr := clitest.NewApp()
	home := t.TempDir()
	a.Getenv = func(name string) string { return map[string]string{"XDG_CONFIG_HOME": home}[name] }
	saved, err := a.LoadContexts()
	if err != nil {
		t.Fatal(err)
	}
	saved.Current = cli.DevContext
	saved.Saved[cli.DevContext] = cli.SavedContext{Addresses: []string{"127.0.0.1:1"}, CommandFile: "/my data/dev-3/commands.yaml"}
	if err := saved.Save(); err != nil {
		t.Fatal(err)
	}
	rootcmd.Execute(t.Context(), a, []string{"status"})
	if want := "mcpraft dev --data '/my data/dev-3' to restart"; !strings.Contains(stderr.String(), want) {
		t.Errorf("nobody answers, and the hint is not %q: %s", want, stderr)
	}
}

func TestWhoIsToldEverythingNeedsNoHome(t *testing.T) {
	t.Setenv("HOME", "")
	t.Setenv("XDG_CONFIG_HOME", "")
	a, _, _ := clitest.NewApp()
	env := map[string]string{"MCPRAFT_ADDR": "n:1", "MCPRAFT_TOKEN": "x"}
	a.Getenv = func(name string) string { return env[name] }
	if got, err := a.Target(); err != nil || got.Token != "x" || !slices.Equal(got.Addresses, []string{"n:1"}) {
		t.Errorf("target %+v, %v", got, err)
	}
	if code := rootcmd.Execute(t.Context(), a, []string{"context", "add", "prod", "--addr", "n:1"}); code != fault.Invalid.Exit() {
		t.Errorf("a context without a place ends with %d", code)
	}
	dir := t.TempDir() // a home whose file cannot be read
	if err := os.MkdirAll(filepath.Join(dir, "mcpraft", "contexts.yaml"), 0o700); err != nil {
		t.Fatal(err)
	}
	env["XDG_CONFIG_HOME"] = dir
	if _, err := a.Target(); err != nil {
		t.Errorf("in another's home: %v", err)
	}
	delete(env, "MCPRAFT_TOKEN")
	if _, err := a.Target(); err == nil {
		t.Error("the token of a context that cannot be read is left out silently")
	}
}
