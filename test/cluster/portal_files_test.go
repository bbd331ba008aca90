package cluster

import (
	"bytes"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
)

// A downloadWorld is a cluster in which Ann has a home at the server notes. The command keyed runs the same server
// with a shared key.
type downloadWorld struct {
	*logintest.LoginCluster
	ann    *logintest.User
	home   adminapi.Files
	portal string // the URL of the pages at a node that does not have the home
}

func newDownloadWorld(t *testing.T) *downloadWorld {
	server := &notebook{homes: make(map[net.Conn]string), pages: make(map[net.Conn]string)}
	c := logintest.NewLoginCluster(t)
	const commands = "notes: {command: %[1]q, args: [%[2]s]}\nkeyed: {command: %[1]q, args: [%[2]s], env: [API_KEY=planted]}\n"
	c.WriteCommands(fmt.Sprintf(commands, startLineServer(t, server.respond), clustertest.WithHome))
	c.EnableArchive()
	c.StartNodes()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.AddCommand("notes", "--isolation", "per_principal")

	w := &downloadWorld{LoginCluster: c, ann: c.User("ann")}
	w.write(w.ann)
	var page adminapi.Page[adminapi.Files]
	c.RunJSON(&page, "upstreams", "files", "notes")
	w.home = page.Items[0]
	w.portal = "http://" + c.MCPAddrs()[(c.Index(w.home.Node)+1)%len(c.Nodes)] + "/connections/-/"
	w.signIn(w.ann, "Files")
	return w
}

func (w *downloadWorld) write(u *logintest.User) {
	w.T.Helper()
	clustertest.Eventually(w.T, u.Name+" writes a note", func() bool {
		return strings.Contains(u.Call(w.T.Context(), "notes", "write"), "numbers")
	})
}

func (w *downloadWorld) signIn(u *logintest.User, phrases ...string) {
	w.T.Helper()
	p, err := u.Open(w.portal+"signin", url.Values{"token": {u.Token}})
	wantPage(w.T, p, err, phrases...)
}

func (w *downloadWorld) wantPage(u *logintest.User, page string, phrases ...string) {
	w.T.Helper()
	p, err := u.Open(w.portal+page, nil)
	wantPage(w.T, p, err, phrases...)
}

// wantFiles checks that Ann can list and download her notes.
func (w *downloadWorld) wantFiles() {
	w.T.Helper()
	w.wantPage(w.ann, "files/notes", "Download notes")
	w.wantPage(w.ann, "download/notes?path=notes", " 1", "!<html")
}

// wantDenied checks that u can neither list nor download Ann's notes.
func (w *downloadWorld) wantDenied(u *logintest.User, reason string) {
	w.T.Helper()
	w.wantPage(u, "files/notes", reason, "!Download notes")
	w.wantPage(u, "download/notes?path=notes", reason)
}

func (w *downloadWorld) save(name string, content []byte) {
	w.T.Helper()
	if err := os.WriteFile(filepath.Join(w.home.Home, name), content, 0o600); err != nil {
		w.T.Fatal(err)
	}
}

// get starts a download by Ann.
func (w *downloadWorld) get(name string, header http.Header) *http.Response {
	w.T.Helper()
	r, err := http.NewRequestWithContext(w.T.Context(), http.MethodGet, w.portal+"download/notes?path="+url.QueryEscape(name), nil)
	if err != nil {
		w.T.Fatal(err)
	}
	r.Header = header.Clone()
	if r.Header == nil {
		r.Header = make(http.Header)
	}
	response, err := w.ann.Browser.Do(r)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { response.Body.Close() })
	return response
}

func TestAUserDownloadsThroughAnotherNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newDownloadWorld(t)
		w.wantPage(w.ann, "files", "Open notes")
		w.wantFiles()

		const name = "<img src=x> \"100%25\";\r\n\u202egpj..html"
		const content = "<script>alert(1)</script>"
		w.save(name, []byte(content))
		w.wantPage(w.ann, "files/notes", `"100%25";\x0d\x0a\u202egpj..html`, "&lt;img src=x&gt;", "!\u202e")
		response := w.get(name, nil)
		if data, err := io.ReadAll(response.Body); err != nil || string(data) != content {
			t.Errorf("received %q: %v", data, err)
		}
		headers := map[string]string{
			"Content-Type":                 "application/octet-stream",
			"Content-Security-Policy":      "sandbox; default-src 'none'",
			"X-Content-Type-Options":       "nosniff",
			"Cache-Control":                "no-store",
			"Cross-Origin-Resource-Policy": "same-origin",
		}
		for header, want := range headers {
			if got := response.Header.Get(header); !strings.HasPrefix(got, want) {
				t.Errorf("%s is %q, want %q", header, got, want)
			}
		}
		disposition, params, err := mime.ParseMediaType(response.Header.Get("Content-Disposition"))
		if disposition != "attachment" || params["filename"] != `<img src=x> "100%25";_x0d_x0a_u202egpj..html` {
			t.Errorf("the disposition is %s %q: %v", disposition, params, err)
		}
		if response := w.get("notes", http.Header{"Sec-Fetch-Site": {"cross-site"}}); response.StatusCode != http.StatusForbidden {
			t.Errorf("a link on another site got %s", response.Status)
		}

		for _, other := range []*logintest.User{w.User("bob"), w.UserWith("ops", strings.TrimSpace(w.Must("token", "create", "ops", "--admin")))} {
			w.signIn(other, "Files")
			w.wantPage(other, "files", "No files yet")
			w.wantDenied(other, "You have no files at notes")
		}
		delegate := w.UserWith("delegate", strings.TrimSpace(w.Must("token", "create", "helper", "--for", "mcpraft#ann")))
		w.signIn(delegate, "Someone else created")
		w.wantDenied(delegate, "Sign in")

		w.Says(0, "audit ls --action files.download --user mcpraft#ann -o json", `"path": "notes"`, `"size": 2`, `"resource_id": "notes"`)
		w.Says(0, "audit ls --action files.download --user mcpraft#bob -o json", `"path": "notes"`, "refused")

		w.MustAll("token revoke helper", "token revoke ann")
		w.wantDenied(w.ann, "Sign in")
		successor := w.User("ann")
		w.signIn(successor, "Files")
		w.wantDenied(successor, "You have no files at notes")
	})
}

func TestDownloadsNeedTheWholeServer(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newDownloadWorld(t)
		w.MustAll("upstreams set notes --downloads on", "auth mode enforce", "auth roles put notes --on server/notes", "token roles ann --role notes")
		w.wantFiles()
		steps := []struct{ restrict, reason, undo string }{
			{"auth roles put notes --except notes__open", "allow only some", "auth roles put notes --no-except"},
			{"auth roles put notes --when !has(args.path)", "have a condition", "auth roles put notes --no-when"},
			{"auth roles put notes --on server/other", "no access to that server", "auth roles put notes --on server/notes"},
			{"tools hide notes__open", "hides or holds", "tools unhide notes__open"},
			{"auth block mcpraft#ann", "blocked", "auth unblock mcpraft#ann"},
			{"upstreams set notes --downloads off", "has turned them off", "upstreams set notes --downloads on"},
			{"upstreams disable notes", "it is disabled", "upstreams enable notes"},
		}
		for _, step := range steps {
			w.Says(0, step.restrict)
			w.wantDenied(w.ann, step.reason)
			w.Says(0, step.undo)
			w.signIn(w.ann, "Files")
			w.write(w.ann)
			w.wantFiles()
		}
		events := w.Must("audit", "ls", "--action", "files.download", "-o", "json")
		if denied := strings.Count(events, `"outcome": "refused"`); denied != len(steps) {
			t.Errorf("%d of %d denials are audited", denied, len(steps))
		}
	})
}

func TestAGuardrailOrASharedKeyTurnsDownloadsOff(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newDownloadWorld(t)
		w.AwaitBackup()
		w.Says(0, "guardrails put others --on notes__open --action block --who mcpraft#bob")
		w.wantFiles()
		w.Says(0, "guardrails put all --on notes__open --action block")
		w.wantDenied(w.ann, "would bypass a guardrail")
		w.wantDenied(w.ann, "mcpraft upstreams set notes --downloads on")

		w.Says(0, "auth roles put team --permissions upstreams.* --on upstream/notes")
		team := w.UserWith("team", w.Must("token", "create", "team", "--role", "team")).CLI()
		team.Says(4, "upstreams set notes --downloads on", "only a full administrator")
		w.Says(0, "upstreams set notes --downloads on")
		w.wantFiles()
		w.Says(0, "upstreams show notes", "downloads")
		w.Says(0, "export", "downloads:")
		w.MustAll("guardrails rm all", "pitr label point", "upstreams set notes --unset downloads")
		w.wantFiles()

		w.Says(0, "upstreams set notes --command keyed --force")
		w.wantDenied(w.ann, "has a shared key")
		w.write(w.ann)
		w.Says(0, "upstreams set notes --command notes --force")
		w.wantDenied(w.ann, "has had a shared key")

		w.RestoreWithPlan("point", true)
		w.signIn(w.ann, "Files") // downloads were on at that point, and no process had had a key
		w.wantDenied(w.ann, "has had a shared key")
	})
}

func TestALongDownloadEndsOnlyWithItsFileOrItsAccess(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		w := newDownloadWorld(t)
		content := bytes.Repeat([]byte("0123456789abcdef"), 1<<20)
		w.save("large", content)

		var received bytes.Buffer
		slow := w.get("large", nil)
		for range 4 {
			time.Sleep(15 * time.Second) // together, longer than the timeouts of a page
			if _, err := io.CopyN(&received, slow.Body, int64(len(content)/4)); err != nil {
				t.Fatalf("a slow download ended after %d bytes: %v", received.Len(), err)
			}
		}
		if !bytes.Equal(received.Bytes(), content) {
			t.Error("a slow download has other content")
		}

		var running []*http.Response
		for range 4 {
			running = append(running, w.get("large", nil))
		}
		w.wantPage(w.ann, "download/notes?path=notes", "already have 4 downloads")
		wantFailure := func(response *http.Response, cause string) {
			t.Helper()
			if n, err := io.Copy(io.Discard, response.Body); response.StatusCode != http.StatusOK || err == nil {
				t.Errorf("after %s, a download ended with %s, %d bytes and %v", cause, response.Status, n, err)
			}
		}
		w.Says(0, "upstreams set notes --downloads off")
		time.Sleep(2 * time.Second) // until the next check
		wantFailure(running[0], "a denial")
		w.Says(0, "upstreams set notes --unset downloads")
		w.save("large", bytes.ToUpper(content))
		wantFailure(running[1], "a write")

		last := w.get("large", nil)
		w.Nodes[w.Index(w.home.Node)].Kill()
		wantFailure(last, "the loss of the node")
		clustertest.Eventually(t, "the portal names the node", func() bool {
			p, _ := w.ann.Open(w.portal+"files/notes", nil)
			return strings.Contains(p.Text, "node "+w.home.Node+", which does not respond")
		})
	})
}
