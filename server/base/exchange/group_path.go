package exchange

import (
	"slices"
	"strings"
)

// Some providers name a group by its path, such as /sales/europe, and list only a user's direct groups.

// Subgroups follows a path in a rule that names the group together with its subgroups.
const Subgroups = "/..."

// IsPath reports whether a group is a path, or a claim with a path as its value.
func IsPath(group string) bool { return strings.HasPrefix(group, "/") || strings.Contains(group, "=/") }

// InGroup reports whether a member of groups is in the group that a rule names, which can end in Subgroups.
func InGroup(groups []string, name string) bool {
	path, withSubgroups := strings.CutSuffix(name, Subgroups)
	if !withSubgroups || !IsPath(path) {
		return slices.Contains(groups, name)
	}
	return slices.ContainsFunc(groups, func(group string) bool {
		rest, ok := strings.CutPrefix(group, path)
		return ok && (rest == "" || rest[0] == '/')
	})
}

// PathsOf returns the paths among groups and the paths of all their parents, sorted.
func PathsOf(groups []string) (paths []string) {
	for _, path := range groups {
		for ; IsPath(path); path = path[:strings.LastIndexByte(path, '/')] {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
