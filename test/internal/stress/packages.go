//go:build unix

package main

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
)

// packages returns the directories with tests that match patterns, relative to the root. If s.since is
// set, it omits the unchanged directories.
func (s *stress) packages(ctx context.Context, patterns []string) ([]string, error) {
	const format = `{{if or .TestGoFiles .XTestGoFiles}}.{{slice .ImportPath (len .Module.Path)}}{{end}}`
	out, err := s.output(ctx, ".", s.goTool, append([]string{"list", "-find", "-f", format}, patterns...)...)
	if err != nil {
		return nil, fmt.Errorf("cannot list the packages: %w; name them as in PKG=./fsm", err)
	}
	dirs := strings.Fields(out)
	if s.since == "" {
		return dirs, nil
	}
	changed := make(map[string]bool)
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--no-renames", "--merge-base", s.since, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		out, err := s.output(ctx, ".", "git", args...)
		if err != nil {
			return nil, fmt.Errorf("cannot list the changes since %s: %w; set SINCE to a commit, or name packages as in PKG=./fsm", s.since, err)
		}
		for file := range strings.SplitSeq(out, "\x00") {
			changed[owner(file, dirs)] = true
		}
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return !changed[dir] }), nil
}

// owner returns the innermost of dirs that contains file, or an empty string.
func owner(file string, dirs []string) string {
	for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
		if slices.Contains(dirs, "./"+dir) {
			return "./" + dir
		}
	}
	return ""
}
