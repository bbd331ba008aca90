package roles

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Node        string
	Names       *lookup.Names
	Operations  operation.Routes
	Credentials Credentials
	Connections *useraccount.Manager // can be nil
	Observer    interface{ Status() adminapi.Status }
	Tracer      *trace.Tracer // can be nil
	PublicURL   string
	SignInURL   string

	Refusals  func(ctx context.Context, node string) ([]Refusal, error)
	HashToken func(name, secret string) (keyring.Secret, error)
}

var givesRoles = &operation.Guard{Reason: "its handler calls mayGive with the revision of the rules that it writes against"}

// Routes returns the operations that do not follow from Kinds.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpCreateToken, h.createToken).Created().Guarded(givesRoles),
		operation.On(adminapi.OpPutTokenRoles, h.putTokenRoles).Guarded(givesRoles),
		operation.On(adminapi.OpAccess, h.access),
		operation.On(adminapi.OpChangeAccess, h.ChangeAccess).Guarded(givesRoles),
		operation.On(adminapi.OpExplain, h.explain),
		operation.On(adminapi.OpWho, h.who),
		operation.On(adminapi.OpWhoAmI, h.whoAmI),
		operation.On(adminapi.OpReview, h.review),
		operation.On(adminapi.OpMe, h.me),
		operation.On(adminapi.OpRotateToken, h.rotateToken).Guarded(givesRoles),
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
