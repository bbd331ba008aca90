package openapi

import (
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// Identity returns the same string for requests that differ only in the names of their variables.
func Identity(request string) string {
	for _, name := range rest.Variables(request) {
		request = strings.ReplaceAll(request, "{"+name+"}", rest.AnySegment)
	}
	return request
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
			identity := Identity(e.target())
			byIdentity[identity] = append(byIdentity[identity], e)
		}
	}
	retained := map[string]bool{}
	for _, rule := range []struct{ sameName, sameVariables bool }{{true, true}, {false, true}, {true, false}, {false, false}} {
		for _, o := range previous {
			byName[o.Name] = o
			var candidates []*endpoint
			for _, e := range byIdentity[Identity(o.Request)] {
				if e.previous.Name == "" && (!rule.sameName || e.generated == o.Name) && (!rule.sameVariables || e.target() == o.Request) {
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
