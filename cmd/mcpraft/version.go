package main

import (
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/fsm"
)

// A buildInfo is what this binary knows about itself.
type buildInfo struct {
	Version  string `json:"version"` // of the module: its tag, or time and commit; "devel" when Go was told of neither
	Revision string `json:"revision,omitempty"`
	Modified bool   `json:"modified,omitempty"` // built from a tree with changes that were not committed
	Go       string `json:"go"`
	Platform string `json:"platform"`
	Supports uint32 `json:"supports"` // the highest cluster version that it can live with
}

// thisBuild reads what the Go toolchain wrote into the binary: there is no other version, however it was built.
func thisBuild() buildInfo {
	b := buildInfo{Version: "devel", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, Supports: fsm.MaxVersion}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		b.Version = v
	}
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision":
			b.Revision = setting.Value
		case "vcs.modified":
			b.Modified = setting.Value == "true"
		}
	}
	return b
}

func newVersionCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		GroupID: groupRepair,
		Short:   "Print the version of this binary",
		Example: `  mcpraft version
  mcpraft version -o json`,
		RunE: func(*cobra.Command, []string) error {
			b := thisBuild()
			return a.show(b, func(p *page) { p.line("mcpraft %s (%s, %s)", b.Version, b.Platform, b.Go) })
		},
	}
}
