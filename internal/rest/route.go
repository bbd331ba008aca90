package rest

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Variables of a [Route], which have no names.
const (
	AnySegment  = "{}"
	AnySegments = "{+}"
	AnyInteger  = "{#}"
)

// A Route is a set of paths that an API can route to one operation. It matches generously, because
// servers ignore letter case, a trailing slash, or a format suffix such as .json.
type Route struct {
	template string
	segments []string
	pattern  func() *regexp.Regexp
}

var routeVariable = regexp.MustCompile(`\{[^{}/]*\}`)

// NewRoute parses a path template, in which {+name} can span segments.
func NewRoute(template string) *Route {
	template, _, _ = strings.Cut(strings.ToValidUTF8(template, ""), "?")
	template = routeVariable.ReplaceAllStringFunc(template, func(variable string) string {
		switch {
		case variable == AnyInteger:
			return AnyInteger
		case strings.HasPrefix(variable, "{+"):
			return AnySegments
		}
		return AnySegment
	})
	decoded := strings.Trim(strings.ToValidUTF8(unescape(template), ""), "/")
	return &Route{template, strings.Split(decoded, "/"), sync.OnceValue(func() *regexp.Regexp {
		variables := strings.NewReplacer(regexp.QuoteMeta(AnySegments), ".+", regexp.QuoteMeta(AnySegment), "[^/]+", regexp.QuoteMeta(AnyInteger), `\s*[-+]?\d[\d_]*`)
		return regexp.MustCompile(`(?is)^/*` + variables.Replace(regexp.QuoteMeta(decoded)) + `(\.[^/.]+)?/*$`)
	})}
}

func (r *Route) String() string { return r.template }

// pathNoise is what some servers remove before they route: path parameters, and padding at the end of a segment.
var pathNoise = regexp.MustCompile(`;[^/]*|[ .]+(/|$)`)

// knownFormat matches the suffixes that select a format at servers that decode before they route.
var knownFormat = regexp.MustCompile(`(?i)^(\.(json|xml|html|api|csv|ya?ml|pdf|txt|xlsx?|rss|atom))?$`)

// matches reports whether a server that decodes a path before it routes could choose r.
func (r *Route) matches(path string) bool {
	anyFormat := !strings.Contains(path, "%2F") // otherwise a suffix is more likely a file's extension
	for range 2 {                               // a proxy can decode too
		path = strings.ReplaceAll(unescape(path), `\`, "/")
		for _, form := range []string{path, pathNoise.ReplaceAllString(path, "$1")} {
			if match := r.pattern().FindStringSubmatch(form); match != nil && (anyFormat || knownFormat.MatchString(match[1])) {
				return true
			}
		}
	}
	return false
}

// Overlaps reports whether r and other can have a path in common.
func (r *Route) Overlaps(other *Route) bool {
	a, b := r.segments, other.segments
	spans := func(segment string) bool { return strings.Contains(segment, AnySegments) }
	differ := func(x, y string) bool { return !strings.Contains(x+y, "{") && !strings.EqualFold(x, y) }
	for ; len(a) > 0 && len(b) > 0 && !spans(a[0]) && !spans(b[0]); a, b = a[1:], b[1:] {
		if differ(a[0], b[0]) {
			return false
		}
	}
	if len(a) < len(b) && !slices.ContainsFunc(a, spans) || len(b) < len(a) && !slices.ContainsFunc(b, spans) {
		return false
	}
	for i := 1; i <= min(len(a), len(b)) && !spans(a[len(a)-i]) && !spans(b[len(b)-i]); i++ {
		if differ(a[len(a)-i], b[len(b)-i]) {
			return false
		}
	}
	return true
}

// CanSelect reports whether values for the variables of r can select other. They cannot select a route that
// matches all values, as /users/{id}/keys does for /users/me/{list}: the server prefers r, or never uses it.
func (r *Route) CanSelect(other *Route) bool {
	return r.Overlaps(other) && !other.covers(r)
}

// covers reports whether r matches other with all values of its variables.
func (r *Route) covers(other *Route) bool {
	sample := routeVariable.ReplaceAllString(strings.ReplaceAll(other.template, AnyInteger, "9876543210"), "\x00")
	return r.pattern().MatchString(unescape(sample))
}

// Reach returns the paths that the arguments of t can form at a server that decodes before it routes.
func (t *Tool) Reach() *Route { return t.route((*input).allowsSlash) }

// route returns the path of t, in which the variables that satisfy spans can have several segments.
func (t *Tool) route(spans func(*input) bool) *Route {
	values := map[string]string{}
	for _, in := range t.inputs {
		switch {
		case in.In != InPath:
		case in.Value != nil:
			values[in.Name] = escape(text(in.Value))
		case in.resource != nil:
			values[in.Name] = in.resource.template
		case in.shape != nil && slices.Equal(in.shape.types, []string{"integer"}):
			values[in.Name] = AnyInteger
		case spans(in):
			values[in.Name] = AnySegments
		default:
			values[in.Name] = AnySegment
		}
	}
	return NewRoute(t.target.expand(values))
}

// SharesRoutes reports whether a request with one method can run an operation that has another.
func SharesRoutes(sent, declared string) bool {
	return sent == declared || sent == "HEAD" && declared == "GET"
}

// Separate keeps the arguments of each tool from selecting another of the tools, even if its
// OtherRoutes lack that tool, and from removing an object in which another tool sets a constant. It must be
// called before any request.
func Separate(tools []*Tool) {
	routes := make([]*Route, len(tools))
	for i, t := range tools {
		routes[i] = t.route(func(in *input) bool { return in.Slashes })
	}
	known := parentsOf(tools...)
	for _, t := range tools {
		t.parents = known
		stored := t.others
		t.others = sync.OnceValue(func() []*Route {
			found, reach := stored(), t.Reach()
			for i, other := range tools {
				if other != t && SharesRoutes(t.operation.Method(), other.operation.Method()) && reach.CanSelect(routes[i]) {
					found = append(found, routes[i])
				}
			}
			return found
		})
	}
}

// StillReachable returns the names of the removed operations that the arguments of a remaining operation can
// select. [Separate] protects an operation only while it is a tool. Invalid operations never run, and are ignored.
func StillReachable(remaining, removed []Operation) (names []string) {
	if len(removed) == 0 {
		return nil
	}
	var tools []*Tool
	var reach []*Route
	for _, o := range remaining {
		if t, err := Compile(o); err == nil {
			tools, reach = append(tools, t), append(reach, t.Reach())
		}
	}
	Separate(tools) // a renamed operation stays protected
	for _, o := range removed {
		gone, err := Compile(o)
		if err != nil {
			continue
		}
		route := gone.route(func(in *input) bool { return in.Slashes })
		for i, t := range tools {
			if SharesRoutes(t.operation.Method(), o.Method()) && reach[i].CanSelect(route) &&
				!slices.ContainsFunc(t.others(), func(excluded *Route) bool { return excluded.covers(route) }) {
				names = append(names, o.Name)
				break
			}
		}
	}
	return names
}

func (t *Tool) storedRoutes() (routes []*Route) {
	for _, template := range t.operation.OtherRoutes {
		routes = append(routes, NewRoute(template))
	}
	return routes
}

// checkRoute rejects an encoded path that could select another operation.
func (t *Tool) checkRoute(path string) error {
	if slices.ContainsFunc(t.others(), func(r *Route) bool { return r.matches(path) }) {
		return fmt.Errorf("invalid arguments: the API could route the path %.200q to another operation; use that operation's tool, or another identifier", unescape(path))
	}
	return nil
}

var percentEscape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)

// unescape decodes the valid escapes in s. Lenient servers leave the others.
func unescape(s string) string {
	if !strings.Contains(s, "%") {
		return s
	}
	return percentEscape.ReplaceAllStringFunc(s, func(escaped string) string {
		decoded, _ := url.PathUnescape(escaped) // it is valid
		return decoded
	})
}
