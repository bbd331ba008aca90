package upstreams

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/tools"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
	"github.com/mcpraft/mcpraft/server/upstreams/openapi"
	"github.com/mcpraft/mcpraft/server/upstreams/sources"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Node        string
	Names       *lookup.Names
	Tools       *tools.Handlers
	Upstreams   Upstreams
	Sealer      Sealer
	Assertions  credential.Assertions
	Keys        objects.Keys         // can be nil
	Connections *useraccount.Manager // can be nil
	Sources     *sources.Sources     // can be nil
	SignInURL   string

	Membership interface {
		Known() ([]adminapi.Member, error)
	}

	Refresh func(ctx context.Context, alias string) (failure string, err error)

	// These functions can be nil.
	TryUpstream      func(context.Context, upstream.Trial) (upstream.TrialResult, error)
	CheckSecret      func(*record.Upstream) error
	Outcomes         func(ctx context.Context, node string, aliases []string) (problems.Report, error)
	FailingUpstreams func(ctx context.Context, node string) (map[string]string, error)
	LastResponses    func(ctx context.Context, node string) (upstream.Responses, error)

	trials      operation.Slots
	conversions operation.Slots
	undecided   undecidedSlashes
}

var ownAccount = &operation.Guard{Reason: "its handler calls loginTarget"}

// Routes returns the operations that do not follow from Kinds.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpPutUpstream, h.putUpstream).WithMaxBody(adminapi.MaxApplyBytes).Guarded(objects.Guard(h.Names, guardPutUpstream)),
		operation.On(adminapi.OpPutCredential, h.putCredential).Guarded(objects.Guard(h.Names, guardPutCredential)),
		operation.On(adminapi.OpOverrideTools, h.overrideTools).Guarded(operation.AdminOnly),
		operation.On(adminapi.OpUpstreamLog, h.upstreamLog),
		operation.On(adminapi.OpPools, h.pools),
		operation.On(adminapi.OpRestartUpstream, restartUpstream).Guarded(operation.Confined),
		operation.On(adminapi.OpRefreshUpstream, h.refreshUpstream).Guarded(operation.Confined),
		operation.On(adminapi.OpTestUpstream, h.testUpstream).WithMaxBody(adminapi.MaxApplyBytes).WithTimeout(trialTimeout).Guarded(objects.Guard(h.Names, guardTestUpstream)),

		operation.On(adminapi.OpBeginLogin, h.beginUpstreamLogin).Guarded(ownAccount),
		operation.On(adminapi.OpConnect, h.connect).Guarded(ownAccount),
		operation.On(adminapi.OpLogout, h.logout).Guarded(ownAccount),
		operation.On(adminapi.OpConnections, h.connections),
		operation.On(adminapi.OpRemoveConnections, h.removeConnections).Guarded(objects.Guard(h.Names, guardRemoveConnections)),
		operation.On(adminapi.OpConvertOpenAPI, h.convertOpenAPI).WithMaxBody(2 * openapi.MaxIsolatedBytes).WithTimeout(openapi.MaxIsolatedTime + 5*time.Second),

		operation.On(adminapi.OpSearch, h.searchSources).WithTimeout(sourceTimeout),
		operation.On(adminapi.OpSourceEntry, h.sourceEntry).WithTimeout(sourceTimeout),
		operation.OnBody(adminapi.OpPlanEntry, h.planEntry).WithTimeout(sourceTimeout),
		operation.On(adminapi.OpUpdates, updates),
		operation.On(adminapi.OpCheckUpdates, h.checkUpdates).WithTimeout(sourceTimeout).Guarded(operation.Confined), // its handler authorizes each upstream
	}
}

// Kinds returns the kinds of documents, by name, with the routes that follow from them.
func (h *Handlers) Kinds() map[string]*objects.Kind {
	return map[string]*objects.Kind{record.KindUpstream: h.upstreamKind(), record.KindCredential: h.credentialKind()}
}
