package manifest

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const maxSecretBytes = 64 << 10 // the cluster applies the exact limits

// A secretRef is a document's reference to a file or a variable.
type secretRef struct {
	document  int // index into Set.Documents
	source    string
	field     string // see adminapi.SecretSpec
	dir       string // see File.Dir
	file, env string
}

// Secrets specifies where documents can read their secrets.
type Secrets struct {
	Getenv func(string) string

	// Within, if not nil, lists the only directories from which files can be read, and rules out
	// variables. It is for a node, whose own keys the authors of the documents must not obtain.
	Within []string
}

// WithSecrets returns the documents with the secrets that they refer to.
func (s *Set) WithSecrets(from Secrets) ([]adminapi.Document, error) {
	documents := slices.Clone(s.Documents)
	for _, ref := range s.secrets {
		secret, err := from.read(ref)
		if err != nil {
			return nil, err
		}
		documents[ref.document].Secret = secret
	}
	return documents, nil
}

func (from Secrets) read(ref secretRef) (string, error) {
	fail := func(key, hint, format string, args ...any) (string, error) {
		return "", fault.New(fault.Invalid, "%s: cannot read %s_%s: %s", ref.source, ref.field, key, fmt.Sprintf(format, args...)).WithHint("%s", hint)
	}
	if ref.file == "" {
		if from.Within != nil {
			return fail("env", "use "+ref.field+"_file, or set state.allow_any_secret", "the state directory is not allowed to read variables")
		}
		if secret, err := savedfile.ValueOf(from.Getenv(ref.env)); err != nil {
			return fail("env", "", "%.80s: %v", ref.env, err)
		} else if secret != "" {
			return secret, nil
		}
		return fail("env", "set the variable where the documents are read", "the variable %.80s is empty or not set", ref.env)
	}
	path := ref.file
	if !filepath.IsAbs(path) {
		path = filepath.Join(ref.dir, path)
	}
	if from.Within != nil {
		target, err := filepath.EvalSymlinks(path)
		if err == nil && !slices.ContainsFunc(from.Within, func(dir string) bool { return contains(dir, target) }) {
			return fail("file", "move the file, or set state.secrets_dir on every node", "%s is outside state.dir and state.secrets_dir", path)
		}
		if info, err := os.Stat(target); err == nil && !info.Mode().IsRegular() { // a pipe would block the node
			return fail("file", "", "%s is not a regular file", path)
		}
		path = cmp.Or(target, path)
	}
	secret, err := savedfile.Value(path, maxSecretBytes)
	switch {
	case err != nil:
		return fail("file", "a relative path starts at the directory of the document", "%v", err)
	case secret == "":
		return fail("file", "write the secret to the file", "%s is empty", path)
	}
	return secret, nil
}

// contains reports whether the resolved path is below dir.
func contains(dir, path string) bool {
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil || dir == "" {
		return false
	}
	relative, err := filepath.Rel(resolved, path)
	return err == nil && filepath.IsLocal(relative)
}

// Directory returns a function that reads the documents and secrets at path. It parses the files
// again only if they have changed. The function is not safe for concurrent use.
func Directory(path string, from Secrets) func() ([]adminapi.Document, error) {
	var (
		known   []File
		set     = new(Set)
		invalid error
	)
	return func() ([]adminapi.Document, error) {
		files, err := ReadFiles(path)
		if err != nil {
			return nil, err
		}
		if !slices.EqualFunc(files, known, func(x, y File) bool { return x.Name == y.Name && bytes.Equal(x.Data, y.Data) }) {
			known = files
			set, invalid = Parse(files)
		}
		if invalid != nil {
			return nil, invalid
		}
		return set.WithSecrets(from)
	}
}
