package nodeconf

import (
	"os"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// ConfigFlags locate a node configuration. Every command that reads a configuration has them.
type ConfigFlags struct {
	Files []string
	Set   []string
}

// Add registers the flags on cmd.
func (f *ConfigFlags) Add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&f.Files, "config", "c", nil, "configuration `FILE` (repeatable); later files override earlier ones")
	cmd.Flags().StringArrayVar(&f.Set, "set", nil, "set one `KEY=VALUE`, such as log.level=debug (repeatable); overrides files and environment variables")
	_ = cmd.MarkFlagFilename("config", "yaml", "yml")
}

// Given reports whether --config or --set was used.
func (f *ConfigFlags) Given() bool { return len(f.Files)+len(f.Set) > 0 }

// OrInstalled returns flags for the installed configuration if it is readable, and nothing else selects a
// configuration or a cluster. Otherwise it returns f. A command that changes files must not call it.
func (f *ConfigFlags) OrInstalled(a *cli.App, args []string) *ConfigFlags {
	setting := regexp.MustCompile(`^MCPRAFT_[^=]*__`)
	if _, err := os.ReadFile(a.Installed); err != nil || f.Given() || len(args) > 0 || a.SelectsCluster() || slices.ContainsFunc(a.Environ(), setting.MatchString) {
		return f
	}
	return &ConfigFlags{Files: a.InstalledConfig()}
}

// Load reads the configuration as a node on this machine would: files, then the environment, then
// --set. args names additional files.
func (f *ConfigFlags) Load(a *cli.App, args ...string) (*config.Loaded, error) {
	files := slices.Concat(f.Files, args)
	a.CheckGenerated(files)
	return config.Load(config.Layers{Files: files, Environ: a.Environ(), Set: f.Set})
}

// OpenDestination opens the backup destination that d describes.
func OpenDestination(d *config.Destination) (blob.Store, error) {
	if d.Type == "local" {
		return blob.OpenFolder(d.Path, nil), nil
	}
	return blob.OpenS3(d.S3.Options())
}
