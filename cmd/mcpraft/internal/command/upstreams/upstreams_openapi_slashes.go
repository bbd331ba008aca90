package upstreams

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// parseSlashes parses the values of --slashes.
func parseSlashes(cmd *cobra.Command, args []string) (map[string]string, error) {
	pairs, err := cli.ParsePairs(cmd, "slashes", args)
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		if !slices.Contains([]rest.SlashMode{rest.EncodedSlashes, rest.LiteralSlashes, rest.NoSlashes}, rest.SlashMode(pairs[name])) {
			return nil, cli.UsageError(cmd, fmt.Errorf("invalid --slashes %s=%s: the mode must be encoded, literal or none", name, pairs[name]))
		}
	}
	return pairs, err
}

func slashModes(pairs map[string]string) map[string]rest.SlashMode {
	modes := map[string]rest.SlashMode{}
	for name, mode := range pairs {
		modes[name] = rest.SlashMode(mode)
	}
	return modes
}

// checkSlashesUsed fails if a value of --slashes has had no effect.
func (i *apiImport) checkSlashesUsed(used []string) error {
	for _, name := range slices.Sorted(maps.Keys(i.slashes)) {
		if !slices.Contains(used, name) && name != "*" {
			return fault.New(fault.Invalid, "--slashes %s matches no path variable of the operations", name).
				WithHint("use a name that a request has in braces, such as id for /projects/{id}")
		}
	}
	return nil
}

// decideSlashes applies --slashes to stored operations, without their description.
func (i *apiImport) decideSlashes(spec *adminapi.UpstreamSpec) ([]rest.Operation, error) {
	operations, err := decodeOperations(i.alias, spec)
	if err != nil {
		return nil, err
	}
	var used []string
	spec.Operations, spec.OperationsDigest = nil, ""
	for at := range operations {
		used = append(used, operations[at].DecideSlashes(slashModes(i.slashes))...)
		spec.Operations = append(spec.Operations, encodeOperation(operations[at]))
	}
	i.app.Note("warning: without the description, nothing is known about routes that are not tools of %s; to check those too, add --openapi FILE", i.alias)
	if spec.OpenAPI != nil {
		source := *spec.OpenAPI
		source.Slashes = i.slashesWith(source.Slashes)
		spec.OpenAPI = &source
	}
	return operations, i.checkSlashesUsed(used)
}

// slashesWith returns the stored decisions with those of --slashes, for the operations that a later
// description adds. A decision for * covers only the arguments that exist now.
func (i *apiImport) slashesWith(stored map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, stored)
	maps.Copy(all, i.slashes)
	delete(all, "*")
	return all
}
