package people

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A resource is something that the cluster stores for a user. It either has an end, or states why it is
// retained.
type resource struct {
	name  string   // a plural noun, for people
	kinds []string // the record kinds of package fsm that store it

	// find adds the resources of held.user to held, and returns their number. It is nil if no command lists them.
	find func(held *holdings) (int, error)

	// show adds the resources to a profile. If it is nil, the profile has their number, provided that the
	// caller is allowed the operation list.
	show func(held *holdings, profile *adminapi.UserProfile) error
	list adminapi.Op

	// An offboarding, and the release of an ID, call remove after the user has lost all access.
	remove   func(c *cleanup)
	endedBy  string // how the resource ends without remove
	retained string // why the resource remains instead

	// erased is set if an erasure deletes the resource. An erasure reports the others as remaining.
	erased bool
}

// resources drives users show, users offboard, users release and audit erase. A test fails if a record kind
// that can name a user has no row. The rows are in the order of their removal.
var resources = []resource{
	{
		name:   "identities",
		kinds:  []string{"user", "email address ownership", "directory user", "directory group"},
		remove: (*cleanup).revokeOtherIDs,
		erased: true,
	},
	{
		name:    "grants",
		kinds:   []string{record.KindGrant},
		find:    (*holdings).findGrants,
		show:    (*holdings).showRoles,
		endedBy: "the command that blocks the user; the next user of a released address inherits them",
	},
	{
		name:    "sign-ins",
		kinds:   []string{"sign-in"},
		find:    (*holdings).findSignIns,
		show:    (*holdings).showSignIns,
		endedBy: "the command that revokes the user's credentials",
	},
	{
		name:   "API tokens",
		kinds:  []string{record.KindToken},
		find:   (*holdings).findTokens,
		show:   (*holdings).showTokens,
		remove: (*cleanup).revokeTokens,
	},
	{
		name:   "approvals",
		kinds:  []string{"approval"},
		find:   (*holdings).findApprovals,
		list:   adminapi.OpApprovals,
		remove: (*cleanup).cancelApprovals,
	},
	{
		name:   "tasks",
		kinds:  []string{"task"},
		find:   (*holdings).findTasks,
		list:   adminapi.OpTasks,
		remove: (*cleanup).cancelTasks,
	},
	{
		name:   "MCP sessions",
		kinds:  []string{"session", "call", "registry entry"},
		find:   (*holdings).findSessions,
		list:   adminapi.OpSessions,
		remove: (*cleanup).endSessions,
	},
	{
		name:   "accounts",
		kinds:  []string{"connection"},
		find:   (*holdings).findAccounts,
		show:   (*holdings).showAccounts,
		remove: (*cleanup).removeAccounts,
	},
	{
		name:    "processes",
		kinds:   []string{"member"}, // its locks
		find:    (*holdings).findProcesses,
		show:    (*holdings).showProcesses,
		endedBy: "each node, when it applies the block or the revocation",
	},
	{
		name:     "homes",
		kinds:    []string{"files", "process move"},
		find:     (*holdings).findHomes,
		show:     (*holdings).showHomes,
		retained: "they can be the only copy, so only an administrator discards them",
	},
	{
		name:     "task and once results",
		kinds:    []string{"task"},
		find:     (*holdings).findResults,
		list:     adminapi.OpTasks,
		retained: "only their user can read them, and they expire",
	},
	{
		name:     "taints",
		kinds:    []string{"taint"},
		find:     (*holdings).findTaints,
		list:     adminapi.OpTaints,
		retained: "they only restrict the user, and expire",
	},
	{
		name:     "cached results",
		kinds:    []string{"idempotency key"}, // the response cache is outside the state
		retained: "only their user can read them, and they expire",
	},
	{
		name:     "restrictions",
		kinds:    []string{record.KindBlock, record.KindLimit, "usage", record.GuardrailKind.Name, record.KindAudit, "holders of declared secrets", "erasure"},
		retained: "they must apply again if the user returns",
	},
	{
		name:     "history",
		kinds:    []string{"audit log", "usage history"},
		retained: "it records what the user did",
		erased:   true,
	},
	{
		name:     "configuration",
		kinds:    []string{record.KindCredential, record.ListingKind.Name, "apply"},
		retained: "other users depend on it; an offboarding warns of the user's accounts in it",
	},
}
