package server

import (
	"context"
	"errors"
	"math"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/admin/portal"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

// A Simulation is the MCP data plane of a Server on a simulated cluster node. It exists for this
// module's tests. It applies all policy, but does not verify tokens, and has no admin API, backups
// or audit sinks.
type Simulation struct {
	plane    *dataPlane
	identify func(token string) exchange.Caller
}

// Simulate builds a Simulation on a node of test/model/cluster. identify returns the caller of a
// bearer token. c needs no admin listener if it has a console URL. On success, the caller must call
// Run.
func Simulate(ctx context.Context, c Config, node Node, identify func(token string) exchange.Caller) (*Simulation, error) {
	s := &Simulation{identify: identify}
	s.plane = newDataPlane(c.withDefaults(), s)
	if err := s.plane.buildDataPlane(ctx, node); err != nil {
		return nil, err
	}
	node.LeaderTask("key ring", s.plane.auth.Rotation().Run)
	return s, nil
}

// Run serves until ctx is done, and then stops without draining.
func (s *Simulation) Run(ctx context.Context) error {
	p := s.plane
	ctx, stop := context.WithCancel(ctx)
	var workers sync.WaitGroup
	p.startUnsupervised(ctx, &workers)
	workers.Go(func() {
		<-ctx.Done()
		p.front.GiveUp()
		p.front.CutConnections()
	})
	tree := p.superviseDataPlane()
	p.superviseClients(tree.transport)
	err := tree.root.Run(ctx)
	stop()
	workers.Wait()
	p.cache.Close()
	return errors.Join(err, p.sessions.Close())
}

// Drain rejects new requests and waits for requests in flight, as a Server does before it stops.
func (s *Simulation) Drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.plane.c.Drain)
	defer cancel()
	s.plane.drainGateway(ctx)
}

func (s *Simulation) authenticator() frontend.Authenticator {
	return unverifiedTokens{Auth: s.plane.auth, identify: s.identify}
}

func (s *Simulation) storeOptions() fsm.Options {
	return fsm.Options{FS: s.plane.node.Files(), Fatal: s.plane.c.Node.Fatal}
}

func (*Simulation) passes(string) bool { return true }

func (*Simulation) sheds() bool { return false }

func (*Simulation) portalNode() portal.Node { return nil }

func (*Simulation) rootKeys(context.Context) []keyring.Member { return nil }

func (*Simulation) tryKeyRing(context.Context, []byte, bool) []keyring.TrialResult { return nil }

func (*Simulation) exported(string) uint64 { return math.MaxUint64 }

// unverifiedTokens accepts every token whose caller is not blocked.
type unverifiedTokens struct {
	*auth.Auth
	identify func(token string) exchange.Caller
}

func (u unverifiedTokens) Authenticate(_ context.Context, _, token, _ string) (exchange.Caller, error) {
	caller := u.identify(token)
	return caller, u.CheckBlocked(&caller)
}
