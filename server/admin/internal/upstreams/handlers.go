package upstreams

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/tools"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/upstreams/openapi"
	"github.com/mcpraft/mcpraft/server/upstreams/sources"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	*operation.Config
	Tools       *tools.Handlers
	Upstreams   Upstreams
	Trials      Trials
	Nodes       Nodes
	Sealer      Sealer
	Keys        objects.Keys
	Connections *useraccount.Manager
	Sources     Sources
	Membership  Membership
	Names       *lookup.Names
	Transact    Transact // set after the topic that plans changes exists

	trials      operation.Slots
	conversions operation.Slots
	undecided   undecidedSlashes
}

// Transact plans the steps of one request, and commits all of them or none. The outcome is zero if they change nothing.
type Transact func(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, r operation.Request, steps func(*objects.Planner) error) (fsm.Outcome, adminapi.Info, error)

// Membership lists the members from local state.
type Membership interface {
	Known() ([]adminapi.Member, error)
}

// Nodes queries any member, including this node.
type Nodes interface {
	// Refresh lists an upstream again on the leader. failure is the reason if the listing failed.
	Refresh(ctx context.Context, alias string) (failure string, err error)
	// Outcomes returns the latest outcomes on a node; see problems.Tracker.Report.
	Outcomes(ctx context.Context, node string, aliases []string) (problems.Report, error)
	// Failing returns the reason for each upstream that is failing on a node.
	Failing(ctx context.Context, node string) (map[string]string, error)
	// LastResponses returns the time of each upstream's latest response to a node. If the node does
	// not respond, the result still has Since.
	LastResponses(ctx context.Context, node string) (upstream.Responses, error)
}

// Sources queries registries. *sources.Sources implements it.
type Sources interface {
	Search(ctx context.Context, in []sources.Source, query string) (adminapi.SearchResults, error)
	Entry(ctx context.Context, from sources.Source, name, version string) (*serverentry.Entry, []byte, error)
	Check(ctx context.Context, selected func(*sources.Tracked) bool) (remaining int, err error)
}

// New returns the Handlers of a node.
func New(toolAPI *tools.Handlers, upstreams Upstreams, trials Trials, nodes Nodes, sealer Sealer, keys objects.Keys, accounts *useraccount.Manager, registries Sources, membership Membership) *Handlers {
	return &Handlers{Config: toolAPI.Names.Config, Names: toolAPI.Names, Tools: toolAPI, Upstreams: upstreams, Trials: trials, Nodes: nodes, Sealer: sealer, Keys: keys, Connections: accounts, Sources: registries, Membership: membership}
}

var ownAccount = &operation.Guard{Reason: "its handler calls loginTarget"}

// Routes returns the operations that do not follow from Kinds.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpPutUpstream, h.saveUpstream).Patchable(storedUpstream).WithMaxBody(adminapi.MaxApplyBytes).Guarded(objects.Guard(h.Names, h.guardPutUpstream)),
		operation.On(adminapi.OpPutCredential, h.saveCredential).Guarded(objects.Guard(h.Names, h.guardPutCredential)),
		operation.On(adminapi.OpOverrideTools, h.overrideTools).Retried().Guarded(operation.AdminOnly),
		operation.On(adminapi.OpUpstreamLog, h.upstreamLog),
		operation.On(adminapi.OpPools, h.pools),
		operation.On(adminapi.OpRestartUpstream, restartUpstream).Retried().Guarded(operation.Confined),
		operation.On(adminapi.OpRefreshUpstream, h.refreshUpstream).Guarded(operation.Confined),
		operation.On(adminapi.OpFiles, h.listFiles),
		operation.On(adminapi.OpMoveFiles, h.moveFiles).WithTimeout(moveTimeout).Guarded(operation.Confined),
		operation.OnBody(adminapi.OpChangeFiles, h.changeFiles).WithProgress().Guarded(operation.Confined), // its handler authorizes each upstream
		operation.On(adminapi.OpTestUpstream, h.testUpstream).WithMaxBody(adminapi.MaxApplyBytes).WithTimeout(trialTimeout).Guarded(objects.Guard(h.Names, h.guardTestUpstream)),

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
	return map[string]*objects.Kind{record.KindUpstream: h.withOwnRemoval(h.upstreamKind()), record.KindCredential: h.credentialKind()}
}
