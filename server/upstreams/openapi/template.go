package openapi

import (
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// A template is a key of a description's paths. Many descriptions add a query or a fragment, to
// declare several operations with the same method and path.
type template struct {
	path      string
	literals  []string          // the fixed fields of the query
	fixed     rest.Reserved     // their keys
	variables map[string]string // the query's keys, by the name of their variable
}

func newTemplate(key string, parameters []node) *template {
	key, _, _ = strings.Cut(strings.TrimSpace(key), "#")
	key, _, _ = strings.Cut(key, "{?") // RFC 6570 repeats the query parameters
	path, query, _ := strings.Cut(key, "?")
	t := &template{path: "/" + strings.TrimPrefix(path, "/"), variables: map[string]string{}}
	declares := func(in, name string) bool {
		return slices.ContainsFunc(parameters, func(p node) bool { return p.get("in").text() == in && p.get("name").text() == name })
	}
	for _, name := range rest.Variables(path) {
		if !declares(rest.InPath, name) {
			t.path = strings.ReplaceAll(t.path, "{"+name+"}", "{"+strings.Trim(name, "+*")+"}")
		}
	}
	for field := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(field, "=")
		name, _ = url.QueryUnescape(name)
		variable := strings.Trim(value, "{}")
		isVariable := value == "{"+variable+"}"
		switch {
		case field == "", (isVariable || value == "") && declares(rest.InQuery, name):
		case isVariable && declares(rest.InPath, variable) && !slices.Contains(rest.Variables(path), variable):
			t.variables[variable] = name
		default:
			t.literals, t.fixed.Query = append(t.literals, field), append(t.fixed.Query, name)
		}
	}
	return t
}

func (t *template) String() string {
	return strings.TrimSuffix(t.path+"?"+strings.Join(t.literals, "&"), "?")
}
