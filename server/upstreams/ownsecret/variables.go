package ownsecret

import (
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// VariablesCredential returns the credential that holds the secret variables of a package. Those in stored retain
// their order, so that a rotation leaves the credential as files declare it. The others follow by name.
func VariablesCredential(values map[string]string, stored ...string) adminapi.NewCredential {
	var names []string
	for _, name := range slices.Concat(stored, slices.Sorted(maps.Keys(values))) {
		if _, ok := values[name]; ok && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	var lines []string
	for _, name := range names {
		lines = append(lines, record.VariableLine(values[name]))
	}
	return adminapi.NewCredential{Kind: record.CredentialVariables, Variables: names, Secret: strings.Join(lines, "\n")}
}
