//go:build amd64 || arm64

package confine

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// runAtOldestABI runs a program to its end, and returns its plan and output. The program is a
// prerequisite of the test.
func (tr *tree) runAtOldestABI(t *testing.T, p Policy, env []string, program string, args ...string) (*Sandbox, string) {
	t.Helper()
	requireLandlock(t)
	if _, err := os.Stat(program); err != nil {
		prereq.Missing(t, "%v; install it, or run make tools", err)
	}
	var out strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(env, "PATH=/usr/bin:/bin"), &out, &out
	s, err := launcherWith(tr.path("data/a user's sandbox"), Support{ABI: abiMin}).Start(cmd, &p)
	must(t, err)
	defer s.Close()
	_ = cmd.Wait()
	return s, out.String()
}

func TestUvxCanRunUvButNotItsOtherNeighbors(t *testing.T) {
	tr := newTree(t)
	for name, script := range map[string]string{"uvx": `"${0%/*}/other" 2>/dev/null; "${0%x}"`, "uv": "echo uv", "other": "echo other"} {
		must(t, os.WriteFile(tr.path("home/"+name), []byte("#!/bin/sh\n"+script), 0o700))
	}
	if _, out := tr.runAtOldestABI(t, tr.strict(NoNetwork), nil, tr.path("home/uvx")); out != "uv\n" {
		t.Errorf("uvx printed %q", out)
	}
}

func TestAdviceNamesTheSettingThatPythonNeeds(t *testing.T) {
	tr := newTree(t)
	for _, c := range []struct {
		code, advice string
		follow       func(*Policy)
	}{
		{"multiprocessing.get_context('fork').Lock()", "/dev/shm to sandbox.write", func(p *Policy) { p.Write = []string{sharedMemory} }},
		{"multiprocessing.Manager()", "sandbox.level: shield", func(p *Policy) { p.Level = Shield }},
		{"socket.socket()", "sandbox.network", func(p *Policy) { p.Network = AnyNetwork }},
		{"open(sys.argv[1])", "sandbox.read", func(p *Policy) { p.Read = []string{tr.path("home")} }},
	} {
		policy, args := tr.strict(NoNetwork), []string{"-c", "import multiprocessing, socket, sys; " + c.code, tr.path("home/notes")}
		if s, out := tr.runAtOldestABI(t, policy, nil, "/usr/bin/python3", args...); !strings.Contains(s.Advice(out), c.advice) {
			t.Errorf("%s: the advice is %q for:\n%s", c.code, s.Advice(out), out)
		}
		c.follow(&policy)
		if _, out := tr.runAtOldestABI(t, policy, nil, "/usr/bin/python3", args...); out != "" {
			t.Errorf("%s fails despite the advice:\n%s", c.code, out)
		}
	}
}

func TestJavaUsesThePrivateDirectories(t *testing.T) {
	if _, err := os.Stat("/usr/bin/javac"); err != nil {
		prereq.Missing(t, "%v; install a JDK, or run make tools", err)
	}
	tr := newTree(t)
	must(t, os.WriteFile(tr.path("docs/Main.java"), []byte(`import java.io.File;
		class Main { public static void main(String[] args) throws Exception {
			File.createTempFile("temp", null).delete();
			File.createTempFile("home", null, new File(System.getProperty("user.home")));
			System.out.print(System.getProperty("own"));
		} }`), 0o600))
	for _, policy := range []Policy{tr.shield(), tr.strict(NoNetwork)} {
		env := []string{"JAVA_TOOL_OPTIONS=-Down=retained", "HOME=" + tr.path("data"), "TMPDIR=" + tr.path("out")}
		if _, out := tr.runAtOldestABI(t, policy, env, "/usr/bin/java", tr.path("docs/Main.java")); !strings.HasSuffix(out, "\nretained") {
			t.Errorf("%s: Java printed:\n%s", policy.Level, out)
		}
	}
}
