package homes

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

func TestWritablePlacesBindBeforeTheStart(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/exports/old.csv", "")
	write(t, dir+"/roots/a", "-----BEGIN CERTIFICATE-----")
	write(t, dir+"/server.py", "")
	write(t, dir+"/server.yaml", "")
	write(t, dir+"/notes.db", "")
	const atStart, withHome, never = "at the start", "with the first home", "never"
	strict := confine.Policy{Level: confine.Strict, Write: []string{dir + "/exports"}}
	for name, test := range map[string]struct {
		command process.Command
		want    string
	}{
		"a variable":            {process.Command{Env: []string{"EXPORTS=" + dir + "/exports"}}, atStart},
		"the working directory": {process.Command{Dir: dir + "/exports"}, atStart},
		"HOME":                  {process.Command{Env: []string{"HOME=" + dir + "/exports"}}, atStart},
		"a grant":               {process.Command{Sandbox: strict}, atStart},
		"a new file":            {process.Command{Args: []string{"--db=" + dir + "/new.db"}}, atStart},
		"a new tree":            {process.Command{Env: []string{"OUT=" + dir + "/a/b/c"}}, atStart},
		"a database":            {process.Command{Args: []string{dir + "/notes.db"}}, atStart},
		"a script":              {process.Command{Args: []string{dir + "/server.py", dir + "/server.yaml"}}, never},
		"certificates":          {process.Command{Env: []string{"CA_DIR=" + dir + "/roots", "CA=" + dir + "/roots/a"}}, never},
		"the path of a URL":     {process.Command{Args: []string{"--prefix=/no-such-api/v1"}}, never},
		"a replaced directory":  {process.Command{Env: []string{"XDG_DATA_HOME=" + dir, "TMPDIR=" + dir}}, never},
		"a package cache":       {process.Command{Env: []string{"UV_CACHE_DIR=" + dir + "/exports"}, Sandbox: strict}, never},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.edit = func(c *process.Command, _ string) {
				*c = test.command
				if c.Sandbox.Level == "" {
					c.Sandbox.Level = confine.Shield
				}
			}
			h, err := w.open(w.n1, ann)
			w.check(err)
			got := atStart
			if w.n1.Shared("notes").Node == "" {
				got = never
				write(t, h.dir+"/notes.txt", "milk")
				w.check(h.End(t.Context()))
				if w.n1.Shared("notes").Node != "" {
					got = withHome
				}
			}
			if got != test.want {
				t.Errorf("the upstream is bound %s, want %s", got, test.want)
			}
			// A path that the server has not created is not missing.
			_, err = w.open(w.n1, bob)
			w.check(err)
		})
	}
}

func TestAHomeApartFromTheSharedFilesIsServed(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	w.save(w.n2, bob).Close(t.Context())
	w.check(errors.Join(os.Mkdir(w.n1.c.Dir+"/exports", 0o700), os.Mkdir(w.n2.c.Dir+"/exports", 0o700)))
	w.edit = func(c *process.Command, dir string) { c.Env = []string{"EXPORTS=" + dir + "/exports"} }
	for _, user := range []struct {
		id    record.FilesID
		store *Store
	}{{ann, w.n1}, {bob, w.n2}} {
		h := w.save(user.store, user.id)
		w.check(h.Begin(t.Context()))
		write(t, user.store.c.Dir+"/exports/report.csv", "report")
		w.check(h.End(t.Context()))
		w.sync()
		if node := w.n1.NodeOf("notes", h.slot); node != user.store.c.Self {
			t.Errorf("%s is placed on %s", user.id.User.Subject, node)
		}
	}
	carol := record.FilesID{Alias: "notes", User: record.Principal{Issuer: "corp", Subject: "carol"}}
	if _, err := w.open(w.n2, carol); !errors.Is(err, ErrElsewhere) {
		t.Errorf("a new user starts apart from the shared files: %v", err)
	}
}

func TestAPrivateCacheReplacesOnlyAWritableOne(t *testing.T) {
	dir := t.TempDir()
	env := []string{"NPM_CONFIG_CACHE=" + dir + "/npm", "UV_CACHE_DIR=" + dir + "/uv", "PIP_CACHE_DIR=${HOME}/pip"}
	c := process.Command{Env: env, Sandbox: confine.Policy{Level: confine.Strict, Write: []string{dir + "/npm"}}}
	Prepare(&c, &notes)
	want := []string{env[1], "PIP_CACHE_DIR=" + confine.HomeMarker + "/pip"}
	if !slices.Equal(c.Env, want) || len(c.Sandbox.Write) > 0 {
		t.Errorf("the process has the variables %q, and can write %q", c.Env, c.Sandbox.Write)
	}
}

func TestTheCommandsTMPDIRHoldsNoPrivateDirectory(t *testing.T) {
	c := process.Command{Env: []string{"TMPDIR=" + t.TempDir()}, Sandbox: confine.Policy{Level: confine.Shield}}
	Prepare(&c, &notes)
	want := confine.PrivateDirs{ReplaceHome: true}
	if *c.Sandbox.Private != want {
		t.Errorf("the private directories are %+v", c.Sandbox.Private)
	}
}
