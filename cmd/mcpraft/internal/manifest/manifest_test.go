package manifest

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

const clean = `kind: upstream
name: crm
spec:
  transport: http
  url: https://crm.example/mcp
  metadata: {id: 007, note: ""}
---
kind: limit
name: calls
spec: {limit: 0, window: 1m}
`

func parse(text string) (*Set, error) { return Parse([]File{{Name: "f.yaml", Data: []byte(text)}}) }

func TestSavedFormsReadTheSame(t *testing.T) {
	specs := func(text string) (list []string) {
		set, err := parse(text)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		for _, d := range set.Documents {
			list = append(list, d.Kind+d.Name+string(d.Spec))
		}
		return list
	}
	set, _ := parse(clean)
	for i := range set.Documents {
		set.Documents[i].Source = ""
	}
	exported, err := Format(set.Documents)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		strings.ReplaceAll(clean, "\n", "\r\n"),
		"\ufeff" + clean,
		"# comment\n---\n" + strings.ReplaceAll(clean, "---\n", "--- # next\n\n") + "---\n# end",
		string(exported),
		`[{"kind":"upstream","name":"crm","spec":{"transport":"http","url":"https://crm.example/mcp","metadata":{"id":"007","note":""}}},{"kind":"limit","name":"calls","spec":{"limit":0,"window":"1m"}}]`,
	} {
		if got, want := specs(text), specs(clean); !reflect.DeepEqual(got, want) || !strings.Contains(got[0], `"007"`) {
			t.Errorf("%q reads as %q, want %q", text, got, want)
		}
	}
}

// check validates text as apply --check does.
func check(text string) error {
	set, err := Parse([]File{{Name: "f.yaml", Data: []byte(text)}})
	if err != nil {
		return err
	}
	return set.CheckNames(nil)
}

func TestErrorsHaveTheFileAndLine(t *testing.T) {
	bomb := []byte("kind: role\nspec:\n  a0: &a0 [xxxxxxxx, xxxxxxxx]\n")
	for i := 1; i < 40; i++ {
		bomb = fmt.Appendf(bomb, "  a%d: &a%[1]d [*a%d, *a%[2]d]\n", i, i-1)
	}
	for text, want := range map[string]string{
		"":                                       "f.yaml has no documents",
		"# nothing\n---\n":                       "f.yaml has no documents",
		string(bomb):                             "aliases of the file expand",
		clean + "---\nkind: ups":                 `line 12: unknown kind "ups"`,
		clean + "---\nkind: upstream\nname: a\n": "line 12: spec is missing",
		clean + "---\nkind: upstream\nname: a\nspec:":                             "line 14: spec has no value",
		clean + "---\nkind: limit\nspec: {limit: 1, win":                          "invalid YAML",
		clean + "---\nkind: limit\nspec: {window: 1m}":                            "line 13: spec.limit is missing",
		clean + "---\nkind: limit\nspec:\n  windw: 1m":                            `line 14: unknown key "windw"; did you mean window?`,
		clean + "---\nkind: limit\nkind: role":                                    "line 13: kind is defined twice",
		"kind: grant\nspec: {subject: anyone, role: user, on: []}":                "line 2: spec.on is an empty list",
		"kind: grant\nspec: {subject: \"anyone\u00a0\", role: user}":              "line 2: invalid spec.subject",
		"kind: credential\nname: c\nspec:\n  kind: header\n  secret: swordfish\n": "line 5: spec.secret is not allowed",
	} {
		err := check(text)
		if err == nil {
			t.Errorf("%q was accepted", text)
		} else if got := err.Error() + "; " + fault.As(err).Hint; !strings.Contains(got, want) || !strings.HasPrefix(got, "f.yaml") || strings.Contains(got, "swordfish") {
			t.Errorf("%q: %s; want %q", text, got, want)
		}
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func link(t *testing.T, target, path string) {
	t.Helper()
	if err := os.Symlink(target, path); err != nil {
		prereq.Missing(t, "this test needs symbolic links: %v", err)
	}
}

func TestAKubernetesVolumeIsReadOnce(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/..2026_01_01/state.yaml", clean)
	write(t, dir+"/README.md", "not a document")
	write(t, dir+"/team/more.YML", "kind: access\nspec: {mode: open}")
	link(t, "..2026_01_01", dir+"/..data")
	link(t, "..data/state.yaml", dir+"/state.yaml")
	if documents, err := Directory(dir, Secrets{})(); err != nil || len(documents) != 3 {
		t.Errorf("read %d documents: %v", len(documents), err)
	}
	link(t, "..", dir+"/team/loop")
	if _, err := ReadFiles(dir); err == nil {
		t.Error("a cycle of links was accepted")
	}
}

func TestANodeReadsSecretsOnlyFromItsDirectories(t *testing.T) {
	root := t.TempDir()
	write(t, root+"/keys", "root key")
	write(t, root+"/secrets-other/key", "other")
	write(t, root+"/secrets/key", "\ufeffvalue\r\n")
	write(t, root+"/secrets/empty", "\n")
	link(t, "../keys", root+"/secrets/link")
	read := Directory(root+"/state", Secrets{Within: []string{root + "/state", root + "/secrets", ""}, Getenv: func(string) string { return "variable" }})
	for reference, want := range map[string]string{
		"value_file: ../secrets/key":       "value",
		"value_file: ../keys":              "line 3: cannot read value_file: " + root + "/keys is outside",
		"value_file: ../secrets-other/key": "is outside",
		"value_file: ../secrets/link":      "is outside",
		"value_file: ../secrets/empty":     "is empty",
		"value_file: ../secrets/missing":   "no such file",
		"value_env: HOME":                  "not allowed to read variables",
	} {
		write(t, root+"/state/c.yaml", "kind: credential\nname: c\nspec: {kind: header, "+reference+"}")
		if documents, err := read(); err == nil && documents[0].Secret != want || err != nil && (want == "value" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, %v; want %q", reference, documents, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(clean)
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parse(text); err != nil && fault.Of(err) != fault.Invalid {
			t.Fatal(err)
		}
	})
}

func TestRewrittenDocumentsReadTheSame(t *testing.T) {
	specs := func(files ...File) (list []string) {
		set, err := Parse(files)
		if err != nil {
			t.Fatalf("%s: %v", files, err)
		}
		for _, d := range set.Documents {
			list = append(list, string(d.Spec))
		}
		return list
	}
	original := File{Data: []byte("kind: grant\nspec: {role: user, subject: anyone, on: [a]}\n---\nkind: upstream\nspec: {pin: off, require_sandbox: off}")}
	const (
		grant    = `{"kind": "grant", "spec": {"role": "user", "subject": "anyone", "true": ["a"]}}`
		upstream = `{"kind": "upstream", "spec": {"pin": false, "require_sandbox": false}}`
	)
	for _, files := range [][]File{
		{{Data: []byte("null\n" + grant + "\n" + upstream)}},
		{{Data: []byte("[" + grant + "][" + upstream + "]")}},
		{{Data: []byte(grant + "\n---\n" + upstream + "\n--- null\n...\n")}},
		{original, {Name: "state/kustomization.yaml", Data: []byte("configMapGenerator: []")}},
		{{Data: []byte(grant)}, {Name: "kustomization.yaml", Data: []byte(upstream)}},
	} {
		if got, want := specs(files...), specs(original); !reflect.DeepEqual(got, want) {
			t.Errorf("%s reads as %q, want %q", files, got, want)
		}
	}
	for text, want := range map[string]string{
		"null": "has no documents",
		grant + "\n" + `{"kind": "a", "kind": "b"}`:   "line 2",
		strings.Replace(grant, `"a"`, `"a "`, 1):      "invalid spec.on[0]",
		"apiVersion: v1\nkind: ConfigMap":             "for Kubernetes",
		"kind: access\nspec:\n  mode:\u00a0open":      "U+00A0",
		"kind: access\nspec:\n\u00a0\u00a0mode: open": "U+00A0",
	} {
		if err := check(text); err == nil || !strings.Contains(err.Error()+fault.As(err).Hint, want) {
			t.Errorf("%q: error = %v, want %q", text, err, want)
		}
	}
}
