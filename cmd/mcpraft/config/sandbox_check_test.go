package config

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

func TestACommandThatNoNodeRunsIsReported(t *testing.T) {
	data, docs := t.TempDir(), t.TempDir()
	for _, c := range []struct {
		sandbox           Sandbox
		withFiles, byName string // parts of the error
	}{
		{Sandbox{Read: []string{docs}}, "", ""},
		{Sandbox{Write: []string{filepath.Join(data, "sandbox/logs")}}, "holds the node's data", "holds the node's data"},
		{Sandbox{Read: []string{filepath.Join(docs, "absent")}}, "does not exist", ""},
		{Sandbox{Network: []string{"*"}, Ports: []string{"5432"}}, "allow_partial", "allow_partial"},
	} {
		l := new(Loaded)
		l.Config.Node.DataDir = data
		l.Config.Upstreams.Commands = map[string]Command{"packages": {Packages: []string{"npm:*"}, Sandbox: c.sandbox}}
		for withFiles, want := range map[bool]string{true: c.withFiles, false: c.byName} {
			err := l.CheckCommands(confine.Protected{}, withFiles)
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%+v, with files %v: got %v, want %q", c.sandbox, withFiles, err, want)
			}
		}
	}
}
