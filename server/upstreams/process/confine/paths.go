package confine

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// pathInText matches a path within an argument, a variable or a line of output, and the host of a URL.
var pathInText = regexp.MustCompile(`(?:^|[\s=:,;"'])(/[^\s"',:;&=()?]*)`)

// An access is what a strict sandbox allows on a path.
type access uint8

const (
	openPath      access = iota // the program can write it, or it is probably not a path
	readOnlyPath                // the program can read it, if it exists
	installedPath               // it is in the read-only installation of a package
	protectedPath               // no policy can grant it
	deniedPath
)

// PathsIn returns the absolute paths that text can name.
func PathsIn(text string) (paths []string) {
	for _, at := range pathInText.FindAllStringSubmatchIndex(text, -1) {
		path, rest := text[at[2]:at[3]], text[at[2]:]
		if strings.HasPrefix(path, "//") && !strings.HasPrefix(path, "///") {
			continue
		}
		// A path can contain the separators.
		if _, err := os.Stat(rest); err == nil {
			path = rest
		} else if rest != path && !exists(path) {
			paths = append(paths, rest)
		}
		paths = append(paths, path)
	}
	return paths
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// hasKnownRoot reports whether the first directory of a clean path exists, unlike that of /api/v1.
func hasKnownRoot(path string) bool {
	first, _, _ := strings.Cut(path[1:], "/")
	return first != "" && exists("/"+first)
}

// DeniedPaths describes each path in text that a package could not use under p, with the step that helps. If variable
// is not empty, text is its sealed value, and the descriptions name only the variable.
func (l *Launcher) DeniedPaths(p *Policy, text, variable string) (descriptions []string) {
	paths := PathsIn(text)
	if len(paths) == 0 {
		return nil
	}
	plan, err := l.Plan(p)
	if err != nil || plan.Level != Strict { // the start reports the error
		return nil
	}
	s := &Sandbox{Plan: plan}
	s.rememberGrants(new(exec.Cmd), p)
	for _, path := range paths {
		path = filepath.Clean(path)
		if variable != "" {
			descriptions = append(descriptions, s.describeDenial(path, "the path in the variable "+variable))
		} else {
			descriptions = append(descriptions, s.describeDenial(path, path))
		}
	}
	return slices.DeleteFunc(descriptions, func(text string) bool { return text == "" })
}

// describeDenial returns "" if the program can use path. subject stands for the path.
func (s *Sandbox) describeDenial(path, subject string) string {
	kind := s.accessTo(path)
	denies := "the sandbox denies " + subject
	switch {
	case kind == openPath:
		return ""
	case kind == protectedPath:
		return denies + ", which is among the node's data or secrets; no setting can grant it, so move the server's files elsewhere"
	case !exists(path):
		return denies + ", which does not exist on the node; use a path below ${HOME}, or create its directory and add that to the runner's sandbox.write"
	case kind != deniedPath:
		return ""
	}
	const settings = "the runner's sandbox.read or sandbox.write"
	if target, _ := GrantPath(path); target != path {
		return denies + "; add the target of its symbolic links to " + settings
	}
	return denies + "; add it to " + settings
}
