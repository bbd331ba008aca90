package node

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/raftnode"
)

func newConfigCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Validate, show, reload and compare node configurations",
		Long: `Validate, show, reload and compare node configurations.

Configuration files are YAML. Each of these sources overrides the ones before it:
defaults, each --config FILE in order, MCPRAFT_SECTION__KEY environment variables
(MCPRAFT_LISTEN__MCP__ADDR sets listen.mcp.addr), and --set KEY=VALUE.`,
		Example: `  mcpraft config example > mcpraft.yaml
  mcpraft config validate mcpraft.yaml
  mcpraft config show --config mcpraft.yaml --origin`,
	}
	cmd.AddCommand(newConfigValidateCommand(a), newConfigShowCommand(a), newConfigReloadCommand(a), newConfigDiffCommand(a), newConfigSchemaCommand(a), newConfigExampleCommand(a))
	return cmd
}

func newConfigValidateCommand(a *cli.App) *cobra.Command {
	var flags nodeconf.ConfigFlags
	var skipFiles bool
	cmd := &cobra.Command{
		Use:   "validate [FILE...]",
		Short: "Validate a configuration and the files it references",
		Long: `Run the checks that a node runs at startup: keys, values, consistency between
settings, and the referenced certificates and tokens. It also rejects a command that the
node would not run, such as for a path that no sandbox can grant. Errors are reported with
their locations. Referenced files are checked only if the configuration itself is valid.
The exit code is 2 if there are errors.`,
		Example: `  mcpraft config validate /etc/mcpraft/mcpraft.yaml
  mcpraft config validate --skip-files node-2.yaml   # written on another machine`,
		Args: cobra.ArbitraryArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			loaded, err := flags.OrInstalled(a, args).Load(a, args...)
			if err != nil {
				return err
			}
			if !skipFiles {
				if err := loaded.CheckFiles(); err != nil {
					return err
				}
			}
			if err := loaded.CheckCommands(protectedPaths(a), !skipFiles); err != nil {
				return err
			}
			for _, warning := range loaded.Warnings() {
				a.Advise("warning: %s", warning)
			}
			c := &loaded.Config
			result := struct {
				Valid   bool   `json:"valid"`
				Node    string `json:"node"`
				Cluster string `json:"cluster"`
			}{true, c.Node.Name, c.Cluster.Name}
			err = a.Show(result, func(p *cli.Page) {
				p.Line("valid: node %s of cluster %s", c.Node.Name, c.Cluster.Name)
			})
			if err == nil && raftnode.InCluster(c.Node.DataDir) {
				for _, seed := range loaded.Seeds() {
					a.Note("%s applies only to a new cluster; this node is already in a cluster, which uses the settings shown by %s", seed.Section, seed.Shows)
				}
			}
			return err
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&skipFiles, "skip-files", false, "do not check the referenced certificates, tokens and sandbox paths")
	return cmd
}

func newConfigShowCommand(a *cli.App) *cobra.Command {
	var flags nodeconf.ConfigFlags
	var origin, hide bool
	cmd := &cobra.Command{
		Use:   "show [FILE...]",
		Short: "Show a node's effective configuration",
		Long: `Show the configuration that a node on this machine would run with. --origin adds
the source of each value. Secret files are never printed; only the first digits of their
hashes are shown. To share the output, use --hide, which redacts possible secrets in URLs
and in the arguments and environment variables of commands.`,
		Example: `  mcpraft config show --config /etc/mcpraft/mcpraft.yaml
  mcpraft config show mcpraft.yaml --origin
  mcpraft config show mcpraft.yaml -o json`,
		Args: cobra.ArbitraryArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			loaded, err := flags.OrInstalled(a, args).Load(a, args...)
			if err != nil {
				return err
			}
			if hide {
				loaded = loaded.Discreet()
			}
			if origin {
				return showOrigins(a, loaded)
			}
			text, err := cli.EncodeJSON(loaded.Config)
			if err != nil {
				return err
			}
			if text, err = cli.ToYAML(text); err != nil {
				return err
			}
			return a.Show(loaded.Config, func(p *cli.Page) { p.Block(string(text)) })
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&origin, "origin", false, "show the source of each value")
	cmd.Flags().BoolVar(&hide, "hide", false, "redact possible secrets in URLs and commands")
	return cmd
}

// showOrigins lists every value with its source.
func showOrigins(a *cli.App, loaded *config.Loaded) error {
	type setting struct {
		Key         string `json:"key"`
		Value       string `json:"value"`
		Origin      string `json:"origin"`
		Layer       string `json:"layer"`
		Fingerprint string `json:"fingerprint,omitempty"`
	}
	var all []setting
	for _, s := range loaded.Settings() {
		all = append(all, setting{s.Path, s.Value, s.Origin.String(), string(s.Origin.Layer), s.Fingerprint})
	}
	return a.Show(all, func(p *cli.Page) { drawSettings(p, loaded) })
}

func drawSettings(p *cli.Page, loaded *config.Loaded) {
	var rows [][]string
	for _, s := range loaded.Settings() {
		value := s.Value
		if s.Fingerprint != "" {
			value += " (" + s.Fingerprint + ")"
		}
		rows = append(rows, []string{s.Path, value, s.Origin.String()})
	}
	p.Table([]string{"KEY", "VALUE", "ORIGIN"}, rows)
}

// settingsText returns the output of config show --origin with possible secrets redacted, for the
// node to serve to authorized callers.
func settingsText(loaded *config.Loaded) string {
	var b strings.Builder
	drawSettings(&cli.Page{W: &b}, loaded.Discreet())
	return b.String()
}

func newConfigSchemaCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of the configuration, for editors",
		Example: `  mcpraft config schema > mcpraft.schema.json
  # then, as the first line of mcpraft.yaml:
  # yaml-language-server: $schema=./mcpraft.schema.json`,
		RunE: func(*cobra.Command, []string) error {
			schema, err := config.Schema()
			if err != nil {
				return err
			}
			_, err = a.Stdout.Write(schema)
			return err
		},
	}
}

func newConfigExampleCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "example",
		Short:   "Print an example configuration with all keys and their defaults",
		Example: `  mcpraft config example > mcpraft.yaml`,
		RunE: func(*cobra.Command, []string) error {
			_, err := a.Stdout.Write(config.Example())
			return err
		},
	}
}
