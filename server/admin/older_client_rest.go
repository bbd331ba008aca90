package admin

import (
	"encoding/json"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/openapi"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// rejectsExtendedOperations reports whether the client is the CLI or package adminapi of cluster version 4.
// That CLI converts a description only if it knows every field of the stored operations.
func (c *call) rejectsExtendedOperations() bool {
	return c.version == rest.ExtendedSince-1 && c.agent == ownAgent
}

// reducibleOperations decodes converted operations whose version 5 fields restrict no call. It returns nil
// for all other operations. A client must see every restriction, because it can save what it has read under
// another name, or at a node that restores nothing.
func reducibleOperations(specs []json.RawMessage, source *adminapi.OpenAPISource) []rest.Operation {
	if source == nil || source.FixedFields || len(source.Slashes) > 0 {
		return nil
	}
	if list := decodeOperations(specs); rest.CanReduce(list) {
		return list
	}
	return nil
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
		spec.Operations[i], _ = strictjson.Marshal(o.Reduced()) // it was just decoded
	}
}

// restoreOperations adds the fields that reduceOperations has omitted to r.
func restoreOperations(view *fsm.View, r *adminapi.PutUpstreamRequest) error {
	next := decodeOperations(r.Operations) // the handler reports errors
	if len(next) == 0 || len(next) > rest.MaxOperations {
		return nil
	}
	old, err := optional(view.Upstream(0, r.Alias))
	if err != nil {
		return err
	}
	specs, err := storedOperations(view, &old)
	source := adminapi.UpstreamOf(&old).OpenAPI
	had := reducibleOperations(specs, source)
	if err != nil || had == nil {
		return err
	}
	converted := r.OpenAPI != nil && r.OperationsDigest == ""
	if converted && r.IfMatch == old.Revision { // any other request is a replay, or fails
		if problem := conversionProblem(had, next, source); problem != "" {
			return fault.New(fault.Unsupported, "cannot update upstream %s with this CLI: %s", r.Alias, problem).
				WithHint("upgrade the CLI, and run the command again")
		}
	}
	byName := make(map[string]rest.Operation, len(had))
	for _, o := range had {
		if converted && len(o.OtherRoutes) == 0 {
			o.OtherRoutes = nil // unknown, because the description can have new routes
		}
		byName[o.Name] = o
	}
	for i, o := range next {
		if was := byName[o.Name]; was.IsExtended() && !o.IsExtended() {
			o.OtherRoutes, o.ResponseHeaders = was.OtherRoutes, was.ResponseHeaders
			r.Operations[i], _ = strictjson.Marshal(o) // it was just decoded
		}
	}
	return nil
}

// conversionProblem describes a change that only a newer CLI makes safely, or returns "". Grants and
// guardrails follow the name of a tool, so each name must stay with its request.
func conversionProblem(had, next []rest.Operation, source *adminapi.OpenAPISource) string {
	requests, names := map[string]string{}, map[string]string{}
	for name, request := range source.Retired {
		requests[name] = openapi.Identity(rest.Operation{Request: request})
		names[requests[name]] = name
	}
	for _, o := range had {
		requests[o.Name] = openapi.Identity(o)
		names[requests[o.Name]] = o.Name
	}
	remains := map[string]bool{}
	for _, o := range next {
		switch request := openapi.Identity(o); {
		case slices.Contains(source.Excluded, request):
			return "the stored selection excludes " + request
		case requests[o.Name] == request:
			remains[o.Name] = true
		case requests[o.Name] != "":
			return "the tool " + o.Name + " would move to another request"
		case names[request] != "":
			return "the tool " + names[request] + " would get another name"
		}
	}
	removed := slices.DeleteFunc(slices.Clone(had), func(o rest.Operation) bool { return remains[o.Name] })
	if reachable := rest.StillReachable(next, removed); len(reachable) > 0 {
		return "the arguments of another tool could select the removed tool " + reachable[0]
	}
	return ""
}
