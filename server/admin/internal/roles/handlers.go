package roles

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	*operation.Config
	Names       *lookup.Names
	Tokens      Tokens
	Connections *useraccount.Manager
	Guardrails  *guardrail.Guardrails
	Limits      Limits
	Observer    Observer
	Nodes       Nodes
	Operations  operation.Routes
}

// Limits are the rate limits that this node enforces.
type Limits interface {
	// Forbids returns the name of a limit of 0 calls that applies to a call, or "".
	Forbids(*ratelimit.Call) string
}

// An Observer reports this node's local status.
type Observer interface{ Status() adminapi.Status }

// Nodes queries any member, including this node.
type Nodes interface {
	// Refusals lists the requests that no role allowed on a node since it started.
	Refusals(ctx context.Context, node string) ([]Refusal, error)
}

// New returns the Handlers of a node.
func New(names *lookup.Names, tokens Tokens, accounts *useraccount.Manager, guardrails *guardrail.Guardrails, limits Limits, observer Observer, nodes Nodes, routes operation.Routes) *Handlers {
	return &Handlers{
		Config: names.Config, Names: names, Tokens: tokens, Connections: accounts, Guardrails: guardrails, Limits: limits,
		Observer: observer, Nodes: nodes, Operations: routes,
	}
}

var givesRoles = &operation.Guard{Reason: "its handler calls mayGive with the revision of the rules that it writes against"}

// Routes returns the operations that do not follow from Kinds.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpCreateToken, h.createToken).Created().Guarded(givesRoles),
		operation.On(adminapi.OpPutTokenRoles, h.putTokenRoles).Retried().Guarded(givesRoles),
		operation.On(adminapi.OpAccess, h.access),
		operation.On(adminapi.OpChangeAccess, h.ChangeAccess).Retried().Guarded(givesRoles),
		operation.On(adminapi.OpExplain, h.explain),
		operation.On(adminapi.OpWho, h.who),
		operation.On(adminapi.OpWhoAmI, h.whoAmI),
		operation.On(adminapi.OpReview, h.review),
		operation.On(adminapi.OpMe, h.me),
		operation.On(adminapi.OpRotateToken, h.rotateToken).Retried().Guarded(givesRoles),
		operation.On(adminapi.OpAdoptToken, h.adoptToken).Guarded(operation.AdminOnly),
	}
}

// Kinds returns the kinds of documents, by name, with the routes that follow from them.
func (h *Handlers) Kinds() map[string]*objects.Kind {
	return map[string]*objects.Kind{
		record.KindToken:  h.tokenKind(),
		record.KindAccess: accessKind(), record.KindRole: roleKind(), record.KindGrant: grantKind(), record.KindBlock: blockKind(),
	}
}
