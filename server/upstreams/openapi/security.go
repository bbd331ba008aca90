package openapi

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// Kinds of a Scheme. Other kinds are names from the description, such as implicit or digest.
const (
	HeaderKey         = "header"
	QueryKey          = "query"
	Basic             = "basic"
	Bearer            = "bearer"
	AuthorizationCode = "authorizationCode"
	ClientCredentials = "clientCredentials"
)

// A Scheme is a kind of authentication that the selected operations accept.
type Scheme struct {
	Kind         string
	Name         string // of the header or query parameter
	AuthorizeURL string
	TokenURL     string
	Scopes       []string // of the selected operations
}

func (d *Document) securitySchemes() node {
	return cmp.Or(d.root.get("components").resolved().get("securitySchemes"), d.root.get("securityDefinitions")).resolved()
}

// withKeys adds the parameters that the description declares as API keys to reserved.
func (d *Document) withKeys(reserved rest.Reserved) rest.Reserved {
	for _, declared := range d.securitySchemes().members() {
		switch scheme := declared.resolved(); scheme.get("in").text() {
		case rest.InHeader:
			reserved.Headers = append(slices.Clip(reserved.Headers), scheme.get("name").text())
		case rest.InQuery:
			reserved.Query = append(slices.Clip(reserved.Query), scheme.get("name").text())
		}
	}
	return reserved
}

// schemes returns the schemes that the endpoints name, or all schemes if they name none.
func (d *Document) schemes(endpoints []*endpoint, baseURL string) (found []Scheme) {
	scopes := map[string][]string{}
	for _, e := range endpoints {
		seen := map[string]bool{} // requirements are alternatives, so the first suffices
		for requirement := range cmp.Or(e.get("security"), d.root.get("security")).elements() {
			for name, list := range requirement.members() {
				if !seen[name] {
					seen[name] = true
					scopes[name] = sortedSet(append(scopes[name], list.texts()...))
				}
			}
		}
	}
	base, err := url.Parse(strings.TrimSuffix(baseURL, "/") + "/")
	if err != nil {
		base = new(url.URL)
	}
	for name, declared := range d.securitySchemes().members() {
		if needed, named := scopes[name]; named || len(scopes) == 0 {
			found = append(found, schemesOf(declared.resolved(), base, needed)...)
		}
	}
	return found
}

// schemesOf converts a security scheme. Each OAuth flow becomes a Scheme.
func schemesOf(declared node, base *url.URL, scopes []string) (found []Scheme) {
	addFlow := func(kind string, flow node) {
		found = append(found, Scheme{
			Kind: label(kind), Scopes: scopes,
			AuthorizeURL: absolute(base, flow.get("authorizationUrl").text()),
			TokenURL:     absolute(base, flow.get("tokenUrl").text()),
		})
	}
	switch kind := declared.get("type").text(); {
	case kind == "apiKey":
		return []Scheme{{Kind: label(declared.get("in").text()), Name: label(declared.get("name").text())}}
	case kind == "http":
		return []Scheme{{Kind: strings.ToLower(label(declared.get("scheme").text()))}}
	case kind != "oauth2" && kind != "":
		return []Scheme{{Kind: label(kind), Scopes: scopes}}
	case declared.has("flow"):
		addFlow(swaggerFlow(declared), declared)
	}
	for kind, flow := range declared.get("flows").members() {
		addFlow(kind, flow)
	}
	return found
}

func sortedSet(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}
