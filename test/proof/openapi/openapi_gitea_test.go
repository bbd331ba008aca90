package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

const giteaPassword = "the-password-of-all-users"

// giteaConfig takes the port. Gitea contacts no other host with it.
const giteaConfig = `[log]
LEVEL = Warn
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = %s
DOMAIN = 127.0.0.1
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
DISABLE_QUERY_AUTH_TOKEN = false
[cron.update_checker]
ENABLED = false
`

// startGitea returns the URL of a new Gitea, and an access token for each user.
func startGitea(t *testing.T, users ...string) (string, map[string]string) {
	addr := clustertest.FreeAddrs(t, 1)[0]
	_, port, _ := net.SplitHostPort(addr)
	dir, err := os.MkdirTemp("", "gitea-") // another user cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	config := filepath.Join(dir, "app.ini")
	err = os.WriteFile(config, fmt.Appendf(nil, giteaConfig, port), 0o600)
	program, prefix := os.Getenv("GITEA"), []string{}
	if os.Getuid() == 0 { // Gitea does not run as root
		const nobody = 65534
		err = errors.Join(err, os.Chown(dir, nobody, nobody), os.Chown(config, nobody, nobody))
		program, prefix = "setpriv", []string{fmt.Sprint("--reuid=", nobody), fmt.Sprint("--regid=", nobody), "--clear-groups", "--pdeathsig=keep", program}
	}
	if err != nil {
		t.Fatal(err)
	}
	arguments := func(command string) []string {
		return slices.Concat(prefix, strings.Fields(command), []string{"--work-path", dir, "--config", config})
	}
	run := func(command string) string {
		cmd := exec.CommandContext(t.Context(), program, arguments(command)...)
		cmd.Dir, cmd.Env = dir, clustertest.Environment(dir)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("gitea %s: %v\n%s", command, err, out)
		}
		return string(out)
	}
	run("migrate")
	tokens := map[string]string{}
	for _, name := range users {
		out := run(fmt.Sprintf("admin user create --username %s --email %[1]s@example.com --password %s --must-change-password=false --access-token", name, giteaPassword))
		tokens[name] = regexp.MustCompile(`[\da-f]{40}`).FindString(out)
	}
	procs.StartProgram(t, "gitea", dir, program, arguments("web")...)
	awaitSlowStart(t, addr)
	return "http://" + addr, tokens
}

// workAtGitea creates a repository, a nested file and an issue, and checks the issue's author.
func workAtGitea(u *logintest.User, alias, author string) {
	t := u.C.T
	t.Helper()
	repo := fmt.Sprintf(`"owner":%q,"repo":%q`, author, alias)
	results := callWithSDK(t, u.C.URL+"/servers/"+alias+"/mcp", u.Token,
		sdkCall{"createCurrentUserRepo", fmt.Appendf(nil, `{"body":{"name":%q,"private":true,"auto_init":true}}`, alias)},
		sdkCall{"repoCreateFile", []byte(`{` + repo + `,"filepath":"docs/a b#1.txt","body":{"content":"aGVsbG8="}}`)},
		sdkCall{"repoGetContents", []byte(`{` + repo + `,"filepath":"docs"}`)},
		sdkCall{"issueCreateIssue", []byte(`{` + repo + `,"body":{"title":"First"}}`)})
	var issue struct{ User struct{ Login string } }
	err := json.Unmarshal([]byte(results[3].Text), &issue)
	if err != nil || issue.User.Login != author || !strings.Contains(results[2].Text, `"path":"docs/a b#1.txt"`) {
		t.Errorf("%s as %s: %+v", alias, author, results)
	}
}

// connectToGitea signs in to Gitea and grants access in the user's browser.
func connectToGitea(u *logintest.User, alias string) {
	page, err := u.SignIn(u.C.URL + "/connections/" + alias)
	for _, form := range [][]string{{"action", "connect"}, {"user_name", u.Name, "password", giteaPassword}, {"granted", "true"}} {
		if err == nil {
			page, err = u.Submit(page, form...)
		}
	}
	if err != nil || !strings.Contains(page.Text, " is connected</b>") {
		u.C.T.Fatalf("%s is not connected: %v: %s %s", u.Name, err, page.URL, logintest.VisibleText(page.Text))
	}
}

func TestOpenAPIOfGiteaServesTheSDKClientWithEachCredential(t *testing.T) {
	openAPIFile(t, "")
	c := logintest.NewLoginCluster(t).StartNodes()
	gitea, tokens := startGitea(t, "first", "second")
	first, second := c.User("first"), c.User("second")
	add := func(alias, flags string) {
		c.Says(0, fmt.Sprintf("upstreams add %s %s/api/v1 --openapi %[2]s/swagger.v1.json --wait 1m %s", alias, gitea, flags))
	}
	const selection = " --only createCurrentUserRepo,repo*File,repoGetContents,issue* --except *Delete*"
	for _, test := range []struct{ alias, credential, secret, selection, author string }{
		{"header", "", "token " + tokens["first"], " --all", "first"},
		{"basic", "--basic second", giteaPassword, selection, "second"},
		{"query", "--query access_token", tokens["second"], selection, "second"},
	} {
		c.WriteFile("secret.txt", test.secret)
		c.Says(0, "credentials add "+test.alias+" --value-file secret.txt "+test.credential)
		add(test.alias, "--credential "+test.alias+test.selection)
		workAtGitea(first, test.alias, test.author)
	}

	application := fmt.Appendf(nil, `{"body":{"name":"gateway","confidential_client":true,"redirect_uris":["%s/connections/oauth/callback"]}}`, c.URL)
	created := callWithSDK(t, c.URL+"/servers/header/mcp", first.Token, sdkCall{"userCreateOAuth2Application", application})[0]
	var client map[string]any
	if err := json.Unmarshal([]byte(created.Text), &client); err != nil {
		t.Fatal(created.Text)
	}
	c.WriteFile("secret.txt", fmt.Sprint(client["client_secret"]))
	add("oauth", fmt.Sprintf("--login personal --client-id %s --client-secret-file secret.txt --authorize-url %s/authorize --token-url %[2]s/access_token",
		client["client_id"], gitea+"/login/oauth")+selection)
	connectToGitea(first, "oauth")
	connectToGitea(second, "oauth")
	workAtGitea(first, "oauth", "first")
	workAtGitea(second, "oauth", "second")
}
