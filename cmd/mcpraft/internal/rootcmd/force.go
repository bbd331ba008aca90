package rootcmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// overridingCommands lists the commands that can change an object that files manage.
var overridingCommands = []string{
	"audit settings", "auth apply", "auth grant", "auth mode", "auth revoke", "auth roles put", "auth roles rm", "auth unblock",
	"credentials add", "credentials rm", "firewall put", "limits put", "limits rm", "sessions settings set",
	"token create", "token roles", "token rotate", "tools override", "tools unhide",
	"upstreams add", "upstreams cache", "upstreams enable", "upstreams import", "upstreams rm", "upstreams set", "upstreams upgrade", "virtual put", "virtual rm",
}

// addForce gives these commands the --force flag, which cli.App.WithClient passes to the cluster.
func addForce(root *cobra.Command) {
	paths := slices.Clone(overridingCommands)
	for _, k := range record.Kinds {
		paths = append(paths, k.Plural+" put", k.Plural+" rm")
	}
	for _, path := range paths {
		cmd, _, _ := root.Find(strings.Fields(path))
		if f := cmd.Flags().Lookup("force"); f != nil {
			f.Usage += ", or if files manage the object"
		} else {
			cmd.Flags().Bool("force", false, "make the change even if files manage the object; the next apply reverts it")
		}
	}
}
