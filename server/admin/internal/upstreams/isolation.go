package upstreams

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
)

// filesClientVersion is the first adminapi.HeaderClientVersion that knows the field files.
const filesClientVersion = 8

// isolationDefaults sets the isolation and the files of a stdio upstream, if a request omits them. An upstream that
// was stored without such a value retains its meaning, unless the request has a home. old is the zero value for a
// new upstream.
func isolationDefaults(c *operation.Call, home string, u, old *record.Upstream) error {
	wasStdio := old.Transport == record.TransportStdio
	if u.Transport != record.TransportStdio {
		if wasStdio && u.Files == old.Files { // an update repeats the fields that it has read
			u.Files = ""
			u.NodeHome = false
		}
		return nil
	}
	switch {
	case wasStdio && old.SessionMode == "" && u.SharesProcess():
		u.SessionMode = ""
	case u.SessionMode != "":
	case !wasStdio && u.Pool.Size != 0:
		return fault.New(fault.Invalid, "invalid upstream: the pool size of a stdio server depends on its isolation, which is missing").
			WithHint("add --isolation shared for a pool that all users share, or --isolation per_principal to limit the users' processes (session_mode in the API)")
	default:
		u.SessionMode = record.ModePerPrincipal
	}
	clientLacksFiles := c.Version != 0 && c.Version < filesClientVersion
	switch {
	case u.Files == "" && wasStdio && old.Files == "" && home == "":
	case u.MovesOnFailure() && (u.Files == "" || u.Files == old.Files):
		u.Files = record.FilesDiscard
	case u.Files == "" && wasStdio && clientLacksFiles && home == "":
		u.Files = old.Files
	case u.Files == "":
		u.Files = record.FilesKeep
	}
	return nil
}
