package openapi

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// maxSlashRoutes limits the routes that slashes can add to the OtherRoutes of an operation, because every
// operation stores its own.
const maxSlashRoutes = 64

var (
	pathName   = regexp.MustCompile(`(?i)path$`)
	urlEncoded = regexp.MustCompile(`(?i)url[- ]?encoded`)
)

// declaredSlashes returns how the description wants a slash to be sent in the path parameter p, or "" if
// it does not suggest that the value has any. template holds the paths that the API accepts for it.
func (d *Document) declaredSlashes(e *endpoint, name string, p node) (mode rest.SlashMode, template string) {
	schema := d.unwrap(p.get("schema"), p)
	pattern := schema.first("pattern").text()
	reserved := strings.Contains(e.path, "{+"+name+"}") || strings.Contains(e.path, "{"+name+"+}") || strings.Contains(e.path, "{"+name+"*}")
	switch resource := rest.ResourceTemplate(pattern); {
	case resource != "":
		return rest.LiteralSlashes, resource
	case slices.Equal(schema.types(), []string{"integer"}):
		return "", rest.AnyInteger
	case reserved, p.get("x-multi-segment").isTrue(), p.get("allowReserved").isTrue():
		return rest.LiteralSlashes, rest.AnySegments
	case pathName.MatchString(name):
		return rest.EncodedSlashes, rest.AnySegments
	case urlEncoded.MatchString(p.get("description").text()):
		return rest.EncodedSlashes, rest.AnySegment
	}
	return "", rest.AnySegment
}

// routeOf returns the paths that the API routes to e.
func (run *run) routeOf(e *endpoint) *rest.Route {
	if run.routes[e] != nil {
		return run.routes[e]
	}
	parameters, _ := e.parameters() // without them, only the path declares slashes
	path := newTemplate(e.path, parameters).path
	for _, name := range rest.Variables(path) {
		mode, template := run.document.declaredSlashes(e, name, pathParameter(parameters, name))
		mode = cmp.Or(run.Slashes[name], mode)
		if template == rest.AnySegment && (mode == rest.LiteralSlashes || mode == rest.EncodedSlashes && strings.HasSuffix(path, "{"+name+"}")) {
			template = rest.AnySegments
		}
		path = strings.ReplaceAll(path, "{"+name+"}", template)
	}
	run.routes[e] = rest.NewRoute(path)
	return run.routes[e]
}

func pathParameter(parameters []node, name string) node {
	for _, p := range parameters {
		if p.get("in").text() == rest.InPath && p.get("name").text() == name {
			return p
		}
	}
	return node{}
}

// addRoutes decides which path values can have slashes, and records the routes that they must not form.
func (c *conversion) addRoutes(o *rest.Operation, parameters []node) error {
	var variables []string
	for name, a := range o.Arguments {
		if a.In == rest.InPath && a.Value == nil {
			variables = append(variables, name)
		}
	}
	plain, err := c.otherRoutes(*o)
	if err != nil {
		return err
	}
	slices.Sort(variables)
	for _, name := range variables {
		a, old := o.Arguments[name], c.endpoint.previous.Arguments[name]
		if old.SlashMode() == c.declaredFor(a, name, parameters) { // no decision, so it needs its checks again
			continue
		}
		if a.SetSlashMode(old.SlashMode()); c.endpoint.previous.Method() == o.Method() {
			o.Arguments[name] = a
		}
	}
	for _, name := range o.DecideSlashes(c.Slashes) {
		c.usedSlashes[name] = true
	}
	if variables == nil {
		return nil
	}
	if o.OtherRoutes, _ = c.otherRoutes(*o); len(o.OtherRoutes) > len(plain)+maxSlashRoutes { // o has compiled
		o.OtherRoutes = plain
		c.warn("its path can contain slashes, and too many other routes are near it to check them; this is safe only if the API routes before it decodes")
	}
	for _, name := range variables {
		c.allowDeclaredSlashes(o, name, parameters, len(plain)+maxSlashRoutes)
	}
	return nil
}

func (c *conversion) declaredFor(a rest.Argument, name string, parameters []node) rest.SlashMode {
	mode, _ := c.document.declaredSlashes(c.endpoint, cmp.Or(a.Name, name), pathParameter(parameters, cmp.Or(a.Name, name)))
	return mode
}

// allowDeclaredSlashes follows the description for an argument without a decision, if o can store all
// routes that the slashes could reach.
func (c *conversion) allowDeclaredSlashes(o *rest.Operation, name string, parameters []node, limit int) {
	before := o.Arguments[name]
	variable, mode := cmp.Or(before.Name, name), c.declaredFor(before, name, parameters)
	if mode == "" || before.SlashMode() != "" {
		return
	}
	after := before
	after.SetSlashMode(mode)
	o.Arguments[name] = after
	if routes, _ := c.otherRoutes(*o); len(routes) <= limit { // o has compiled
		o.OtherRoutes = routes
		return
	}
	o.Arguments[name] = before
	c.warn("%q rejects a slash, because too many other routes are near it; if the API routes before it decodes, as GitLab does, add --slashes %s=%s", label(variable), label(variable), mode)
}

// otherRoutes returns the routes of the description that the arguments of o can select.
func (c *conversion) otherRoutes(o rest.Operation) ([]string, error) {
	tool, err := rest.Compile(o)
	if err != nil {
		return nil, err
	}
	reach, found := tool.Reach(), []string{}
	if !strings.Contains(reach.String(), "{") {
		return found, nil
	}
	for _, e := range c.document.endpoints {
		sameMethod := e.method == "" || rest.SharesRoutes(o.Method(), e.method) // an unreadable path can have any method
		if e != c.endpoint && sameMethod && isLegible(e.path) && reach.Overlaps(e.widest) && !e.isOlderSpelling(c.endpoint) && reach.CanSelect(c.routeOf(e)) {
			found = append(found, c.routeOf(e).String())
		}
	}
	return sortedSet(found), nil
}

var variableSegment = regexp.MustCompile(`\{[^/]*\}`)

// isOlderSpelling reports whether e is a deprecated way to split a variable of current, as {base}...{head} is
// for {basehead}. The API has only one route for both.
func (e *endpoint) isOlderSpelling(current *endpoint) bool {
	return e.get("deprecated").isTrue() && len(rest.Variables(e.path)) > len(rest.Variables(current.path)) &&
		variableSegment.ReplaceAllString(e.path, "") == variableSegment.ReplaceAllString(current.path, "")
}

// widestRoute returns the paths of a template if every variable can have slashes. It needs no parameters,
// which can be in other files.
func widestRoute(path string) *rest.Route {
	return rest.NewRoute(strings.ReplaceAll(newTemplate(path, nil).path, "{", "{+"))
}
