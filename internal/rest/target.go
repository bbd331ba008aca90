package rest

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A target is the parsed path template and literal query of an operation.
type target struct {
	literals  []string // percent-encoded; before, between and after the variables
	variables []string
	query     string
	keys      Reserved // of query
}

var (
	variablePattern = regexp.MustCompile(`\{[^{}/]+\}`)
	needsEscape     = regexp.MustCompile(`[^A-Za-z0-9._~!$&'()*+,;=:@/?%-]`)

	errDotSegment = errors.New(`the path must not have a "." or ".." segment`)
)

// Variables returns the names of the variables in a path template, in order.
func Variables(path string) (names []string) {
	for _, match := range variablePattern.FindAllString(path, -1) {
		names = append(names, strings.Trim(match, "{}"))
	}
	return names
}

func parseTarget(text string) (target, error) {
	path, query, _ := strings.Cut(text, "?")
	t := target{variables: Variables(path), query: needsEscape.ReplaceAllStringFunc(query, escape)}
	if hasControl(text) || strings.ContainsAny(text, `#\`) || strings.HasPrefix(path, "//") {
		return t, errors.New("the path must not have a host, a fragment, a backslash or a control character")
	}
	for _, literal := range variablePattern.Split(path, -1) {
		if _, err := url.PathUnescape(literal); err != nil || strings.ContainsAny(literal, "{}") {
			return t, errors.New("the path has an unmatched brace or an invalid percent-encoding")
		}
		t.literals = append(t.literals, needsEscape.ReplaceAllStringFunc(literal, escape))
	}
	if hasDotSegment(strings.Join(t.literals, "x")) {
		return t, errDotSegment
	}
	values, err := url.ParseQuery(query)
	if err != nil || strings.ContainsAny(query, "{}") {
		return t, errors.New("the request's query must be literal; declare variables as arguments in the query")
	}
	t.keys.Query = slices.Sorted(maps.Keys(values))
	for _, key := range t.keys.Query {
		if methodOverrides.Has(InQuery, key) {
			return t, fmt.Errorf("the parameter %q would override the method", key)
		}
	}
	return t, nil
}

// separators returns the literals that separate a variable from other variables in its segment.
func (t *target) separators(variable string) (found []string) {
	for i := 1; i < len(t.variables); i++ {
		adjacent := t.variables[i-1] == variable || t.variables[i] == variable
		if literal := t.literals[i]; adjacent && literal != "" && !strings.Contains(literal, "/") {
			found = append(found, literal)
		}
	}
	return found
}

// expand returns the path with the encoded values of its variables.
func (t *target) expand(values map[string]string) string {
	var path strings.Builder
	path.WriteString(t.literals[0])
	for i, variable := range t.variables {
		path.WriteString(values[variable])
		path.WriteString(t.literals[i+1])
	}
	return path.String()
}

// hasDotSegment reports whether any server could find a dot segment in an encoded path. Some servers
// decode before they split, split at backslashes, or ignore path parameters and padding.
func hasDotSegment(path string) bool {
	decoded := unescape(unescape(path)) // a proxy can decode too
	for segment := range strings.FieldsFuncSeq(decoded, func(r rune) bool { return r == '/' || r == '\\' }) {
		segment, _, _ = strings.Cut(segment, ";")
		if segment = strings.TrimSpace(segment); segment == "." || segment == ".." {
			return true
		}
	}
	return false
}

// escape percent-encodes everything but the unreserved characters of RFC 3986.
func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
