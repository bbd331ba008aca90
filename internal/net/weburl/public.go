package weburl

import (
	"errors"
	"strings"
)

// A Public is the URL at which clients reach the gateway.
type Public struct {
	Origin Origin
	Prefix string // empty, or a path without a trailing slash; it needs no escaping
}

// ParsePublic parses http[s]://host[:port][/prefix]. The error does not quote s.
func ParsePublic(s string) (Public, error) {
	origin, path := split(s)
	o, err := ParseOrigin(origin)
	if defaultPorts[o.Scheme] == "" || o.IsPattern() {
		return Public{}, errors.New("must be http[s]://host[:port], optionally followed by a path")
	}
	if err != nil {
		return Public{}, err
	}
	p := Public{Origin: o, Prefix: strings.TrimSuffix(path, "/")}
	segments := strings.Split(p.Prefix, "/")[1:]
	for _, segment := range segments {
		if !consistsOf(strings.ToLower(segment), lowercase+digits+"-._~@:+=") || segment == "." || segment == ".." {
			return Public{}, errors.New("must have a path of letters, digits and -._~@:+= between single slashes, without . or .. segments")
		}
	}
	// The gateway accepts paths with and without the prefix, so no path may be valid under both
	// readings.
	if len(segments) == 2 && segments[0] == "servers" || len(segments) > 0 && segments[0] == ".well-known" {
		return Public{}, errors.New("must not have the path /servers/NAME or start with /.well-known, which the gateway's routes use")
	}
	return p, nil
}

// split splits a URL into its origin and its path.
func split(s string) (origin, path string) {
	_, rest, _ := strings.Cut(s, "://")
	if i := strings.IndexByte(rest, '/'); i >= 0 {
		path = rest[i:]
	}
	return s[:len(s)-len(path)], path
}

// String returns the normalized URL, which has no trailing slash.
func (p Public) String() string { return p.Origin.String() + p.Prefix }

// Prefix returns the path prefix of a public URL, or "" if it has none.
func Prefix(public string) string {
	_, path := split(public)
	return strings.TrimSuffix(path, "/")
}

// Below returns the path of address relative to the public URL, and reports whether address is at
// or below that URL. Equivalent origins match, for example with and without a default port.
func Below(public, address string) (path string, ok bool) {
	ours, _ := split(public)
	theirs, path := split(address)
	if ours != theirs {
		a, errA := ParseOrigin(ours)
		b, errB := ParseOrigin(theirs)
		if errA != nil || errB != nil || a != b {
			return "", false
		}
	}
	path, ok = cutSegments(path, Prefix(public))
	return path, ok && public != ""
}

// Strip returns the path of a request without the prefix. An ingress may have removed the prefix
// already, so a path that isRoute accepts is returned unchanged. With the prefix /mcp, both /mcp
// and /mcp/mcp yield /mcp.
func Strip(path, prefix string, isRoute func(path string) bool) string {
	if prefix == "" {
		return path
	}
	if rest, ok := cutSegments(path, prefix); ok && !isRoute(path) {
		return rest
	}
	return path
}

// cutSegments is strings.CutPrefix for whole path segments.
func cutSegments(path, prefix string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(path, prefix)
	return rest, ok && (rest == "" || rest[0] == '/')
}
