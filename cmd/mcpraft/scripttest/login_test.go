package scripttest

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// A cliUser runs command lines with a private configuration directory.
type cliUser struct {
	t    *testing.T
	home string
}

// run executes line, which must exit with code, and returns its output.
func (u cliUser) run(code int, stdin, line string) (stdout, stderr string) {
	u.t.Helper()
	a, out, errOut := clitest.NewApp()
	a.Stdin, a.Getenv = strings.NewReader(stdin), u.getenv
	if got := rootcmd.Execute(u.t.Context(), a, strings.Fields(line)); got != code {
		u.t.Fatalf("%s: exit %d, want %d\n%s%s", line, got, code, out, errOut)
	}
	return strings.TrimSpace(out.String()), errOut.String()
}

func (u cliUser) getenv(name string) string {
	return map[string]string{"XDG_CONFIG_HOME": u.home}[name]
}

func (u cliUser) ok(line string) string {
	u.t.Helper()
	stdout, _ := u.run(0, "", line)
	return stdout
}

// loggedIn returns a new user who has logged in to addr.
func loggedIn(t *testing.T, addr, token string) cliUser {
	t.Helper()
	u := cliUser{t, t.TempDir()}
	u.run(0, token+"\n", "login --addr "+addr)
	return u
}

func TestLoginSavesOnlyAValidToken(t *testing.T) {
	t.Parallel()
	file, addr := clitest.WriteNode(t, false)
	defer startServer(t, file)()
	u := cliUser{t, t.TempDir()}
	u.run(2, clitest.Token, "login")
	u.run(3, "", "logout")
	u.run(2, "", "login --addr "+addr)
	u.run(0, clitest.Token, "login --context prod --mcp https://mcp.example --addr "+addr)
	u.run(4, "wrong", "login")
	u.ok("whoami")

	u.ok("logout")
	u.run(4, "", "whoami")
	u.run(0, clitest.Token, "login --addr http://"+addr)
	u.ok("whoami")
	if names, shown := u.ok("context ls -q"), u.ok("context show"); names != "prod" || !strings.Contains(shown, "https://mcp.example") {
		t.Errorf("login did not reuse the context: %s\n%s", names, shown)
	}
}
