package confine

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks is the number of symbolic links that the kernel follows in one path.
const maxLinks = 40

// An exclusion is a set of paths that a ruleset must not cover. It holds each path without symbolic
// links, and also in its unversioned form. A file in a Kubernetes volume is thus excluded from every
// version, including the versions that exist only during an update.
type exclusion struct {
	paths map[string]bool

	// parents holds every directory that the kernel searches to resolve one of the paths. That
	// includes the directories of symbolic links: a program that could replace a link could make
	// the node read another file.
	parents map[string]bool
}

func newExclusion(lists ...[]string) *exclusion {
	e := &exclusion{paths: make(map[string]bool), parents: make(map[string]bool)}
	for _, path := range slices.Concat(lists...) {
		target, parents := resolve(path)
		if target == "" {
			continue
		}
		e.paths[target], e.paths[unversioned(target)] = true, true
		for _, dir := range parents {
			e.parents[dir], e.parents[unversioned(dir)] = true, true
		}
	}
	return e
}

// resolve returns the path that path leads to, and the directories that were searched for it. If a
// component cannot be found, the result ends with that component, so that it cannot be created.
//
// It returns "" for a device or a path in /proc, such as /dev/stdout. These hold no data, and
// excluding a path in /proc would hide every process that starts later from itself.
func resolve(path string) (target string, parents []string) {
	target, parents, _ = resolveLinks(path)
	return target, parents
}

// resolveLinks is like resolve, but also returns the content of each symbolic link on the way, by its path.
func resolveLinks(path string) (target string, parents []string, links map[string]string) {
	target = "/"
	links = make(map[string]string)
	rest := strings.Split(path, "/")
	for followed := 0; len(rest) > 0; {
		name := rest[0]
		rest = rest[1:]
		if name == "" || name == "." {
			continue
		}
		dir := target
		target = filepath.Join(dir, name)
		if target == "/proc" {
			return "", nil, nil
		}
		parents = append(parents, dir)
		info, err := os.Lstat(target)
		if err != nil {
			break
		}
		if info.Mode()&fs.ModeCharDevice != 0 {
			return "", nil, nil
		}
		if info.Mode()&fs.ModeSymlink == 0 {
			continue
		}
		link, err := os.Readlink(target)
		followed++
		if err != nil || followed > maxLinks {
			break
		}
		links[target] = link
		target = dir
		if filepath.IsAbs(link) {
			target = "/"
		}
		rest = append(strings.Split(link, "/"), rest...)
	}
	return target, parents, links
}

// modifiable returns the read-only paths that this process's user could change or replace. The
// others need no rules, which saves listing large directories such as /usr/bin.
func (p *Protected) modifiable() (paths []string) {
	canChange := func(path string) bool {
		var st unix.Stat_t
		return unix.Access(path, unix.W_OK) == nil || unix.Stat(path, &st) == nil && int(st.Uid) == os.Geteuid()
	}
	for _, path := range p.ReadOnly {
		if target, parents := resolve(path); canChange(target) || slices.ContainsFunc(parents, canChange) {
			paths = append(paths, path)
		}
	}
	return paths
}

// covers reports whether path, which must be resolved, is excluded or is below an excluded path.
func (e *exclusion) covers(path string) bool {
	for path = unversioned(path); !e.paths[path]; path = filepath.Dir(path) {
		if path == filepath.Dir(path) {
			return false
		}
	}
	return true
}

// leadsThrough reports whether dir, which must be resolved, is any version of a parent.
func (e *exclusion) leadsThrough(dir string) bool { return e.parents[unversioned(dir)] }

// Hides reports whether an absolute path is secret or is below a secret path.
func (p *Protected) Hides(path string) bool {
	target, _ := resolve(path)
	return newExclusion(p.Secret).covers(target)
}

// Includes reports whether p lists every path of other.
func (p *Protected) Includes(other *Protected) bool {
	return !slices.ContainsFunc(other.Secret, func(path string) bool { return !slices.Contains(p.Secret, path) }) &&
		!slices.ContainsFunc(other.ReadOnly, func(path string) bool { return !slices.Contains(p.ReadOnly, path) })
}

// writableParents returns the parents that are not excluded themselves and that this process can
// write to.
func (e *exclusion) writableParents() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(e.parents)), func(dir string) bool {
		return e.covers(dir) || dir != unversioned(dir) || unix.Access(dir, unix.W_OK) != nil
	})
}
