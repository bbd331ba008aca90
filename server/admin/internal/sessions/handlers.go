package sessions

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	*operation.Config
	Names      *lookup.Names
	Store      Sessions
	Cache      Cache
	Approvals  *approval.Approvals
	Guardrails *guardrail.Guardrails
	Keys       objects.Keys

	cursors cursors
}

// New returns the Handlers of a node.
func New(names *lookup.Names, store Sessions, cache Cache, approvals *approval.Approvals, guardrails *guardrail.Guardrails, keys objects.Keys) *Handlers {
	return &Handlers{Config: names.Config, Names: names, Store: store, Cache: cache, Approvals: approvals, Guardrails: guardrails, Keys: keys}
}

// Routes returns the operations on the registry, sessions, the cache, approvals and tasks.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpRegister, register).Guarded(operation.Confined), // requests are never routed by registry entries
		operation.On(adminapi.OpUnregister, unregister).Guarded(operation.Confined),
		operation.On(adminapi.OpWhereIs, whereIs),
		operation.On(adminapi.OpEntries, h.entries),

		operation.On(adminapi.OpCreateSession, createSession).Created().Guarded(objects.Guard(h.Names, guardCreateSession)),
		operation.On(adminapi.OpSessions, h.sessions),
		operation.On(adminapi.OpSession, h.session),
		operation.On(adminapi.OpKillSession, h.killSession).Guarded(operation.Confined),
		operation.On(adminapi.OpSuspendSession, h.suspendSession).Guarded(operation.Confined),
		operation.On(adminapi.OpResumeSession, h.resumeSession).Guarded(operation.Confined),
		operation.On(adminapi.OpSessionSettings, sessionSettings),
		operation.On(adminapi.OpPutSessionSettings, putSessionSettings).Patchable(storedSessionSettings).OneAtATime().Guarded(operation.ClusterWide),

		operation.On(adminapi.OpCacheStatus, h.cacheStatus),
		operation.On(adminapi.OpClearCache, h.clearCache).Guarded(operation.Confined), // without an upstream, the request names the cluster

		operation.On(adminapi.OpApprovals, approvals),
		operation.On(adminapi.OpApproval, h.approval),
		operation.On(adminapi.OpDecideApproval, h.decideApproval).Guarded(operation.Confined), // its handler authorizes the tool of the approval

		operation.On(adminapi.OpTasks, h.tasks),
		operation.On(adminapi.OpTask, h.task),
		operation.On(adminapi.OpCancelTask, cancelTask).Guarded(operation.Confined), // its handler authorizes the tool of the task
	}
}

// Kinds returns the kinds of documents, by name, with the routes that follow from them.
func (h *Handlers) Kinds() map[string]*objects.Kind {
	return map[string]*objects.Kind{record.KindSessions: sessionsKind()}
}
