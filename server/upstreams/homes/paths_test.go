package homes

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestCommandNamesOnlyPathsThatItCanWrite(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/my notes/a", "")
	write(t, dir+"/volume/..1/key", "")
	if err := os.Symlink("..1", dir+"/volume/..data"); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		c    process.Command
		want []string
	}{
		"arguments":     {process.Command{Args: []string{"--db=" + dir + "/a.db", "sqlite:///" + dir + "/b.db", dir + "/my notes"}}, []string{dir + "/a.db", dir + "/b.db", dir + "/my notes"}},
		"variables":     {process.Command{Env: []string{"MEMORY_FILE_PATH=" + dir + "/m", "PATH=" + dir, "UV_PYTHON=" + dir, "XDG_CACHE_HOME=" + dir}}, []string{dir + "/m"}},
		"other text":    {process.Command{Args: []string{"@scope/tmp", "https://example.org/tmp", "/dev/null", "/", confine.HomeMarker + "/tmp"}}, nil},
		"a volume":      {process.Command{Args: []string{dir + "/volume", dir + "/volume/key"}}, nil},
		"strict":        {process.Command{Args: []string{dir + "/a", dir + "/b"}, Sandbox: confine.Policy{Level: confine.Strict, Write: []string{dir + "/b"}}}, []string{dir + "/b"}},
		"only one disk": {process.Command{Args: []string{dir}, SharedDisk: true}, nil},
	} {
		var got []string
		for _, p := range namedPaths(&test.c, false) {
			got = append(got, p.path)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: paths = %q, want %q", name, got, test.want)
		}
	}
}

func TestOnlyTheServersChangesCount(t *testing.T) {
	create, edit := func(string) {}, func(path string) { write(t, path, "old") }
	overwrite := func(path string) { write(t, path, "newer") }
	replace := func(path string) {
		write(t, path+".new", "newer")
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		name, file     string
		before, change func(string)
		during         activity
		want           bool
	}{
		{"a new file", "notes", create, overwrite, idle, true},
		{"a generated key", "id.key", create, overwrite, busy, true},
		{"an atomic save in a call", "notes", edit, replace, busy, true},
		{"a save after a call", "notes", edit, overwrite, resting, true},
		{"a write-ahead log", "db", edit, func(path string) { write(t, path+"-wal", "") }, idle, true},
		{"no change", "notes", edit, func(string) {}, busy, false},
		{"a replacement between calls", "config", edit, replace, resting, false},
		{"an edit long after a call", "config", edit, overwrite, idle, false},
		{"a rotated CA file in a call", "ca.pem", edit, replace, busy, false},
		{"a rotated token in a call", "api-token", edit, overwrite, busy, false},
		{"a bundle in a call", "roots", edit, func(path string) { write(t, path, "-----BEGIN CERTIFICATE-----") }, busy, false},
	} {
		p := &namedPath{path: filepath.Join(t.TempDir(), test.file)}
		test.before(p.path)
		p.changed(idle)
		test.change(p.path)
		if got := p.changed(test.during); got != test.want {
			t.Errorf("%s: changed = %v", test.name, got)
		}
	}
}

func FuzzMarker(f *testing.F) {
	f.Add([]byte(`{"version":1,"user":{"issuer":"corp","subject":"ann"},"created":5,"paths":["/srv/a"],"written":true}`))
	f.Add([]byte(`{"version":2,"user":{"issuer":"corp","subject":"ann"},"created":5,"holder":{"term":3,"delegate":4},"first_used":5}`))
	f.Add([]byte(`{"version":3}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, err := parseMarker(data); err == nil && m.Version != markerVersion && m.Version != latestMarkerVersion {
			t.Errorf("accepted version %d", m.Version)
		}
	})
}
