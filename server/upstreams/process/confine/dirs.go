package confine

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// privateDirs manages the directories that belong to one command or one process:
//
//	home/NAME   the home directory of a command
//	tmp/NUMBER  a directory that is removed when its process exits
type privateDirs struct {
	root  string
	clean sync.Once // removes the temporary directories of a node that was killed
}

// prepare creates the private directories that s needs, and points cmd at them.
func (d *privateDirs) prepare(s *Sandbox, cmd *exec.Cmd, p *Policy) (err error) {
	redirectJava := true
	switch s.Plan.Level {
	case Off:
		redirectJava = false
	case Shield:
		fixed := newExclusion(p.Protected.Secret, p.Protected.modifiable())
		tmp, _ := resolve("/tmp")
		redirectJava = fixed.covers(tmp) || fixed.leadsThrough(tmp)
		err = d.replaceUnusable(s, cmd.Env, p, fixed)
	case Strict:
		if s.temp, err = d.temporary(s); err == nil && p.Private == nil {
			s.home, err = d.home(s, p.Home)
			cmd.Dir = cmp.Or(cmd.Dir, s.home)
		}
	}
	if err == nil && p.Private != nil {
		err = d.preparePrivate(s, cmd, p)
		cmd.Dir = cmp.Or(cmd.Dir, s.home, variable(cmd.Env, "HOME"))
	}
	temp := s.temp
	if err == nil && p.Private != nil && temp == "" {
		temp, err = d.privateTemp(s, cmd.Env)
		redirectJava = true
	}
	if temp != "" {
		cmd.Env = append(cmd.Env, "TMPDIR="+temp)
	}
	if redirectJava {
		cmd.Env = withJavaProperty(cmd.Env, "java.io.tmpdir", variable(cmd.Env, "TMPDIR"))
	}
	if s.home != "" {
		cmd.Env = append(slices.DeleteFunc(cmd.Env, NamesHomeDir), "HOME="+s.home)
		cmd.Env = withJavaProperty(cmd.Env, "user.home", s.home)
	}
	cmd.Dir = cmp.Or(cmd.Dir, "/")
	return err
}

// replaceUnusable creates a private directory for each directory in env that a program could not
// work in under Shield.
func (d *privateDirs) replaceUnusable(s *Sandbox, env []string, p *Policy, fixed *exclusion) (err error) {
	temp, _ := resolve(cmp.Or(variable(env, "TMPDIR"), "/tmp"))
	switch {
	case p.Private != nil: // it gets a private one in any case
	case fixed.covers(temp):
		s.temp, err = d.temporary(s)
	case fixed.parents[temp]:
		// Stay in the same place, which leaves room for socket paths.
		s.temp, err = os.MkdirTemp(temp, "mcpraft-")
		if err == nil {
			s.remove = append(s.remove, s.temp)
		} else {
			s.temp, err = d.temporary(s)
		}
	}
	if err != nil || !filepath.IsAbs(variable(env, "HOME")) || p.Private != nil && p.Private.ReplaceHome {
		return err
	}
	if home, _ := resolve(variable(env, "HOME")); fixed.covers(home) {
		s.home, err = d.home(s, p.Home)
	} else if fixed.parents[home] && home != "/" {
		createCacheDirs(home)
	}
	return err
}

// Warnings describes how Shield changes the behavior of a program that works without a sandbox. env
// is the program's environment. A hidden home is not copied, because it can contain the node's secrets.
func (l *Launcher) Warnings(program string, env []string, p *Policy) (warnings []string) {
	if p.Level != Shield || l.support().ABI < abiMin {
		return nil
	}
	if home := variable(env, "HOME"); filepath.IsAbs(home) && p.Private == nil {
		if target, _ := resolve(home); newExclusion(p.Protected.Secret, p.Protected.modifiable()).covers(target) {
			warnings = append(warnings, fmt.Sprintf("the sandbox replaces HOME %s, which is among the node's files, with %s; "+
				"copy the program's files there, or set another HOME in env", home, filepath.Join(l.dirs.root, "home", p.Home)))
		}
	}
	if name := filepath.Base(program); slices.Contains([]string{"sudo", "doas", "su", "pkexec", "podman"}, name) {
		warnings = append(warnings, name+" cannot gain privileges in the sandbox; if it fails, set sandbox.level: off")
	}
	return warnings
}

// createCacheDirs creates the directories that package managers and browsers would create on first
// use. It ignores errors, because the program would have failed in the same way.
func createCacheDirs(home string) {
	for _, dir := range []string{".cache", ".config", ".local/share", ".local/state", ".npm"} {
		_ = os.MkdirAll(filepath.Join(home, dir), 0o700)
	}
}

// NamesHomeDir reports whether a variable points into the home directory of the node's user.
func NamesHomeDir(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return name == "XDG_RUNTIME_DIR" || strings.HasPrefix(name, "XDG_") && strings.HasSuffix(name, "_HOME")
}

func (d *privateDirs) home(s *Sandbox, name string) (string, error) {
	if name == "" {
		return d.temporary(s)
	}
	return createResolved(CommandHome(d.root, name))
}

// CommandHome returns the directory below root that a Policy.Home names.
func CommandHome(root, name string) string { return filepath.Join(root, "home", name) }

// temporary creates a directory that s.Close removes.
func (d *privateDirs) temporary(s *Sandbox) (string, error) {
	parent, err := d.temporaryParent()
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(parent, "") // a short name leaves room for socket paths
	if err == nil {
		s.remove = append(s.remove, dir)
	}
	return dir, err
}

// temporaryParent returns the directory that holds the temporary directories. Without a root, that is the system's.
func (d *privateDirs) temporaryParent() (string, error) {
	if d.root == "" {
		return filepath.EvalSymlinks(os.TempDir())
	}
	parent := filepath.Join(d.root, "tmp")
	d.clean.Do(func() { _ = RemoveAll(parent) })
	return createResolved(parent)
}

// createResolved creates dir and returns its path without symbolic links.
func createResolved(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// RemoveAll removes dir, including read-only subdirectories such as those of Go's module cache.
func RemoveAll(dir string) error {
	if os.RemoveAll(dir) == nil {
		return nil
	}
	_ = os.Chmod(dir, 0o700)
	root, err := os.OpenRoot(dir) // the program chose the contents, so links must not lead outside
	if err != nil {
		return err
	}
	defer root.Close()
	_ = fs.WalkDir(root.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_ = root.Chmod(path, 0o700)
		}
		return nil
	})
	return os.RemoveAll(dir)
}

// variable returns the value of the last entry for name in env.
func variable(env []string, name string) string {
	for _, pair := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}
