package packages

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// maxInstalls limits the package managers that run at once for stored upstreams.
const maxInstalls = 2

// Commands provides the commands in the node's configuration. *commands.Commands implements it.
type Commands interface {
	Get(name string) (process.Command, bool)
	Runners() []record.Runner
}

// An Installer manages the packages on one node. It is safe for concurrent use.
type Installer struct {
	dir      string
	starter  *process.Runner
	commands Commands
	log      *slog.Logger
	wake     chan struct{} // capacity 1
	support  supportFiles

	mu         sync.Mutex
	entries    map[string]*entry // by record.InstallationID
	installing int               // entries that are being installed for upstreams
}

// An entry is the state of one installation. Installer.mu guards its fields.
type entry struct {
	busy      chan struct{} // capacity 1; held while the directory changes
	installed *installation // nil until it is complete
	checked   bool          // its runtime has been compared with the node's since the node started
	needed    time.Time     // when an upstream or a trial last needed it

	problem    string // why an upstream's installation failed
	failures   int
	retryAt    time.Time
	installing bool // for an upstream
}

// NewInstaller returns an Installer for the installations below sandboxDir.
func NewInstaller(sandboxDir string, starter *process.Runner, commands Commands, log *slog.Logger) *Installer {
	i := &Installer{dir: filepath.Join(sandboxDir, "packages"), starter: starter, commands: commands, log: log, wake: make(chan struct{}, 1), entries: make(map[string]*entry)}
	i.support.dir = filepath.Join(sandboxDir, "support")
	dirs, _ := os.ReadDir(i.dir) // on error, the packages are installed again
	for _, dir := range dirs {
		e := i.entry(dir.Name())
		if in, err := readInstallation(i.path(dir.Name())); err == nil {
			e.installed = in
		}
	}
	return i
}

// path returns the directory of an installation. Sandboxes need it without symbolic links.
func (i *Installer) path(id string) string {
	dir, _ := filepath.EvalSymlinks(i.dir)
	return filepath.Join(cmp.Or(dir, i.dir), id)
}

// entry returns the entry for id, and marks it as needed. The caller must hold i.mu.
func (i *Installer) entry(id string) *entry {
	e := i.entries[id]
	if e == nil {
		e = &entry{busy: make(chan struct{}, 1)}
		i.entries[id] = e
	}
	e.needed = time.Now()
	return e
}

// Command returns the command of a stdio upstream. ok is false if this node lacks the command or the package.
func (i *Installer) Command(u *record.Upstream) (c process.Command, ok bool) {
	if u.Package == nil {
		return i.commands.Get(u.Command)
	}
	var in *installation
	i.mu.Lock()
	if e := i.entries[u.Requirement().Installation]; e != nil && e.problem == "" {
		in = e.installed
	}
	i.mu.Unlock()
	runner, err := i.runnerOf(u)
	if err != nil || in == nil {
		return c, false
	}
	c, err = i.command(in, &runner, u.Package)
	c.Sandbox.Home = fmt.Sprintf("%s.%s.%x", u.Command, u.Alias, uint64(u.Created)) // the upstreams of a runner share nothing
	return c, err == nil
}

// command returns the command that starts p from in.
func (i *Installer) command(in *installation, runner *process.Command, p *record.Package) (process.Command, error) {
	s, err := i.support.of(runner)
	if err != nil {
		return process.Command{}, err
	}
	return in.command(runner, p, s)
}

// runnerOf returns the runner of u, or the reason why it does not run the package on this node.
func (i *Installer) runnerOf(u *record.Upstream) (process.Command, error) {
	runner, _ := i.commands.Get(u.Command)
	if name := u.Package.Source.Parsed(); !record.AllowsPackage(runner.Packages, name) {
		return runner, fault.New(fault.Unsupported, "upstreams.commands.%s.packages does not allow %s", u.Command, name.Unversioned())
	}
	return runner, nil
}

// Installations returns what this node offers, and why it does not offer the other packages that it has tried to install.
func (i *Installer) Installations() (list []record.Installation) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(i.entries)) {
		if e := i.entries[id]; e.problem != "" || e.installed != nil {
			list = append(list, record.Installation{ID: id, Problem: e.problem})
		}
	}
	return list[:min(len(list), record.MaxInstallations)]
}

// runtimeOf returns the runtime for source. A lock file, which can be nil, determines the version of Python.
func runtimeOf(ctx context.Context, runner *process.Command, source *record.PackageSource, lock []byte) (runtime, error) {
	file := record.LockFile{Python: source.Python}
	if lock != nil {
		if err := record.Unmarshal(lock, &file); err != nil {
			return runtime{}, err
		}
	}
	return registries[source.Parsed().Registry].runtime(ctx, runner, file.Python)
}

// open returns a workspace for a package of reg in an empty dir.
func (i *Installer) open(dir string, reg registry, runner *process.Command, r runtime, p *progress) (*workspace, error) {
	s, err := i.support.refresh(runner)
	if err != nil {
		return nil, err
	}
	runner = withoutSettingsOf(reg.foreignPrefix(), runner)
	mirrors, err := reg.mirrors(runner)
	if err != nil {
		return nil, err
	}
	_ = confine.RemoveAll(dir)
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil { // fails if anything remains of an earlier attempt
		return nil, err
	}
	dir, err = filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	runner.Env = slices.Concat(mirrors, runner.Env)
	return &workspace{Root: root, starter: i.starter, runner: runner, runtime: r, support: s, progress: p}, nil
}

// resolve returns the encoded lock file for source. No other call can have the same id.
func (i *Installer) resolve(ctx context.Context, id string, runner *process.Command, r runtime, source *record.PackageSource, p *progress) ([]byte, error) {
	defer confine.RemoveAll(i.path(id))
	name := source.Parsed()
	w, err := i.open(i.path(id), registries[name.Registry], runner, r, p)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	version, text, err := registries[name.Registry].resolve(ctx, w, source)
	if err != nil {
		return nil, err
	}
	if !name.IsExact() {
		name.Version = version
	}
	if exact, err := record.ParsePackage(name.String()); err != nil || !exact.IsExact() {
		return nil, fmt.Errorf("the lock file has no valid version of %s", name.Name)
	}
	file := record.LockFile{Package: name.String(), Data: text}
	if name.Registry == record.RegistryPyPI {
		file.Python = r.Version
	}
	return encodeLock(file)
}

// install installs an encoded lock file under id, unless it is installed for the same runtime.
func (i *Installer) install(ctx context.Context, id string, runner *process.Command, r runtime, lock []byte, p *progress) (*installation, error) {
	i.mu.Lock()
	e := i.entry(id)
	i.mu.Unlock()
	select {
	case e.busy <- struct{}{}:
		defer func() { <-e.busy }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	i.mu.Lock()
	in := e.installed
	i.mu.Unlock()
	if in == nil || !in.suits(r, lock) {
		i.mu.Lock()
		e.installed = nil
		i.mu.Unlock()
		var err error
		in, err = i.fill(ctx, id, runner, r, lock, p)
		if err != nil {
			_ = confine.RemoveAll(i.path(id))
			return nil, err
		}
		i.log.Info("installed a package", "package", in.Package, "dir", in.dir)
	}
	if _, err := i.support.refresh(runner); err != nil {
		return nil, err
	}
	linkPrograms(runner, in)
	i.mu.Lock()
	defer i.mu.Unlock()
	e.installed = in
	e.checked = true
	e.problem = ""
	e.failures = 0
	e.needed = time.Now()
	wait.Wake(i.wake)
	return in, nil
}

// fill creates the directory of an installation.
func (i *Installer) fill(ctx context.Context, id string, runner *process.Command, r runtime, lock []byte, p *progress) (*installation, error) {
	file, err := decodeLock(lock)
	if err != nil {
		return nil, err
	}
	_ = confine.RemoveAll(i.path(id))
	name, _ := record.ParsePackage(file.Package) // decodeLock has checked it
	w, err := i.open(filepath.Join(i.path(id), treeDir), registries[name.Registry], runner, r, p)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	in := &installation{Format: markerFormat, Package: file.Package, runtime: r, dir: i.path(id)}
	if in.Programs, err = registries[name.Registry].install(ctx, w, name, file.Data); err != nil {
		return nil, err
	}
	marker, _ := json.Marshal(in)           // strings always encode
	if err := flush(w.Name()); err != nil { // after a power failure, the marker must not outlast the files
		return nil, err
	}
	return in, durable.Replace(filepath.Join(in.dir, markerFile), marker, durable.Options{})
}

// problemOf returns the form of err for a member record.
func problemOf(err error) string {
	text := strings.Join(strings.Fields(strings.ToValidUTF8(err.Error(), "?")), " ")
	return safetext.Truncate(text, record.MaxInstallProblem, "…")
}
