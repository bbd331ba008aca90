package openapi

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
)

// maxEndpoints limits the operations of a description, which references can multiply.
const maxEndpoints = 100_000

var methods = []string{"get", "put", "post", "delete", "options", "head", "patch", "trace", "query"}

// An endpoint is an operation of a description before its conversion.
type endpoint struct {
	node
	item         node // the path item
	method, path string
	generated    string // the name that follows from the description alone
	widest       *rest.Route
	err          error // why the path item cannot be read

	// retainNames sets these for each conversion.
	name      string
	previous  rest.Operation // that had the name
	displaced bool           // another endpoint has retained the generated name
}

func (e *endpoint) id() string      { return e.get("operationId").text() }
func (e *endpoint) request() string { return strings.TrimSpace(e.method + " " + e.path) }

func (e *endpoint) tags() []string {
	tags := e.get("tags").texts()
	for i, tag := range tags {
		tags[i] = label(tag)
	}
	return tags
}

func (d *Document) findEndpoints() error {
	paths, err := d.root.get("paths").resolve()
	if err != nil {
		return fault.New(fault.Invalid, "cannot read the description's paths: %v", err)
	}
	seen := map[string]bool{}
	for path, item := range paths.members() {
		if strings.HasPrefix(path, "x-") {
			continue
		}
		for _, e := range endpointsOf(path, item) {
			if !seen[e.request()] {
				seen[e.request()], e.widest = true, widestRoute(e.path)
				d.endpoints = append(d.endpoints, e)
			}
		}
		if len(d.endpoints) > maxEndpoints {
			return tooLarge("it has more than %d operations", maxEndpoints)
		}
		if err := d.loader.err(); err != nil {
			return err
		}
	}
	if len(d.endpoints) == 0 {
		return fault.New(fault.Invalid, "the description has no operations").WithHint("only the entries of paths become tools, not webhooks or components")
	}
	d.nameEndpoints()
	return nil
}

func endpointsOf(path string, declared node) (found []*endpoint) {
	item, err := declared.resolve()
	if err != nil {
		return []*endpoint{{path: path, err: err}}
	}
	add := func(method string, operation node) {
		e := &endpoint{item: item, method: strings.ToUpper(method), path: path}
		e.node, e.err = operation.resolve()
		found = append(found, e)
	}
	for _, source := range slices.Compact([]node{declared, item}) {
		for key, operation := range source.members() {
			if slices.Contains(methods, strings.ToLower(key)) {
				add(key, operation)
			}
		}
	}
	for method, operation := range item.get("additionalOperations").members() {
		add(method, operation)
	}
	return found
}

// nameEndpoints names all endpoints at once, so that no name depends on the selection.
func (d *Document) nameEndpoints() {
	uses := map[string]int{}
	for _, e := range d.endpoints {
		e.generated = cmp.Or(sanitize(e.id(), notInToolName), sanitize(strings.ToLower(e.method)+" "+e.path, notInToolName))
		uses[e.generated]++
	}
	for _, e := range d.endpoints {
		if uses[e.generated] > 1 || len(e.generated) > rest.MaxName {
			e.generated = withHash(e.generated, e.request())
		}
	}
}

// withHash returns a name of valid length that ends in a hash of identity.
func withHash(name, identity string) string {
	sum := sha256.Sum256([]byte(identity))
	suffix := fmt.Sprintf("_%x", sum[:4])
	return name[:min(len(name), rest.MaxName-len(suffix))] + suffix
}
