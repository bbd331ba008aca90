package confine

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
)

// A Launcher starts programs in sandboxes. It is safe for concurrent use.
type Launcher struct {
	dirs    privateDirs
	support func() Support
	spawner spawner
}

// NewLauncher returns a Launcher that creates the private directories of programs below dir. No
// other Launcher may use dir, and every policy must protect it.
func NewLauncher(dir string) *Launcher {
	return &Launcher{dirs: privateDirs{root: dir}, support: Detect}
}

// Assume makes l plan for a machine with the given support. Call it before any other method.
func (l *Launcher) Assume(s Support) {
	l.support = func() Support { return s }
}

// Detect returns what this process can enforce. The first call finds out by starting the launcher,
// because a system call filter, such as that of a systemd unit, can kill a process that tries.
func Detect() Support { return detectOnce() }

var detectOnce = sync.OnceValue(detect)

// Plan returns how Start would run a program under p, or the reason why it would fail.
func (l *Launcher) Plan(p *Policy) (Plan, error) {
	if err := p.Validate(); err != nil {
		return Plan{}, err
	}
	if p.Level == "" || p.Level == Off {
		return Plan{Level: Off, Enforced: Off}, nil
	}
	plan, err := l.support().plan(p)
	if err != nil || plan.Level == Off {
		return plan, err
	}
	plan.FixedDirs = newExclusion(p.Protected.Secret, p.Protected.modifiable()).writableParents()
	if plan.Level == Shield {
		return plan, nil
	}
	writable := newExclusion(p.Write)
	plan.FixedDirs = slices.DeleteFunc(plan.FixedDirs, func(dir string) bool { return !writable.covers(dir) })
	if err := p.checkGrants(newExclusion(p.Protected.Secret)); err != nil {
		return Plan{}, err
	}
	return plan, nil
}

// A Sandbox holds the resources of a running program.
type Sandbox struct {
	Plan Plan

	// Proxy accepts the connections that the program makes to its HTTP proxy. It is nil unless the
	// policy's network is Proxied or Observed. The caller must serve it.
	Proxy net.Listener

	home, temp string // private directories; "" if the program uses the node's
	cache      string
	remove     []string // directories that Close removes

	readable map[inode]bool // see Exposes
	granted  grantedPaths

	spawn        func(*exec.Cmd) error
	releaseSpawn func()
}

// Dirs returns the private directories that the program can write.
func (s *Sandbox) Dirs() []string {
	dirs := []string{s.home, s.temp, s.cache}
	return slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" })
}

// Start starts cmd under p. cmd.Env must be the program's complete environment, to which Start adds
// the variables for the private directories and the proxy. If cmd.Dir is empty, the program runs in
// its home directory under Strict or with p.Private, and otherwise in the root directory.
func (l *Launcher) Start(cmd *exec.Cmd, p *Policy) (_ *Sandbox, err error) {
	s := new(Sandbox)
	if s.Plan, err = l.Plan(p); err != nil {
		return nil, err
	}
	s.spawn = l.spawner.acquire()
	s.releaseSpawn = sync.OnceFunc(l.spawner.release)
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	if err := l.dirs.prepare(s, cmd, p); err != nil {
		return nil, fmt.Errorf("cannot create the sandbox's directories: %w", err)
	}
	replaceHome(cmd)
	if s.Plan.Level == Off {
		return s, s.spawn(cmd)
	}
	if err := checkLocation(cmd, newExclusion(p.Protected.Secret), s, &p.Installation); err != nil {
		return nil, err
	}
	return s, s.launch(cmd, p)
}

// checkLocation explains in advance why a program among the node's files would fail.
func checkLocation(cmd *exec.Cmd, secret *exclusion, s *Sandbox, in *Installation) error {
	for _, path := range []string{programPath(cmd), cmd.Dir} {
		if target, _ := resolve(path); path != s.home && !in.contains(path) && target != "" && secret.covers(target) {
			return fmt.Errorf("cannot use %s: the sandbox hides it, because it is among the node's data or secrets; move it elsewhere, or set sandbox.level: off", path)
		}
	}
	return nil
}

// programPath returns the absolute path of the program of cmd.
func programPath(cmd *exec.Cmd) string {
	if filepath.IsAbs(cmd.Path) {
		return cmd.Path
	}
	return filepath.Join(cmd.Dir, cmd.Path)
}

// Close closes the proxy's listener and removes the temporary directories. Call it after the program
// has exited.
func (s *Sandbox) Close() {
	s.releaseSpawn()
	if s.Proxy != nil {
		s.Proxy.Close()
	}
	for _, dir := range s.remove {
		_ = RemoveAll(dir) // anything that remains is removed after the node's next start
	}
}
