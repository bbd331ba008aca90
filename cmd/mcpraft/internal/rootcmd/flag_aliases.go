package rootcmd

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagAliases maps, for each command, the released name of a flag to its standard name. Commands
// define and read only the standard name, and help, hints and the manual use only that name.
var flagAliases = map[string]map[string]string{
	"mcpraft audit settings":      {"keep-bytes": "max-size", "keep-for": "max-age"},
	"mcpraft auth review":         {"would-refuse": "would-deny"},
	"mcpraft auth roles put":      {"may": "permissions"},
	"mcpraft cluster cert issue":  {"valid": "validity"},
	"mcpraft cluster cert secret": {"valid": "validity"},
	"mcpraft limits put":          {"when-unsure": "failure-mode"},
	"mcpraft pitr restore":        {"former-keys": "previous-keys"},
	"mcpraft snapshot restore":    {"former-keys": "previous-keys"},
	"mcpraft upstreams cache":     {"even-if-it-writes": "allow-mutating"},
}

// aliasUsage starts the description of a flag that is another name for a flag.
const aliasUsage = "alias for --"

func addFlagAliases(cmd *cobra.Command) {
	flags := cmd.Flags()
	for alias, name := range flagAliases[cmd.CommandPath()] {
		target := flags.Lookup(name)
		placeholder, _ := pflag.UnquoteUsage(target)
		flags.AddFlag(&pflag.Flag{
			Name:        alias,
			Usage:       aliasUsage + name,
			Value:       flagAlias{flags, target, placeholder},
			NoOptDefVal: target.NoOptDefVal,
			Annotations: target.Annotations,
		})
	}
}

// A flagAlias is the value of a flag that sets another flag.
type flagAlias struct {
	flags       *pflag.FlagSet
	target      *pflag.Flag
	placeholder string // names the value in help; empty for a Boolean flag
}

func (flagAlias) String() string { return "" }

func (a flagAlias) Type() string {
	if a.target.Value.Type() == "bool" {
		return "bool"
	}
	return a.placeholder
}

// Set also marks the target as changed.
func (a flagAlias) Set(value string) error {
	err := a.flags.Set(a.target.Name, value)
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return invalid.Unwrap() // the parser adds the name that the user typed
	}
	return err
}
