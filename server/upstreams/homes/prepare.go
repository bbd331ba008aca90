package homes

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// Places lists what a process can write outside its private directories.
type Places struct {
	named []*namedPath // that can bind the upstream
}

// Prepare decides, for a process of u, whether each place that c can write is private, bound or denied. It changes c
// to match, and returns the places that bind. The private directories are temporary until Store.Open names lasting
// ones. As in a package, ${HOME} refers to the home.
func Prepare(c *process.Command, u *record.Upstream) Places {
	if !u.UsesNodeHome() && c.Template == nil {
		c.Args = markHome(c.Args)
		c.Env = markHome(c.Env)
	}
	isolated := !u.SharesProcess()
	policy := &c.Sandbox
	confined := policy.Level == confine.Shield || policy.Level == confine.Strict
	ownHome := namesHome(c)

	// usesNodeHome is set for a program that expects to run as it would from a shell on the node.
	var usesNodeHome bool
	switch {
	case u.UsesNodeHome() && policy.Level == confine.Strict:
		if isolated { // users must not share the command's home
			policy.Private = &confine.PrivateDirs{ReplaceHome: true}
		}
	case u.UsesNodeHome() || !confined:
		usesNodeHome = true
		if isolated && policy.Level != "" && !c.SharedDisk {
			policy.Private = new(confine.PrivateDirs)
		}
	case !ownHome || !c.SharedDisk:
		policy.Private = &confine.PrivateDirs{ReplaceHome: !ownHome}
	}

	if policy.Private != nil && isolated {
		dropSharedCaches(c)
	}
	var places Places
	if u.Files == record.FilesKeep {
		replacesHome := policy.Private != nil && policy.Private.ReplaceHome
		places.named = namedPaths(c, !replacesHome)
	}
	if usesNodeHome && policy.Private != nil && c.Dir == "" {
		c.Dir = "/"
	}
	return places
}

// namesHome reports whether c sets or passes a HOME that its sandbox lets it write.
func namesHome(c *process.Command) bool {
	home := lookup(variables(c), "HOME")
	if !filepath.IsAbs(home) || c.Sandbox.Protected.Hides(home) {
		return false
	}
	return c.Sandbox.Level != confine.Strict || within(home, c.Sandbox.Write...)
}

func markHome(list []string) []string {
	list = slices.Clone(list)
	for i := range list {
		list[i] = strings.ReplaceAll(list[i], "${HOME}", confine.HomeMarker)
	}
	return list
}

// dropSharedCaches removes the writable package caches that the variables of c name, so that the private cache takes
// their place. A cache that the process can only read stays.
func dropSharedCaches(c *process.Command) {
	var names, dirs []string
	for _, variable := range variables(c) {
		name, dir, _ := strings.Cut(variable, "=")
		if confine.NamesPackageCache(name) && filepath.IsAbs(dir) && canWrite(&c.Sandbox, filepath.Clean(dir)) {
			names = append(names, name)
			dirs = append(dirs, filepath.Clean(dir))
		}
	}
	if len(names) == 0 {
		return
	}
	isDropped := func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(names, name)
	}
	c.Env = slices.DeleteFunc(slices.Clone(c.Env), isDropped)
	c.Pass = slices.DeleteFunc(slices.Clone(c.Pass), isDropped)
	c.Sandbox.Write = slices.DeleteFunc(slices.Clone(c.Sandbox.Write), func(path string) bool {
		return slices.Contains(dirs, filepath.Clean(path))
	})
}

// lookup returns the value of the last entry for name in env.
func lookup(env []string, name string) string {
	for _, variable := range slices.Backward(env) {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}
