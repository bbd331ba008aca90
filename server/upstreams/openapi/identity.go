package openapi

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// SameRequest reports whether two operations differ at most in the names of their variables.
func SameRequest(a, b rest.Operation) bool {
	return identity(a.Request, nil) == identity(b.Request, nil) && sameResources(a.Resources(), b.Resources())
}

// Identity returns the request of o in the form of [Selection.Excluded].
func Identity(o rest.Operation) string { return identity(o.Request, o.Resources()) }

// identity returns a request with a resource template, or else no name, for each variable.
func identity(request string, resources []string) string {
	for i, name := range rest.Variables(request) {
		template := rest.AnySegment
		if i < len(resources) && resources[i] != "" {
			template = resources[i]
		}
		request = strings.ReplaceAll(request, "{"+name+"}", template)
	}
	return request
}

// sameResources compares the results of [rest.Operation.Resources] that are known.
func sameResources(a, b []string) bool {
	return slices.EqualFunc(a, b, func(x, y string) bool { return x == y || x == "" || y == "" })
}

// resources is like [rest.Operation.Resources].
func (d *Document) resources(e *endpoint) (templates []string) {
	parameters, _ := e.parameters() // the conversion reports errors
	for _, name := range rest.Variables(e.target()) {
		p := pathParameter(parameters, name)
		templates = append(templates, rest.ResourceTemplate(d.unwrap(p.get("schema"), p).first("pattern").text()))
	}
	return templates
}

// target returns the request that the endpoint's operation has.
func (e *endpoint) target() string {
	var parameters []node
	if strings.ContainsAny(e.path, "?+*") { // only then do they matter
		parameters, _ = e.parameters() // the conversion reports errors
	}
	return e.method + " " + newTemplate(e.path, parameters).String()
}

// retainNames gives each endpoint the name of the previous operation with its request. Grants and guardrails
// follow the name, and generators renumber names such as list_1. A name passes to another request only if
// its own request is gone.
func (d *Document) retainNames(previous []rest.Operation) {
	byIdentity, byName := map[string][]*endpoint{}, map[string]rest.Operation{}
	for _, e := range d.endpoints {
		e.name, e.previous, e.displaced = e.generated, rest.Operation{}, false
		if previous != nil {
			key := identity(e.target(), nil)
			byIdentity[key] = append(byIdentity[key], e)
		}
	}
	retained := map[string]bool{}
	for _, rule := range []struct{ sameName, sameVariables bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		for _, o := range previous {
			byName[o.Name] = o
			var candidates []*endpoint
			for _, e := range byIdentity[identity(o.Request, nil)] {
				if e.previous.Name == "" && (!rule.sameName || e.generated == o.Name) && (!rule.sameVariables || e.target() == o.Request) &&
					sameResources(o.Resources(), d.resources(e)) {
					candidates = append(candidates, e)
				}
			}
			if len(candidates) == 1 && !retained[o.Name] {
				candidates[0].name, candidates[0].previous, retained[o.Name] = o.Name, o, true
			}
		}
	}
	for _, e := range d.endpoints {
		switch {
		case e.previous.Name != "":
		case retained[e.name]:
			for e.displaced = true; retained[e.name]; {
				e.name = withHash(e.name, e.request())
			}
		default:
			e.previous = byName[e.name]
		}
	}
}
