package backup

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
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
	id := d.Record
	if len(s.Args) > 1 && s.Args[1] == "unhide" {
		id = record.ObjectID{Kind: record.KindHiddenTools}
	}
	force := isOwned(restored, id) || d.Owned && id == d.Record
	return shellCommand(s, force)
}

// undoCommand returns the shell commands for steps, or "" if there are none.
func undoCommand(restored *fsm.View, steps []recovery.UndoStep) string {
	var commands []string
	for _, step := range steps {
		commands = append(commands, shellCommand(step.Remedy, isOwned(restored, step.Object)))
	}
	return strings.Join(commands, " && ")
}

// isOwned reports whether files manage an object. After a failed read, the command's own error says so.
func isOwned(restored *fsm.View, id record.ObjectID) bool {
	owned, _ := restored.Ownership(0, id)
	return owned.Owner != ""
}

// shellCommand returns the command for s, or "" for the zero Remedy.
func shellCommand(s fsm.Remedy, force bool) string {
	args, input := s.Args, s.Input
	var document any
	if s.Edit != nil {
		args = []string{"apply", "--patch", "-f", "-"}
		document = patchOf(s.Edit)
	} else if s.Write != nil {
		args, document = writeArguments(s.Write)
	}
	if len(args) == 0 {
		return ""
	}
	if document != nil {
		input, _ = json.Marshal(document) // wire types always encode
	}
	if force {
		args = append(slices.Clip(args), "--force")
	}
	if input == nil {
		return commandLine(args)
	}
	return "printf %s " + shell.Quote(string(input)) + " | " + commandLine(args)
}

// writeArguments returns the command that has the effect of write, and the document that it reads, or nil.
func writeArguments(write fsm.Command) (args []string, document any) {
	switch c := write.(type) {
	case *fsm.PutObject:
		kind := record.KindByID(c.Object.Kind)
		spec, _ := c.Object.Decode() // a stored object is valid
		return []string{kind.Plural, "put", "-f", "-"}, map[string]any{"kind": kind.Name, "name": c.Object.Name, "spec": spec}
	case *fsm.PutVirtual:
		return []string{"virtual", "put", "-"}, struct {
			Name string `json:"name"`
			adminapi.VirtualSpec
		}{c.Virtual.Name, adminapi.VirtualSpecOf(&c.Virtual)}
	case *fsm.PutFirewall:
		return []string{"firewall", "put", "-"}, adminapi.FirewallOf(&c.Firewall).FirewallSpec
	case *fsm.PutToken:
		return tokenArguments(&c.Token), nil
	case *fsm.MoveSession:
		return []string{"sessions", "resume", session.Hash(c.ID)}, nil
	}
	return nil, nil
}

// tokenArguments returns the command that creates a token like t. No document can, because the token needs a
// new secret.
func tokenArguments(t *record.Token) []string {
	args := []string{"token", "create", t.Name}
	if t.Principal != (record.Principal{Issuer: record.TokenIssuer, Subject: t.Name}) {
		args = append(args, "--for", t.Principal.String())
	}
	if t.Admin {
		args = append(args, "--admin")
	}
	for _, held := range t.Roles {
		role := held.Role
		if len(held.On) > 0 {
			role += "@" + strings.Join(held.On, ",")
		}
		args = append(args, "--role", role)
	}
	for _, scope := range t.Scopes {
		args = append(args, "--scope", scope)
	}
	if t.ClientID != "" {
		args = append(args, "--client", t.ClientID)
	}
	return args
}
