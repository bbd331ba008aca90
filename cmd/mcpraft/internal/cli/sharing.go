package cli

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// SharesProcess reports whether one process of an upstream serves all users.
func SharesProcess(u *adminapi.UpstreamSpec) bool {
	return u.Transport == record.TransportStdio && cmp.Or(u.SessionMode, record.ModeShared) == record.ModeShared
}

// NoteSharing states in one line that a command makes users share the processes of these upstreams, if any.
func (a *App) NoteSharing(alternative string, aliases ...string) {
	if len(aliases) > 0 {
		a.Note("all users share the process and state of %s; for one process per user, %s", strings.Join(aliases, ", "), alternative)
	}
}

// NoteSharingIn calls NoteSharing for the upstreams that a plan makes shared.
func (a *App) NoteSharingIn(plan *adminapi.Plan) {
	var aliases []string
	for _, c := range plan.Changes {
		var before, after adminapi.UpstreamSpec
		_, _ = json.Unmarshal(c.Before, &before), json.Unmarshal(c.After, &after) // an absent side shares nothing
		if c.Kind == record.KindUpstream && SharesProcess(&after) && !SharesProcess(&before) {
			aliases = append(aliases, c.Name)
		}
	}
	a.NoteSharing("set session_mode: per_principal", aliases...)
}
