//go:build amd64 || arm64

package confine

import (
	"os/exec"
	"path/filepath"
	"slices"
)

// grantedPaths holds the grants of a sandbox, for questions about a path.
type grantedPaths struct {
	grants       []grant
	installation Installation
}

// rememberGrants returns the grants of s, and retains them for accessTo.
func (s *Sandbox) rememberGrants(cmd *exec.Cmd, p *Policy) []grant {
	s.granted = grantedPaths{grants: grantsOf(s, cmd, p), installation: p.Installation}
	return s.granted.grants
}

// accessTo returns what a strict sandbox allows on an absolute path. The program can have exited.
func (s *Sandbox) accessTo(path string) access {
	path = filepath.Clean(path)
	target, _ := resolve(path)
	isPrivate := func(dir string) bool { return within(path, dir) }
	if target == "" || !isLikelyPath(path) || slices.ContainsFunc(s.Dirs(), isPrivate) {
		return openPath
	}
	var rights uint64
	isSecret := false
	for _, g := range s.granted.grants {
		isGranted := slices.ContainsFunc(g.paths, func(dir string) bool { return within(target, dir) })
		isExcluded := g.except.covers(target)
		if isGranted && !isExcluded {
			rights |= g.rights
		}
		isSecret = isSecret || isExcluded && g.rights == readRights
	}
	switch {
	case rights&writeRights != 0:
		return openPath
	case s.granted.installation.contains(path):
		return installedPath
	case rights != 0:
		return readOnlyPath
	case isSecret:
		return protectedPath
	case s.Plan.privateRoot && isScratch(path):
		return openPath
	}
	return deniedPath
}

// isScratch reports whether path can only mean a file in the program's own temporary directory.
func isScratch(path string) bool {
	for _, dir := range []string{systemTemp, spareTemp, sharedMemory} {
		if within(path, dir) {
			return path == dir || !exists(path)
		}
	}
	return false
}

// isLikelyPath reports whether a clean text names a file or a directory.
func isLikelyPath(path string) bool {
	return hasKnownRoot(path) || filepath.Dir(path) != "/" && filepath.Ext(path) != ""
}
