package upstreams

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// isolationDefaults sets the isolation and the files of a stdio upstream, if a request omits them. An upstream that
// was stored without such a value retains its meaning. old is the zero value for a new upstream.
func isolationDefaults(ctx context.Context, c *operation.Call, u, old *record.Upstream) error {
	wasStdio := old.Transport == record.TransportStdio
	if u.Transport != record.TransportStdio {
		if wasStdio && u.Files == old.Files { // an update repeats the fields that it has read
			u.Files = ""
		}
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	switch {
	case wasStdio && old.SessionMode == "" && u.SharesProcess():
		u.SessionMode = ""
	case u.SessionMode != "", view.Meta().ClusterVersion < fsm.FilesSince: // users' processes need their own homes
	case !wasStdio && u.Pool.Size != 0:
		return fault.New(fault.Invalid, "invalid upstream: the pool size of a stdio server depends on its isolation, which is missing").
			WithHint("add --isolation shared for a pool that all users share, or --isolation per_principal to limit the users' processes (session_mode in the API)")
	default:
		u.SessionMode = record.ModePerPrincipal
	}
	switch {
	case view.Meta().ClusterVersion < fsm.FilesSince, u.Files == "" && wasStdio && old.Files == "":
	case u.MovesOnFailure() && (u.Files == "" || u.Files == old.Files):
		u.Files = record.FilesDiscard
	case u.Files == "" && wasStdio && c.Version != 0: // the client does not know the field
		u.Files = old.Files
	case u.Files == "":
		u.Files = record.FilesKeep
	}
	return nil
}
