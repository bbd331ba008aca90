package rest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// A SlashMode selects how a slash in a path value is sent.
type SlashMode string

// The modes. An argument without a decision has the mode "", and rejects a slash like NoSlashes.
const (
	NoSlashes      SlashMode = "none"
	EncodedSlashes SlashMode = "encoded"
	LiteralSlashes SlashMode = "literal"
)

// SlashMode returns the decision for a path argument.
func (a *Argument) SlashMode() SlashMode {
	switch {
	case a.Slashes:
		return LiteralSlashes
	case a.EncodedSlashes == nil:
		return ""
	case *a.EncodedSlashes:
		return EncodedSlashes
	}
	return NoSlashes
}

// SetSlashMode records a decision.
func (a *Argument) SetSlashMode(mode SlashMode) {
	a.Slashes, a.EncodedSlashes = mode == LiteralSlashes, nil
	if mode == EncodedSlashes || mode == NoSlashes {
		a.EncodedSlashes = new(mode == EncodedSlashes)
	}
}

// DecideSlashes applies modes by the name of a path variable or its argument, and returns the names that
// it used. The name * stands for the arguments that lack a decision.
func (o *Operation) DecideSlashes(modes map[string]SlashMode) (used []string) {
	undecided := o.UndecidedSlashes()
	for name, a := range o.Arguments {
		keys := []string{name, cmp.Or(a.Name, name)}
		if slices.Contains(undecided, name) {
			keys = append(keys, "*")
		}
		if at := slices.IndexFunc(keys, func(key string) bool { return modes[key] != "" }); at >= 0 && a.In == InPath {
			a.SetSlashMode(modes[keys[at]])
			o.Arguments[name], used = a, append(used, keys[at])
		}
	}
	return used
}

// UndecidedSlashes returns the arguments that reject a slash only because nothing is known about the API's
// other routes, and no one has decided.
func (o *Operation) UndecidedSlashes() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(o.Arguments)) {
		a := o.Arguments[name]
		if o.OtherRoutes != nil || a.In != InPath || a.Value != nil || a.SlashMode() != "" {
			continue
		}
		schema := strictjson.Compact(a.Schema)
		if shapeOf(schema, 1).checkType([]byte(`""`)) == nil && !isFixedLength(resourceOf(schema)) {
			names = append(names, name)
		}
	}
	return names
}

var (
	resourceWildcards = strings.NewReplacer(`[^/]+`, AnySegment, `[^\/]+`, AnySegment, `[^/]*`, AnySegment, `.+`, AnySegments, `.*`, AnySegments, `\/`, "/")
	resourceTemplate  = regexp.MustCompile(`^([\w-]+|\{\+?\})(/([\w-]+|\{\+?\}))+$`)

	errSlash = errors.New("must not contain a slash or a backslash, because the API could route the request to another operation; an administrator can allow it with upstreams set --slashes")
)

// ResourceTemplate returns the template for a pattern that describes a gRPC resource name, such as
// publishers/[^/]+. It returns "" for other patterns.
func ResourceTemplate(pattern string) string {
	return resourceTemplate.FindString(resourceWildcards.Replace(strings.Trim(pattern, "^$")))
}

// Resources returns the resource template of each variable of the request, or "" if it has none. In gRPC
// gateways, only these distinguish paths such as /v1/{name}.
func (o *Operation) Resources() (templates []string) {
	variables := Variables(o.Request)
	templates = make([]string, len(variables))
	for name, a := range o.Arguments {
		at, resource := slices.Index(variables, cmp.Or(a.Name, name)), resourceOf(strictjson.Compact(a.Schema))
		if a.In == InPath && at >= 0 && resource != nil {
			templates[at] = resource.template
		}
	}
	return templates
}

// resourceOf returns the resource names that a compact schema requires, or nil.
func resourceOf(schema []byte) *Route {
	for m := range strictjson.Members(schema) {
		if text(m.Name) == "pattern" && ResourceTemplate(text(m.Value)) != "" {
			return NewRoute(ResourceTemplate(text(m.Value)))
		}
	}
	return nil
}

// isFixedLength reports whether all resource names have the same segments, so that their slashes are safe.
func isFixedLength(resource *Route) bool {
	return resource != nil && !strings.Contains(resource.template, AnySegments)
}

func (in *input) allowsSlash() bool {
	if mode := in.SlashMode(); mode != "" {
		return mode != NoSlashes
	}
	return in.Value != nil || isFixedLength(in.resource)
}

// checkSlashes checks a decoded path value.
func (in *input) checkSlashes(value string) error {
	if !in.allowsSlash() && strings.ContainsAny(value+unescape(value), `/\`) {
		return errSlash
	}
	if in.resource == nil {
		return nil
	}
	for _, spelling := range []string{value, strings.ReplaceAll(unescape(value), `\`, "/")} {
		if !in.resource.pattern().MatchString(spelling) {
			return fmt.Errorf("must have the form %s", strings.NewReplacer(AnySegment, "ID", AnySegments, "PATH").Replace(in.resource.template))
		}
	}
	return nil
}
