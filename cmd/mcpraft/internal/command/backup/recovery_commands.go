package backup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// This file writes the shell commands of a recovery's plan.

func commandLine(args []string) string {
	return "mcpraft " + strings.Join(cli.Map(args, shell.Quote), " ")
}

// withOptionalCommand describes a change that an administrator must check before adopting it.
func withOptionalCommand(restored *fsm.View, d *fsm.Difference) string {
	return d.Record.String() + " " + d.Change + cli.Prefixed("; if you trust the change, run: ", remedyCommand(restored, d, d.Adopt))
}

// remedyCommand returns the shell command for a remedy of d, or "" if there is none.
func remedyCommand(restored *fsm.View, d *fsm.Difference, s fsm.Remedy) string {
	var document any
	switch c := s.Write.(type) {
	case *fsm.PutObject:
		kind := record.KindByID(c.Object.Kind)
		spec, _ := c.Object.Decode() // a stored object is valid
		s.Args, document = []string{kind.Plural, "put", "-f", "-"}, map[string]any{"kind": kind.Name, "name": c.Object.Name, "spec": spec}
	case *fsm.PutLimit:
		s.Args = limitArguments(&c.Limit)
	case *fsm.PutVirtual:
		s.Args, document = []string{"virtual", "put", "-"}, struct {
			Name string `json:"name"`
			adminapi.VirtualSpec
		}{c.Virtual.Name, adminapi.VirtualSpecOf(&c.Virtual)}
	case *fsm.PutFirewall:
		s.Args, document = []string{"firewall", "put", "-"}, adminapi.FirewallOf(&c.Firewall).FirewallSpec
	case *fsm.PutAuditSettings:
		settings := adminapi.AuditSettingsOf(&c.Settings)
		s.Args, document = []string{"audit", "settings", "--rules", "-"}, append([]adminapi.AuditRule{}, settings.Rules...)
		if d.Treatment == fsm.Unresolved {
			s.Args = append(s.Args, "--max-age", settings.KeepFor.String(), "--max-size", fmt.Sprint(settings.KeepBytes, "B"))
		}
	case *fsm.MoveSession:
		s.Args = []string{"sessions", "resume", session.Hash(c.ID)}
	}
	if len(s.Args) == 0 {
		return ""
	}
	if document != nil {
		s.Input, _ = json.Marshal(document) // wire types always encode
	}
	id := d.Record
	if s.Args[1] == "unhide" {
		id = record.ObjectID{Kind: record.KindHiddenTools}
	}
	if owned, _ := restored.Ownership(0, id); owned.Owner != "" || d.Owned && id == d.Record { // otherwise the command's error says so
		s.Args = append(slices.Clip(s.Args), "--force")
	}
	if s.Input == nil {
		return commandLine(s.Args)
	}
	return "printf %s " + shell.Quote(string(s.Input)) + " | " + commandLine(s.Args)
}

// limitArguments returns the command that replaces a stricter limit with l. The stricter limit has no
// subjects or resources if l has none, so those flags never need an empty value.
func limitArguments(l *record.Limit) []string {
	duration := func(ms uint64) string { return (time.Duration(ms) * time.Millisecond).String() }
	burst, failure := uint64(0), "allow"
	if l.Algorithm == record.TokenBucket {
		burst = cmp.Or(l.Burst, l.Limit)
	}
	if l.Refuse {
		failure = "refuse"
	}
	args := []string{
		"limits", "put", l.Name, "--limit", fmt.Sprint(l.Limit), "--window", duration(l.Window), "--burst", fmt.Sprint(burst),
		"--wait", duration(uint64(l.Wait)), "--failure-mode", failure, "--per", strings.Join(l.Per, ","),
	}
	for _, subject := range l.Subjects {
		args = append(args, "--for", subject)
	}
	for _, resource := range l.Resources {
		args = append(args, "--on", resource)
	}
	return args
}
