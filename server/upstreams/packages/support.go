package packages

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// argumentLoader is the loader that only the first process of a Node.js server gets.
const argumentLoader = "arguments.cjs"

// nodeLoaders are the loaders of every Node.js process. Python finds its loaders through PYTHONPATH.
var nodeLoaders = []string{"network.cjs", "children.cjs", "rename.cjs"}

//go:embed loaders/*.cjs loaders/*.py
var loaders embed.FS

// supportFiles writes the files that every program of a package can read: the loaders of this release, and the CAs that
// the node trusts. It is safe for concurrent use.
type supportFiles struct {
	dir string

	mu      sync.Mutex
	written map[string]support // by the CA files of a runner
}

// A support describes the support files for one runner.
type support struct {
	dir      string // without symbolic links
	caBundle string // "" if the node has no CAs in files
}

// of returns the support for runner, and writes its files on first use.
func (f *supportFiles) of(runner *process.Command) (support, error) {
	f.mu.Lock()
	s, ok := f.written[strings.Join(extraCAFiles(runner), "\n")]
	f.mu.Unlock()
	if ok {
		return s, nil
	}
	return f.refresh(runner)
}

// refresh writes the files for runner again, so that they include a new CA.
func (f *supportFiles) refresh(runner *process.Command) (support, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	dir, err := f.writeLoaders()
	if err != nil {
		return support{}, fmt.Errorf("cannot write the loaders of packages: %w", err)
	}
	s := support{dir: dir}
	extra := extraCAFiles(runner)
	key := strings.Join(extra, "\n")
	if bundle := caBundle(append(extra, npmCAFiles(runner)...)); bundle != nil {
		sum := sha256.Sum256([]byte(key))
		s.caBundle = filepath.Join(dir, fmt.Sprintf("ca-%x.pem", sum[:8]))
		if err := writeIfChanged(s.caBundle, bundle); err != nil {
			return support{}, fmt.Errorf("cannot write the CA bundle of packages: %w", err)
		}
	}
	if f.written == nil {
		f.written = make(map[string]support)
	}
	f.written[key] = s
	return s, nil
}

// writeLoaders returns the directory without symbolic links.
func (f *supportFiles) writeLoaders() (string, error) {
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return "", err
	}
	dir, err := filepath.EvalSymlinks(f.dir)
	if err != nil {
		return "", err
	}
	paths, _ := fs.Glob(loaders, "loaders/*") // the pattern is valid
	for _, path := range paths {
		text, _ := loaders.ReadFile(path) // it is embedded
		if err := writeIfChanged(filepath.Join(dir, filepath.Base(path)), text); err != nil {
			return "", err
		}
	}
	return dir, nil
}

// writeIfChanged lets a node with a full disk start its packages.
func writeIfChanged(path string, data []byte) error {
	old, err := os.ReadFile(path)
	if err == nil && bytes.Equal(old, data) {
		return nil
	}
	return durable.Replace(path, data, durable.Options{Suffix: ".tmp"})
}

// addTo gives c and its descendants the loaders and the CAs. c must have its installation.
func (s support) addTo(c *process.Command) {
	c.Sandbox.Installation.Support = s.dir
	var options []string
	for _, name := range nodeLoaders {
		options = append(options, "--require", strconv.Quote(filepath.Join(s.dir, name)))
	}
	c.Env = append(c.Env, "NODE_OPTIONS="+strings.Join(options, " "), "PYTHONPATH="+s.dir)
	if s.caBundle == "" {
		return
	}
	for _, name := range caVariables {
		c.Env = append(c.Env, name+"="+s.caBundle)
	}
}
