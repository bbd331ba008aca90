package rest

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

const amendedNotice = "[The gateway followed a redirect, and added the fixed query parameters that its target lacked. " +
	"If the API signs that URL, an administrator must add this operation to an upstream without fixed query parameters.]"

// Redirect returns the URL to request if the API redirects r from one URL to another at the origin of base, and
// reports whether it added parameters. It returns nil if the redirect must not be followed. The caller removes the
// credential from the target first.
//
// Servers build a target from decoded arguments and from stored data, so a target is no more trusted than an
// argument. That includes a target that looks signed.
func (r *Request) Redirect(base, from, to *url.URL) (next *url.URL, amended bool) {
	path, below := strings.CutPrefix(to.EscapedPath(), strings.TrimSuffix(base.EscapedPath(), "/"))
	if !below || path != "" && path[0] != '/' || hasDotSegment(path) || cutsPath(from, to) ||
		r.tool.checkRoute(path) != nil || r.tool.changesPathConstant(path) ||
		r.couldLoseFixed(to.RawQuery) {
		return nil, false
	}
	fixed := r.fixedQuery(base)
	missing := maps.Clone(fixed)
	for pair := range strings.SplitSeq(to.RawQuery, "&") {
		key, value := decodePair(pair)
		if slices.Contains(fixed[key], value) {
			missing[key] = slices.DeleteFunc(slices.Clone(missing[key]), func(v string) bool { return v == value })
			continue
		}
		for _, reading := range append(strings.Split(pair, ";"), pair) { // some servers also split at semicolons
			if !r.allowsPair(reading, fixed) {
				return nil, false
			}
		}
	}
	next, added := new(*to), missing.Encode()
	if added != "" {
		next.RawQuery = strings.TrimSuffix(added+"&"+to.RawQuery, "&")
	}
	return next, added != ""
}

// fixedQuery returns the parameters of r that no argument controls: the base URL's query, the
// operation's literal query, and the constants.
func (r *Request) fixedQuery(base *url.URL) url.Values {
	query, _ := url.ParseQuery(r.Query) // it is validly encoded
	maps.DeleteFunc(query, func(key string, _ []string) bool {
		return !r.tool.isFixed(key) && !slices.Contains(r.constantKeys, key) && !r.tool.target.keys.Has(InQuery, key)
	})
	maps.Copy(query, base.Query())
	return query
}

// allowsPair reports whether an encoded parameter overrides neither the method, the credential nor a constant.
func (r *Request) allowsPair(pair string, fixed url.Values) bool {
	key, value := decodePair(pair)
	if textAfterBracket.MatchString(key) {
		return false
	}
	for name, values := range fixed {
		if overlaps(name, key) {
			return foldKey(name) == foldKey(key) && slices.Contains(values, value)
		}
	}
	quoted := strictjson.AppendQuote(nil, value)
	_, err := r.tool.checkKey(key, quoted)
	return err == nil && !r.tool.contradictsConstant(key, quoted, false) && !r.reserved.Has(InQuery, key) && !methodOverrides.Has(InQuery, key)
}

// decodePair decodes a parameter as a lenient server does. url.ParseQuery would omit an invalid parameter.
func decodePair(pair string) (key, value string) {
	key, value, _ = strings.Cut(strings.ReplaceAll(pair, "+", " "), "=")
	return unescape(key), unescape(value)
}

// changesPathConstant reports whether a path follows the template of t up to a constant, and has another value there.
func (t *Tool) changesPathConstant(path string) bool {
	constants := map[string]string{}
	for _, in := range t.inputs {
		if in.In == InPath && in.Value != nil {
			constants[in.Name] = escape(text(in.Value))
		}
	}
	prefix := t.target.literals[0]
	for i, variable := range t.target.variables {
		value, fixed := constants[variable]
		if !fixed {
			value = AnySegment
		}
		rest, _, endsSegment := strings.Cut(t.target.literals[i+1], "/")
		if !endsSegment && i+1 < len(t.target.variables) {
			rest += AnySegment
		}
		if fixed && startsWithRoute(path, prefix+AnySegment+rest) && !startsWithRoute(path, prefix+value+rest) {
			return true
		}
		prefix += value + t.target.literals[i+1]
	}
	return false
}

// startsWithRoute reports whether the first segments of a path match a template.
func startsWithRoute(path, template string) bool {
	segments := strings.FieldsFunc(path, func(r rune) bool { return r == '/' }) // servers merge slashes
	return NewRoute(template + "/" + AnySegments).matches("/" + strings.Join(append(segments, "x"), "/"))
}

// IsOpenRedirect reports whether the Location of a response to from is the path in a parameter, as in
// /go?next=/salaries. The caller could then reach every operation.
func IsOpenRedirect(from *url.URL, location string) bool {
	if to, err := from.Parse(location); err == nil && to.Path == from.Path {
		return false
	}
	target := pathOf(location)
	for pair := range strings.SplitSeq(from.RawQuery, "&") {
		if _, value := decodePair(pair); pathOf(value) == target {
			return true
		}
	}
	return false
}

var outsidePath = regexp.MustCompile(`(?s)^(\w+:)?//[^/?#]*|[?#].*|[\x00- ]`)

// pathOf returns the decoded path of a reference, without the white space that servers encode or remove. It
// accepts more than url.Parse, because servers repair a reference.
func pathOf(reference string) string {
	return outsidePath.ReplaceAllString(strings.TrimSpace(unescapeAll(reference)), "")
}

// cutsPath reports whether a redirect loses a question mark or a number sign of a path. A server that builds
// the target from the decoded path ends the path there, and the rest can be another operation's.
func cutsPath(from, to *url.URL) bool {
	marks := func(u *url.URL) int {
		path := unescapeAll(u.Path)
		return strings.Count(path, "?") + strings.Count(path, "#")
	}
	return marks(to) < marks(from) || percentEscape.MatchString(unescapeAll(from.Path))
}

// unescapeAll decodes s more often than the proxies and servers of a call's redirects can.
func unescapeAll(s string) string {
	for range 10 {
		s = unescape(s)
	}
	return s
}
