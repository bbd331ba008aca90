package upstreams

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/openapi"
)

// RejectsExtendedOperations reports whether the client is the CLI or package adminapi of cluster version 4.
// That CLI converts a description only if it knows every field of the stored operations.
func RejectsExtendedOperations(c *operation.Call) bool {
	return c.Version == rest.ExtendedSince-1 && c.Agent == operation.OwnAgent
}

// reducibleOperations decodes converted operations that lose nothing in a conversion by that CLI: their only
// version 5 fields are empty lists of other routes, and no selection hides a route. It returns nil for all
// other operations. A client must see every restriction, because it can edit or copy what it has read.
func reducibleOperations(specs []json.RawMessage, s *adminapi.OpenAPISource) []rest.Operation {
	if s == nil || s.FixedFields || len(s.Slashes)+len(s.Excluded)+len(s.Retired) > 0 || hasSelection(s) {
		return nil
	}
	list, extended := decodeOperations(specs), false
	for _, o := range list {
		if len(o.OtherRoutes) == 0 {
			extended, o.OtherRoutes = extended || o.OtherRoutes != nil, nil
		}
		if o.IsExtended() {
			return nil
		}
	}
	if !extended {
		return nil
	}
	return list
}

func hasSelection(s *adminapi.OpenAPISource) bool {
	return len(s.Tags)+len(s.Methods)+len(s.Only)+len(s.Except) > 0
}

// decodeOperations returns nil if an operation is malformed.
func decodeOperations(specs []json.RawMessage) []rest.Operation {
	list := make([]rest.Operation, len(specs))
	for i, spec := range specs {
		if strictjson.DecodeBytes(spec, &list[i]) != nil {
			return nil
		}
	}
	return list
}

// reduceOperations omits the version 5 fields from the operations of a response, if that is safe.
func reduceOperations(spec *adminapi.UpstreamSpec) {
	for i, o := range reducibleOperations(spec.Operations, spec.OpenAPI) {
		o.OtherRoutes = nil
		spec.Operations[i], _ = strictjson.Marshal(o) // it was just decoded
	}
}

// RestoreOperations adds the fields that reduceOperations has omitted to r.
func RestoreOperations(view *fsm.View, r *adminapi.PutUpstreamRequest) error {
	next := decodeOperations(r.Operations) // the handler reports errors
	if len(next) == 0 || len(next) > rest.MaxOperations {
		return nil
	}
	old, err := operation.Optional(view.Upstream(0, r.Alias))
	if err != nil {
		return err
	}
	specs, err := storedOperations(view, &old)
	had := reducibleOperations(specs, adminapi.UpstreamOf(&old).OpenAPI)
	if err != nil || had == nil {
		return err
	}
	// A request for another revision is a replay, or fails.
	if converted := r.OpenAPI != nil && r.OperationsDigest == ""; converted && r.IfMatch == old.Revision {
		if err := checkConversion(r, had, next); err != nil {
			return err
		}
	}
	routes := make(map[string][]string, len(had))
	for _, o := range had {
		routes[o.Name] = o.OtherRoutes
	}
	for i, o := range next {
		if o.OtherRoutes == nil && routes[o.Name] != nil {
			o.OtherRoutes = routes[o.Name]
			r.Operations[i], _ = strictjson.Marshal(o) // it was just decoded
		}
	}
	return nil
}

// checkConversion rejects a conversion that only a newer CLI makes safely. Grants and guardrails follow the
// name of a tool, so each name must stay with its request. The older CLI records no routes, so no path value
// is allowed to reach more routes than before. The error names no tool, because the caller might not be
// allowed to read the upstream.
func checkConversion(r *adminapi.PutUpstreamRequest, had, next []rest.Operation) error {
	reject := func(problem string) error { // that CLI can replace a hint, so the message has the next step
		return fault.New(fault.Unsupported, "cannot update upstream %s with this CLI: the conversion %s; upgrade the CLI", r.Alias, problem)
	}
	if hasSelection(r.OpenAPI) {
		return reject("has a selection")
	}
	missing := make(map[string]rest.Operation, len(had))
	for _, o := range had {
		missing[o.Name] = o
	}
	for _, o := range next {
		was, known := missing[o.Name]
		if known && openapi.Identity(was) == openapi.Identity(o) {
			delete(missing, o.Name)
		}
		for name, a := range o.Arguments {
			before := was.Arguments[name]
			if a.In == rest.InPath && (before.In != rest.InPath || a.Slashes && !before.Slashes || a.Value == nil && before.Value != nil) {
				return reject("adds or widens a path variable")
			}
		}
	}
	if len(missing) > 0 {
		return reject("removes, renames or moves a tool")
	}
	return nil
}

// markForOlderClient sets a field of version 3 to its default explicitly. The CLIs of versions 2 and
// 3 send the same headers, but only version 3 returns this field in its update. That CLI can
// therefore still remove a setting by omitting it.
func markForOlderClient(c *operation.Call, spec *adminapi.UpstreamSpec) {
	if operation.IsOlderCLI(c) && spec.RequireSandbox == "" && objects.VersionUsed(spec, nil) > c.Version {
		spec.RequireSandbox = record.SandboxOff
	}
}
