package rest

import "slices"

// Reduced returns a copy of o without its other routes and response headers.
func (o *Operation) Reduced() Operation {
	reduced := *o
	reduced.OtherRoutes, reduced.ResponseHeaders = nil, nil
	return reduced
}

// CanReduce reports whether some operations are extended, and their reduced forms are not extended and
// reject the same calls. Each other route must therefore be a tool, which [Separate] protects. No path
// value can have slashes, because that permission depends on the routes.
func CanReduce(operations []Operation) bool {
	if !slices.ContainsFunc(operations, func(o Operation) bool { return o.IsExtended() }) {
		return false
	}
	hasSlashes := func(in *input) bool { return in.Slashes || in.resource != nil }
	var tools []*Tool
	for _, o := range operations {
		t, err := Compile(o.Reduced())
		if err != nil || t.operation.IsExtended() || slices.ContainsFunc(t.inputs, hasSlashes) {
			return false
		}
		tools = append(tools, t)
	}
	Separate(tools)
	for i, o := range operations {
		for _, template := range o.OtherRoutes {
			if !slices.ContainsFunc(tools[i].others(), func(r *Route) bool { return r.template == template }) {
				return false
			}
		}
	}
	return true
}
