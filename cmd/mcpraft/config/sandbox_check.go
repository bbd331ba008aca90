package config

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// CheckCommands reports the commands that a node would not run on any kernel, and a command file that it would ignore.
// Such a node still starts. protected is as in [Loaded.Processes]. Unless withFiles is set, it reads no file.
func (l *Loaded) CheckCommands(protected confine.Protected, withFiles bool) error {
	c := fileChecker{Loaded: l}
	var fromFile map[string]Command
	if file := l.Config.Upstreams.CommandFile; withFiles && file != "" {
		var err error
		fromFile, err = ReadCommands(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.addProblem("upstreams.command_file", err)
		}
	}
	commands := l.Processes(fromFile, protected)
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		policy := commands[name].Sandbox
		if err := policy.Check(withFiles); err != nil {
			c.addProblem("upstreams.commands."+name+".sandbox", err)
		}
	}
	if len(c.problems) == 0 {
		return nil
	}
	return newError(c.problems, l.lines)
}
