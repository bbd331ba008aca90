package scripttest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestTokenRotate(t *testing.T) {
	file, addr := clitest.WriteNode(t, false)
	defer startServer(t, file)()
	t.Setenv("TMPDIR", t.TempDir())
	admin := loggedIn(t, addr, clitest.Token)
	stored := func(name string) adminapi.Token {
		var list adminapi.Page[adminapi.Token]
		must(t, json.Unmarshal([]byte(admin.ok("token ls -o json")), &list))
		for _, token := range list.Items {
			if token.Name == name {
				return token
			}
		}
		panic("no token " + name)
	}

	t.Run("retains the settings", func(t *testing.T) {
		old := admin.ok("token create ci --role user@server/crm --scope s --for svc --client c --sessions memory --expires 30d")
		want := stored("ci")
		loggedIn(t, addr, admin.ok("token rotate ci"))
		cliUser{t, t.TempDir()}.run(4, old, "login --addr "+addr)
		got := stored("ci")
		if want.Revision = got.Revision; !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
		if admin.ok("token rotate ci --expires 60d"); stored("ci").Expires <= want.Expires {
			t.Error("--expires did not renew the token")
		}
	})

	t.Run("updates the context and does not extend a delegated token", func(t *testing.T) {
		admin.ok("auth roles put rotator --permissions tokens.rotate --on token/*")
		admin.ok("token create root --admin")
		u := loggedIn(t, addr, admin.ok("token create team --role rotator --expires 30d"))
		before := stored("team").Expires
		if token := u.ok("token rotate team --expires 300d"); token != u.ok("token show") || stored("team").Expires != before {
			t.Errorf("the context has another token, or the expiration time changed")
		}
		u.run(4, "", "token rotate root")
		if left, _ := filepath.Glob(filepath.Join(u.home, "mcpraft", "*.token")); len(left) > 0 {
			t.Errorf("files remain: %v", left)
		}
	})

	t.Run("survives a lost response", func(t *testing.T) {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
		proxy.ModifyResponse = func(r *http.Response) error {
			if strings.HasSuffix(r.Request.URL.Path, "/rotate") {
				r.Body.Close()
				panic(http.ErrAbortHandler)
			}
			return nil
		}
		lossy := httptest.NewServer(proxy)
		defer lossy.Close()
		u := loggedIn(t, lossy.URL, admin.ok("token create me --admin"))
		_, stderr := u.run(9, "", "token rotate me")
		u.run(4, "", "whoami")
		u.ok(regexp.MustCompile(`login --token-file [^;]+`).FindString(stderr))
		u.ok("whoami")
	})

	t.Run("survives a failed write to standard output", func(t *testing.T) {
		admin.ok("token create job")
		a, _, stderr := clitest.NewApp()
		a.Stdout, a.Getenv = (*os.File)(nil), admin.getenv
		if rootcmd.Execute(t.Context(), a, []string{"token", "rotate", "job"}) == 0 {
			t.Fatal("the command succeeded")
		}
		token, err := os.ReadFile(regexp.MustCompile(`/\S+\.token`).FindString(stderr.String()))
		must(t, err)
		loggedIn(t, addr, string(token))
	})
}

func TestTokenAdopt(t *testing.T) {
	file, addr := clitest.WriteNode(t, false)
	defer startServer(t, file)()
	root := loggedIn(t, addr, clitest.Token)
	ann := loggedIn(t, addr, root.ok("token create ann --admin"))
	service := loggedIn(t, addr, ann.ok("token create service --role viewer"))
	if shown := root.ok("token show service"); !strings.Contains(shown, "ann\nTo end") || !strings.Contains(shown, "mcpraft token adopt service") {
		t.Errorf("token show does not name the creator and the command:\n%s", shown)
	}
	ann.run(4, "", "token adopt service")
	loggedIn(t, addr, root.ok("token create namesake --admin --for bootstrap")).run(4, "", "token adopt service")
	root.run(3, "", "token adopt missing")
	root.ok("token create robot --role user --for https://idp.example#robot")
	root.run(5, "", "token adopt robot")
	root.ok("auth block token/ann")
	root.run(5, "", "token adopt service")
	root.ok("auth unblock token/ann")
	root.ok("token adopt service")
	root.ok("auth block token/ann")
	service.ok("whoami")
	if shown := root.ok("token show service"); strings.Contains(shown, "adopt") {
		t.Errorf("the token still has a creator:\n%s", shown)
	}
}
