package server

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/internal/upstreams/catalogrelay"
)

// keysWait limits how long a new leader delays its first listings for the cluster's keys.
const keysWait = 10 * time.Second

// buildCatalog creates this node's catalog and registers the leader task that lists upstreams.
func (s *dataPlane) buildCatalog(self record.Principal) {
	s.catalog = catalog.New(s.node, s.log)
	s.registry.MustRegister(s.catalog.Collector())
	watchers := catalog.NewWatchers(required(catalog.WatchersConfig{
		Replica:   s.node,
		Upstreams: s.door.Catalogue(),
		Actor:     self,
		Mark:      s.mark,
		Now:       func() *catalog.View { return s.catalog.Now().All },
		Tracer:    s.tracer,
		Metrics:   catalog.NewMetrics(s.registry),
		Logger:    s.log,
	}, "Tracer"))
	s.changeForwarder = catalogrelay.NewForwarder(s.node, watchers, s.log) // first, because the leader task can start immediately
	s.refreshUpstream = catalogrelay.NewRefresher(s.node, watchers)
	s.node.Watch(watchers.Changed)
	s.node.Duty("catalogue", func(ctx context.Context, term raftnode.Term) error {
		// Without the keys, the listing of an upstream with a credential would be recorded as failed.
		waiting, cancel := context.WithTimeout(ctx, keysWait)
		_ = s.auth.Keys().Ready(waiting) // other upstreams are listed even if the keys never load
		cancel()
		return watchers.Run(ctx, term)
	})
}

// mark returns the cluster's mark, which detects an upstream that loops back to this cluster.
func (s *dataPlane) mark() []byte { return catalog.Mark(s.node.Status().ClusterID) }

// listedName is the record.NameLookup of this node's catalog, which is built after its users.
func (s *dataPlane) listedName(alias, own string) string {
	return s.catalog.Now().ListedName(alias, own)
}
