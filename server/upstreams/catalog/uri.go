package catalog

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	wrapScheme  = "gw://"
	viewScheme  = "ui://"    // UI resources, which hosts recognize by scheme
	skillScheme = "skill://" // files of skills
)

// WrapURI returns the public form of an upstream's URI or URI template: gw://<alias>/ followed by
// the unmodified original, so that expanding a wrapped template yields the wrapped expansion.
// ui://x becomes ui://<alias>/x, because hosts recognize UI resources by their scheme.
func WrapURI(alias, uri string) string {
	if rest, ok := strings.CutPrefix(uri, viewScheme); ok {
		return viewScheme + alias + "/" + rest
	}
	return wrapScheme + alias + "/" + uri
}

// PublicURI is like WrapURI. If skills is true, skill://x becomes skill://<alias>/x instead of
// gw://<alias>/skill://x. See [Slice.ServesSkills].
func PublicURI(alias, uri string, skills bool) string {
	if skills && IsSkillURI(uri) {
		return skillScheme + alias + "/" + uri[len(skillScheme):]
	}
	return WrapURI(alias, uri)
}

// IsSkillURI reports whether uri has the scheme skill.
func IsSkillURI(uri string) bool { return strings.HasPrefix(uri, skillScheme) }

// UnwrapURI reverses WrapURI and PublicURI. ok is false if wrapped is not in one of their forms. It
// does not check that an upstream with the alias exists.
func UnwrapURI(wrapped string) (alias, uri string, ok bool) {
	for _, scheme := range [...]string{wrapScheme, viewScheme, skillScheme} {
		rest, ok := strings.CutPrefix(wrapped, scheme)
		if !ok {
			continue
		}
		if alias, uri, ok = strings.Cut(rest, "/"); !ok || record.ValidAlias(alias) != nil {
			break
		}
		if scheme != wrapScheme {
			uri = scheme + uri
		}
		return alias, uri, uri != ""
	}
	return "", "", false
}
