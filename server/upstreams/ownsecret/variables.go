package ownsecret

import (
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// VariablesCredential returns the credential that holds the secret variables of a package, sorted by name.
func VariablesCredential(values map[string]string) adminapi.NewCredential {
	names := slices.Sorted(maps.Keys(values))
	var lines []string
	for _, name := range names {
		lines = append(lines, record.VariableLine(values[name]))
	}
	return adminapi.NewCredential{Kind: record.CredentialVariables, Variables: names, Secret: strings.Join(lines, "\n")}
}
