package main

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const repository = "../../.."

func TestOutputsAreCurrent(t *testing.T) {
	stale, err := staleOutputs(repository)
	if err != nil {
		t.Fatal(err)
	}
	for path := range stale {
		t.Errorf("%s is stale; run: go generate ./server/adminapi", path)
	}
}

// editedCopy copies the generator's inputs and outputs, and replaces a text in one file of server/adminapi.
func editedCopy(t *testing.T, file, old, replacement string) string {
	t.Helper()
	root := t.TempDir()
	paths := []string{streamPage}
	for _, dir := range readPackages {
		names, err := fs.Glob(os.DirFS(repository), dir+"/*.go")
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, names...)
	}
	for _, path := range paths {
		content, err := os.ReadFile(filepath.Join(repository, path))
		if err != nil {
			t.Fatal(err)
		}
		if path == apiPackage+"/"+file {
			content = bytes.Replace(content, []byte(old), []byte(replacement), 1)
		}
		target := filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(target, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

const upstreamSpec = "type UpstreamSpec struct {\n"

func TestANewFieldReachesEveryDescription(t *testing.T) {
	const added = "// Mood applies unless SecretRef is set.\n//\n// At most [MaxListLimit] bytes; nil means off.\n" +
		"Mood string `cbor:\"999,keyasint\" json:\"mood,omitempty\" title:\"Mood\" enum:\"on,not sure\"`\n"
	generated, err := staleOutputs(editedCopy(t, "upstream.go", upstreamSpec, upstreamSpec+added))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"docs/api/openapi.yaml": `mood: {type: string, enum: ["on", "not sure"], description: ` +
			"\"`mood` applies unless `secret_ref` is set.\\n\\nAt most 1000 bytes; absent means off.\"}",
		streamPage: ", 999 mood |",
		"server/admin/internal/kinds/schema_generated.go": `"mood applies unless secret_ref is set."`,
	} {
		if !bytes.Contains(generated[path], []byte(want)) {
			t.Errorf("%s lacks %s", path, want)
		}
	}
}

func TestAnErrorNamesItsPlaceInTheSource(t *testing.T) {
	for _, test := range []struct{ file, old, replacement, want string }{
		{"upstream.go", upstreamSpec, upstreamSpec + "A int `json:\"a\" schema:\"most=1\"`\n", "unknown option most=1"},
		{"upstream.go", upstreamSpec, upstreamSpec + "A Missing `json:\"a\"`\n", "cannot describe"},
		{"upstream.go", upstreamSpec, "func (*UpstreamRequest) op() Op { return 0 }\n" + upstreamSpec, "its own op method"},
		{"definitions.go", "\t// Remove an upstream.\n", "", "upstreams.remove has no summary"},
	} {
		_, err := staleOutputs(editedCopy(t, test.file, test.old, test.replacement))
		if err == nil {
			t.Errorf("got no error, want %q", test.want)
			continue
		}
		if !strings.Contains(err.Error(), test.want) || !strings.Contains(err.Error(), test.file+":") {
			t.Errorf("got %q, want %q with a position in %s", err, test.want, test.file)
		}
	}
}
