package cli

import (
	"runtime"
	"runtime/debug"

	"github.com/mcpraft/mcpraft/fsm"
)

// A buildInfo describes this binary.
type buildInfo struct {
	Version  string `json:"version"` // module tag or pseudo-version; "devel" if unknown
	Revision string `json:"revision,omitempty"`
	Modified bool   `json:"modified,omitempty"` // built with uncommitted changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
	Supports uint32 `json:"supports"` // highest supported cluster version
	Requires uint32 `json:"requires"` // lowest cluster version at which a node serves
}

// CurrentBuild returns the build information embedded by the Go toolchain, which is the only source
// of the version in every kind of build.
func CurrentBuild() buildInfo {
	b := buildInfo{Version: "devel", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, Supports: fsm.MaxVersion, Requires: fsm.MinVersion}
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
