package config

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// A Layer is a source of configuration values. A later layer overrides an earlier one.
type Layer string

const (
	FromDefault Layer = "default"
	FromHost    Layer = "host" // derived from the host name
	FromFile    Layer = "file"
	FromEnv     Layer = "env"
	FromFlag    Layer = "flag"
)

// An Origin is the location at which a value was set.
type Origin struct {
	Layer  Layer
	Name   string // file path, variable name or flag
	Line   int    // 1-based
	Column int    // 1-based, in characters
}

// String formats the origin for users and editors, as in "node.yaml:4:11".
func (o Origin) String() string {
	switch o.Layer {
	case FromFile:
		return fmt.Sprintf("%s:%d:%d", o.Name, o.Line, o.Column)
	case FromEnv, FromFlag:
		return o.Name
	case FromHost:
		return "host name"
	default:
		return "default"
	}
}

// parent returns the path of the enclosing section, or "" at the top level.
func parent(path string) string {
	i := strings.LastIndexByte(path, '.')
	return path[:max(i, 0)]
}

// under returns the path of key in the section at path.
func under(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// Flags returns --config flags for the files that were read, sorted by name.
func (l *Loaded) Flags() string {
	var flags []string
	for _, file := range l.files {
		flags = append(flags, "--config "+shell.Quote(file))
	}
	return strings.Join(flags, " ")
}
