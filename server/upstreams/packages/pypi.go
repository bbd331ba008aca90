package packages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

	// machinePrefix starts the comment with the architecture for which a lock file was resolved.
	machinePrefix = "# machine: "
)

// pythonLoader moves the arguments from their variables, and runs a script; see process.Command.Loader. The first
// entry of sys.path is the writable home. The option -I would omit it, but ignores PYTHONHASHSEED.
const pythonLoader = `import sys
if not sys.path[0]: del sys.path[0]
import os, runpy
del sys.argv[0]
while (name := "` + process.ArgumentVariable + `" + str(len(sys.argv) - 1)) in os.environ: sys.argv.append(os.environ.pop(name))
runpy.run_path(sys.argv[0], run_name="__main__")`

// describePython prints the path of Python, its architecture and its minor version.
const describePython = `import os, sys
print(os.path.realpath(sys.executable), os.uname().machine, "%d.%d" % sys.version_info[:2], sep="\n")`

var (
	pythonScript  = regexp.MustCompile(`^#!([^\n]*python|/bin/sh\n'''exec')`) // the second form is for a long path
	venvProgram   = regexp.MustCompile(`^(python|pydoc|(de)?activate)([\d._].*)?$`)
	pinned        = regexp.MustCompile(`(?m)^([\w.-]+)(?:\[[^\]]*\])?==(\S+)`)
	lockedMachine = regexp.MustCompile(`(?m)^` + machinePrefix + `(\w+)$`)

	uvOptions    = []string{"--no-config", "--no-python-downloads", "--no-progress", "--color=never"}
	nodePrograms = []string{"node", "nodejs", "npm", "npx"}
)

type pypi struct{}

func (pypi) runtime(ctx context.Context, runner *process.Command, python string) (r runtime, err error) {
	if r.manager, err = runner.Find("uv"); err != nil {
		return r, err
	}
	lines, err := query(ctx, runner, r.manager, slices.Concat([]string{"python", "find", "--no-project", "--system", "--no-cache", cmp.Or(python, "3")}, uvOptions)...)
	if fault.Of(err) == fault.Unavailable {
		return r, err
	}
	if err != nil {
		return r, fault.New(fault.Unsupported, "Python %s is not installed (%v)", cmp.Or(python, "3"), err).
			WithHint("install it on the node, or lock the package for the node's Python with: mcpraft upstreams upgrade NAME")
	}
	interpreter := lines[0]
	lines, err = query(ctx, runner, interpreter, "-I", "-S", "-c", describePython)
	if err != nil {
		return r, err
	}
	if len(lines) != 3 {
		return r, fmt.Errorf("%s is not Python", interpreter)
	}
	r.Path = lines[0]
	r.platform.cpu = lines[1]
	r.Version = lines[2]
	return r, nil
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
	// The markers and extras let a node of another architecture omit what it does not need, and notice what it lacks.
	args := []string{
		"pip", "compile", "requirements.in", "--output-file", pypiLock, "--python", w.runtime.Path, "--cache-dir", buildCache,
		"--generate-hashes", "--no-strip-markers", "--no-strip-extras", "--no-header", "--no-annotate", "--quiet",
	}
	if source.Prerelease != "" {
		args = append(args, "--prerelease", source.Prerelease)
	}
	step := "resolving " + source.Name + " for Python " + w.runtime.Version
	if w.hasSecrets() {
		step += " (from wheels only, because the download gets a secret)"
	}
	if err := uv(ctx, w, step, args...); err != nil {
		return "", nil, err
	}
	requirements, err := w.read(pypiLock, maxLockText)
	if err != nil {
		return "", nil, err
	}
	builds, err := lockBuilds(ctx, w, step)
	if err != nil {
		return "", nil, err
	}
	machine := []byte(machinePrefix + w.runtime.platform.cpu + "\n")
	return pinnedVersion(requirements, name), slices.Concat(machine, builds, requirements), nil
}

// pinnedVersion returns the version of a package in a lock file, or "".
func pinnedVersion(lock []byte, name record.PackageName) string {
	for _, match := range pinned.FindAllSubmatch(lock, -1) {
		found := record.PackageName{Registry: name.Registry, Name: string(match[1])}
		if found.Unversioned() == name.Unversioned() {
			return string(match[2])
		}
	}
	return ""
}

func (pypi) install(ctx context.Context, w *workspace, name record.PackageName, lock []byte) (map[string]program, error) {
	step := "installing " + name.String()
	cpu := w.runtime.platform.cpu
	if match := lockedMachine.FindSubmatch(lock); match != nil && string(match[1]) != cpu {
		step += fmt.Sprintf(" on %s, with a lock file for %s,", cpu, match[1])
	}
	if err := errors.Join(w.WriteFile(pypiLock, lock, 0o600), writeBuildConstraints(w, lock)); err != nil {
		return nil, err
	}
	if err := uv(ctx, w, step, "venv", venvDir, "--no-project", "--python", w.runtime.Path); err != nil {
		return nil, err
	}
	// uv follows the dependencies, and fails if this node needs one that has no hash in the lock file.
	args := []string{
		"pip", "install", "--requirements", pypiLock, "--require-hashes", "--build-constraints", buildConstraints,
		"--python", venvDir + "/bin/python", "--compile-bytecode", "--link-mode", "copy",
	}
	if err := uv(ctx, w, step, args...); err != nil {
		return nil, err
	}
	return pythonPrograms(w)
}

func pythonPrograms(w *workspace) (map[string]program, error) {
	entries, err := fs.ReadDir(w.FS(), venvDir+"/bin")
	if err != nil {
		return nil, err
	}
	programs := make(map[string]program)
	for _, entry := range entries {
		path := filepath.Join(venvDir, "bin", entry.Name())
		head, err := w.read(path, scriptHead)
		if err == nil && !venvProgram.MatchString(entry.Name()) {
			programs[entry.Name()] = program{Path: path, Script: pythonScript.Match(head)}
		}
	}
	return programs, nil
}

// isComplete returns true, because uv installs every requirement or fails.
func (pypi) isComplete(fs.FS, runtime, []byte) bool { return true }

func (pypi) launch(c *process.Command, in *installation, p program) {
	bin := filepath.Join(in.tree(), venvDir, "bin")
	dirs := filepath.SplitList(c.SearchPath())
	for i, dir := range dirs {
		if hasNode(dir) {
			dirs[i] = filepath.Join(in.dir, linksDir)
		}
	}
	c.Sandbox.Installation.Links = filepath.Join(in.dir, linksDir)
	c.Env = append(c.Env, "PATH="+bin+":"+strings.Join(dirs, ":"))
	if p.Script {
		c.Loader = []string{"-c", pythonLoader, c.Path}
		c.Path = filepath.Join(bin, "python")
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
