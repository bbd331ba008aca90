package packages

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

const (
	pypiLock = "requirements.txt"
	venvDir  = "venv"
	linksDir = "path"
)

// pythonLoader moves the arguments from their variables, and runs a script; see process.Command.Loader. The first
// entry of sys.path is the writable home. The option -I would omit it, but ignores PYTHONHASHSEED.
const pythonLoader = `import sys
if not sys.path[0]: del sys.path[0]
import os, runpy
del sys.argv[0]
while (name := "` + process.ArgumentVariable + `" + str(len(sys.argv) - 1)) in os.environ: sys.argv.append(os.environ.pop(name))
runpy.run_path(sys.argv[0], run_name="__main__")`

var (
	pythonScript = regexp.MustCompile(`^#!([^\n]*python|/bin/sh\n'''exec')`) // the second form is for a long path
	venvProgram  = regexp.MustCompile(`^(python|pydoc|(de)?activate)([\d._].*)?$`)
	pinned       = regexp.MustCompile(`(?m)^([\w.-]+)==(\S+)`)

	uvOptions    = []string{"--no-config", "--no-python-downloads", "--no-progress", "--color=never"}
	nodePrograms = []string{"node", "nodejs", "npm", "npx"}
)

type pypi struct{}

func (pypi) runtime(ctx context.Context, runner *process.Command, python string) (r runtime, err error) {
	if r.manager, err = runner.Find("uv"); err != nil {
		return r, err
	}
	lines, err := query(ctx, runner, r.manager, slices.Concat([]string{"python", "find", "--no-project", "--system", "--no-cache", cmp.Or(python, "3")}, uvOptions)...)
	if err != nil {
		return r, fault.New(fault.Unsupported, "Python %s is not installed (%v)", cmp.Or(python, "3"), err).
			WithHint("install it on the node, or lock the package for the node's Python with: mcpraft upstreams upgrade NAME")
	}
	lines, err = query(ctx, runner, lines[0], "-I", "-S", "-c", `import os, sys; print(os.path.realpath(sys.executable)); print("%d.%d" % sys.version_info[:2])`)
	if err == nil {
		r.Path, r.Version = lines[0], lines[len(lines)-1]
	}
	return r, err
}

// uv runs uv as a download. Building a source distribution runs its code, which must receive no secret.
func uv(ctx context.Context, w *workspace, step string, args ...string) error {
	if w.hasSecrets() && args[0] == "pip" {
		args = append(args, "--no-build")
	}
	return w.download(ctx, step, append(args, uvOptions...)...)
}

func (pypi) resolve(ctx context.Context, w *workspace, source *record.PackageSource) (version string, lock []byte, err error) {
	name := source.Parsed()
	requirement := name.Name + "[" + strings.Join(source.Extras, ",") + "]"
	if name.IsExact() {
		requirement += "==" + name.Version
	} else if name.Version != "latest" {
		requirement += name.Version
	}
	if err := w.WriteFile("requirements.in", []byte(strings.Join(append([]string{requirement}, source.With...), "\n")), 0o600); err != nil {
		return "", nil, err
	}
	args := []string{"pip", "compile", "requirements.in", "--output-file", pypiLock, "--quiet", "--universal", "--generate-hashes", "--no-header", "--no-annotate", "--python", w.runtime.Path, "--python-version", w.runtime.Version}
	if source.Prerelease != "" {
		args = append(args, "--prerelease", source.Prerelease)
	}
	if err := uv(ctx, w, "resolving "+source.Name+" for Python "+w.runtime.Version, args...); err != nil {
		return "", nil, err
	}
	lock, err = w.read(pypiLock, maxLockText)
	for _, match := range pinned.FindAllSubmatch(lock, -1) { // the first is for the lowest version of Python
		if found := (record.PackageName{Registry: name.Registry, Name: string(match[1])}); found.Unversioned() == name.Unversioned() {
			return string(match[2]), lock, err
		}
	}
	return "", lock, err
}

func (pypi) install(ctx context.Context, w *workspace, name record.PackageName, lock []byte) (map[string]program, error) {
	step := "installing " + name.String()
	if err := w.WriteFile(pypiLock, lock, 0o600); err != nil {
		return nil, err
	}
	if err := uv(ctx, w, step, "venv", venvDir, "--no-project", "--python", w.runtime.Path); err != nil {
		return nil, err
	}
	if err := uv(ctx, w, step, "pip", "install", "--requirements", pypiLock, "--python", venvDir+"/bin/python", "--require-hashes", "--no-deps", "--compile-bytecode", "--link-mode", "copy"); err != nil {
		return nil, err
	}
	entries, err := fs.ReadDir(w.FS(), venvDir+"/bin")
	programs := make(map[string]program)
	for _, entry := range entries {
		if p, ok := w.program(filepath.Join(venvDir, "bin", entry.Name()), pythonScript); ok && !venvProgram.MatchString(entry.Name()) {
			programs[entry.Name()] = p
		}
	}
	return programs, err
}

func (pypi) launch(c *process.Command, in *installation, script string) {
	bin := filepath.Join(in.tree(), venvDir, "bin")
	dirs := filepath.SplitList(c.SearchPath())
	for i, dir := range dirs {
		if hasNode(dir) {
			dirs[i] = filepath.Join(in.dir, linksDir)
		}
	}
	c.Sandbox.Installation.Links = filepath.Join(in.dir, linksDir)
	c.Env = append(c.Env, "PATH="+bin+":"+strings.Join(dirs, ":"))
	if script != "" {
		c.Path, c.Loader = filepath.Join(bin, "python"), []string{"-c", pythonLoader, script}
	}
}

func hasNode(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "node"))
	return err == nil
}

// linkPrograms links the programs that share a directory of the PATH with Node.js, so that launch can omit
// that directory. A Python library that finds Node.js can run npm in its read-only package, and fail.
func linkPrograms(runner *process.Command, in *installation) {
	if !strings.HasPrefix(in.Package, record.RegistryPyPI) {
		return
	}
	links := filepath.Join(in.dir, linksDir)
	_ = os.MkdirAll(links, 0o700) // on error, the server reports the program that it cannot find
	for _, dir := range slices.DeleteFunc(filepath.SplitList(runner.SearchPath()), func(dir string) bool { return !hasNode(dir) }) {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			if !slices.Contains(nodePrograms, entry.Name()) {
				_ = os.Symlink(filepath.Join(dir, entry.Name()), filepath.Join(links, entry.Name())) // an earlier directory takes precedence
			}
		}
	}
}
