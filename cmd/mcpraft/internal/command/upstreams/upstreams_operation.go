package upstreams

import (
	"slices"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// readOperation returns the operation in the file of --operation, or nil if file is "".
func readOperation(a *cli.App, file string) (o *rest.Operation, err error) {
	if file == "" {
		return o, nil
	}
	text, err := a.ReadText(file, 2*rest.MaxOperation) // with room for indentation
	if err != nil {
		return nil, err
	}
	o = new(rest.Operation)
	if err := strictjson.DecodeBytes(text, o); err != nil {
		return nil, fault.New(fault.Invalid, "invalid --operation: %v", err).WithHint("give one element of the operations in: mcpraft upstreams show NAME -o json")
	}
	return o, nil
}

// replaceOperation stores o, if it is not nil, in place of the operation with the same name.
func replaceOperation(alias string, spec *adminapi.UpstreamSpec, o *rest.Operation) error {
	if o == nil {
		return nil
	}
	stored, err := decodeOperations(alias, spec)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(stored, func(other rest.Operation) bool { return other.Name == o.Name })
	if at < 0 {
		return fault.New(fault.NotFound, "upstream %s has no operation %.80q", alias, o.Name).WithHint("to list its tools, run: mcpraft tools ls %s --all", alias)
	}
	spec.Operations[at], spec.OperationsDigest = encodeOperation(*o), ""
	return nil
}
