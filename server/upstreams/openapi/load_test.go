package openapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func load(t *testing.T, source Source) string {
	d, err := Load(t.Context(), source)
	if err != nil {
		return report(nil, err)
	}
	return report(d.Convert(Options{}))
}

func TestReferencesStayInTheDirectory(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"outside.yaml":       {Data: []byte("description: from outside")},
		"api/parts/a b.yaml": {Data: []byte(`A: {$ref: "c.json"}`)},
		"api/parts/c.json":   {Data: []byte(`{"description": "from inside"}`)},
	})
	if err = errors.Join(err, os.Symlink("../outside.yaml", filepath.Join(dir, "api/link.yaml"))); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ reference, root, want string }{
		{"parts/a%20b.yaml#/A", "", "from inside"},
		{"../outside.yaml", "", "--ref-root"},
		{"file://" + dir + "/outside.yaml", "", "--ref-root"},
		{"link.yaml", "", "escapes"},
		{"parts", "", "not a regular file"},
		{"../outside.yaml", dir, "from outside"},
		{"link.yaml", dir, "from outside"},
	} {
		path := filepath.Join(dir, "api/main.yaml")
		if err := os.WriteFile(path, []byte(withBody(c.reference)), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := load(t, Source{Location: path, RefRoot: c.root}); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestReferencesStayAtTheOrigin(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another origin received a request") }))
	defer other.Close()
	mux := http.NewServeMux()
	mux.HandleFunc("/docs/main", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, withBody(r.FormValue("to"))+"servers: [{url: ../v1}]")
	})
	mux.HandleFunc("/docs/part", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "type: string") })
	mux.Handle("/moved", http.RedirectHandler(other.URL, http.StatusFound))
	own := httptest.NewServer(mux)
	defer own.Close()
	for reference, want := range map[string]string{
		"part":                  `base "` + own.URL + `/v1"`,
		"missing":               "HTTP 404",
		"/moved":                "outside the description's origin",
		other.URL:               "outside the description's origin",
		"file://" + t.TempDir(): "outside the description's origin",
	} {
		if got := load(t, Source{Location: own.URL + "/docs/main?to=" + reference}); !strings.Contains(got, want) {
			t.Errorf("%s: got %s", reference, got)
		}
	}
}
