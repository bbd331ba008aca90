package packages

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	treeDir      = "tree"
	markerFile   = "installed.json"
	markerFormat = 2

	// uncheckedFormat is the format of an installation that can lack an optional dependency.
	uncheckedFormat = 1
)

// A registry has the steps that differ between npm and PyPI.
type registry interface {
	// runtime finds the programs that the other steps need. python is a minor version, or "" for any.
	runtime(ctx context.Context, runner *process.Command, python string) (runtime, error)
	// resolve returns the exact version of source, and its lock file.
	resolve(ctx context.Context, w *workspace, source *record.PackageSource) (version string, lock []byte, err error)
	// install fills the workspace from lock, and returns the package's programs.
	install(ctx context.Context, w *workspace, name record.PackageName, lock []byte) (map[string]program, error)
	// isComplete reports whether tree has everything that a download of lock installs for r.
	isComplete(tree fs.FS, r runtime, lock []byte) bool
	// mirrors returns the variables for the registries that the launcher would use as the node's user.
	mirrors(runner *process.Command) ([]string, error)
	// foreignPrefix returns how the variables of the other package manager start, in lower case.
	foreignPrefix() string
	// launch sets the PATH of c, which runs p. For a script, it also sets the interpreter and the loader.
	launch(c *process.Command, in *installation, p program)
}

var registries = map[string]registry{record.RegistryNPM: npm{}, record.RegistryPyPI: pypi{}}

// A runtime is the Node.js or Python of an installation.
type runtime struct {
	Path    string `json:"runtime"`
	Version string `json:"runtime_version"` // the part of its version on which native modules depend

	manager  string // the path of npm or uv
	platform platform
}

// A program is an executable of a package.
type program struct {
	Path   string `json:"path"`             // relative to the tree
	Script bool   `json:"script,omitempty"` // the runtime interprets it

	Options []string `json:"options,omitempty"` // for the runtime, from the script's first line
}

// An installation is a package on this node's disk. It is immutable.
type installation struct {
	Format  int    `json:"version"`
	Package string `json:"package"`
	runtime
	Programs map[string]program `json:"programs"`

	dir string
}

func (in *installation) tree() string { return filepath.Join(in.dir, treeDir) }

func readInstallation(dir string) (*installation, error) {
	data, err := os.ReadFile(filepath.Join(dir, markerFile))
	if err != nil {
		return nil, err
	}
	in := &installation{dir: dir}
	if err := json.Unmarshal(data, in); err != nil {
		return nil, err
	}
	if in.Format != markerFormat && in.Format != uncheckedFormat {
		return nil, errors.New("unknown format")
	}
	_, err = record.ParsePackage(in.Package)
	return in, err
}

// suits reports whether in is a complete installation of an encoded lock file for r.
func (in *installation) suits(r runtime, lock []byte) bool {
	if in.Path != r.Path || in.Version != r.Version {
		return false
	}
	if in.Format != uncheckedFormat {
		return true
	}
	file, err := decodeLock(lock)
	if err != nil {
		return false
	}
	tree, err := os.OpenRoot(in.tree())
	if err != nil {
		return false
	}
	defer tree.Close()
	name, _ := record.ParsePackage(file.Package) // decodeLock has checked it
	return registries[name.Registry].isComplete(tree.FS(), r, file.Data)
}

// program returns the program that bin names, or else the program that npx or uvx would run.
func (in *installation) program(bin string) (program, error) {
	name, _ := record.ParsePackage(in.Package)
	if name.Registry == record.RegistryPyPI && (bin == "python" || bin == "python3") { // as in python -m MODULE
		return program{Path: venvDir + "/bin/python"}, nil
	}
	names := slices.Sorted(maps.Keys(in.Programs))
	for _, candidate := range names {
		spelled := record.PackageName{Registry: name.Registry, Name: candidate}
		own := record.PackageName{Registry: name.Registry, Name: filepath.Base(name.Name)} // without the scope
		if candidate == bin || bin == "" && spelled.Unversioned() == own.Unversioned() {
			return in.Programs[candidate], nil
		}
	}
	if len(names) == 0 {
		return program{}, fault.New(fault.Invalid, "%s has no program", in.Package).WithHint("check the name; the package may be a library")
	}
	first := in.Programs[names[0]]
	if bin == "" && !slices.ContainsFunc(names, func(other string) bool { return in.Programs[other].Path != first.Path }) {
		return first, nil
	}
	return program{}, fault.New(fault.Invalid, "cannot select the program of %s, which has: %.400s", in.Package, strings.Join(names, ", ")).
		WithHint("name one of them in bin, as in npx -p PACKAGE PROGRAM or uvx --from PACKAGE PROGRAM")
}

// command returns the command that starts p from in.
func (in *installation) command(runner *process.Command, p *record.Package, s support) (process.Command, error) {
	selected, err := in.program(p.Bin)
	if err != nil {
		return process.Command{}, err
	}
	c := withoutDownloadSettings(runner)
	c.Path = filepath.Join(in.tree(), selected.Path)
	c.PersonalEnv = p.PersonalEnv
	c.Sandbox.Installation = confine.Installation{Dir: in.tree(), Runtimes: []string{in.Path}}
	c.Template = &process.Template{Args: p.Args, Env: p.Env}
	s.addTo(&c)
	registries[p.Source.Parsed().Registry].launch(&c, in, selected)
	return c, nil
}

// maxLockText limits a lock file before its compression, in bytes.
const maxLockText = 16 << 20

// encodeLock returns the stored form of f, whose Data is not compressed yet.
func encodeLock(f record.LockFile) ([]byte, error) {
	var compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, gzip.BestCompression) // the level is valid
	_, _ = w.Write(f.Data)                                         // a buffer never fails
	_ = w.Close()
	f.Data = compressed.Bytes()
	encoded, err := record.Marshal(&f)
	if len(encoded) > record.MaxLockBytes {
		return nil, fmt.Errorf("its lock file has %d bytes, the limit is %d; run it as a fixed command", len(encoded), record.MaxLockBytes)
	}
	return encoded, err
}

// decodeLock is the inverse of encodeLock.
func decodeLock(encoded []byte) (f record.LockFile, err error) {
	if err := record.Unmarshal(encoded, &f); err != nil {
		return f, err
	}
	if _, err := record.ParsePackage(f.Package); err != nil {
		return f, err
	}
	r, err := gzip.NewReader(bytes.NewReader(f.Data))
	if err == nil {
		f.Data, err = readAtMost(r, maxLockText)
	}
	return f, err
}

func readAtMost(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("a file exceeds the limit of %d bytes", limit)
	}
	return data, err
}
