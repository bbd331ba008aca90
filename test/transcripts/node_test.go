package transcripts

import (
	"context"
	"net"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/access"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/cache"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/front"
	"github.com/mcpraft/mcpraft/server/front/h1"
	"github.com/mcpraft/mcpraft/server/limit"
	"github.com/mcpraft/mcpraft/server/router"
	"github.com/mcpraft/mcpraft/server/session"
	"github.com/mcpraft/mcpraft/server/upstream"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// A node is the message plane of one node, put together as server/gateway.go does it.
type node struct {
	*cluster.Node
	s *stage

	sessions  *session.Sessions
	upstreams *upstream.Upstreams
	access    *access.Access
	limits    *limit.Limits
	duties    []func(context.Context, raftnode.Term) error // what it does when it leads, beside watchers and expiry
	door      *door.Door
	catalog   *catalog.Catalog
	watchers  *catalog.Watchers
	expiry    *session.Expiry
	router    *router.Router
	front     *front.Front
	port      *h1.Server
	stepDown  context.CancelFunc // nil: it does not lead
}

// start starts a node, or a new process of one that died.
func (s *stage) start(name string) *node {
	n := &node{s: s}
	actor := record.Principal{Issuer: "node", Subject: name}
	var activity *session.Activity
	var challenger *auth.Auth
	var results *cache.Cache
	n.Node = s.cluster.Start(name, func(replica *cluster.Node) {
		activity = session.NewActivity(session.ActivityConfig{Replica: replica, Actor: actor})
		n.sessions = session.New(session.Config{
			Node: replica, Self: name, Actor: actor, Keys: cluster.Keys{}, Sealer: cluster.Keys{}, Activity: activity,
			Store: fsm.Options{Timeless: true},
			Ended: func(r *record.Session) {
				n.upstreams.Release(r.ID)
				n.router.Release(r.ID)
			},
		})
		n.upstreams = upstream.New(upstream.Config{
			Lookup: n.lookup, Sessions: n.sessions,
			ListChanged: func(alias, method string) { s.leader.watchers.ListChanged(alias, method) },
			Children:    upstream.Children{Self: name, Peers: replica, Others: n.sessions.OtherNodes},
			Mark:        mark, Credentials: ownNames{},
			Dial: func(ctx context.Context, network, at string) (net.Conn, error) {
				if n.Context().Err() != nil {
					return nil, n.Context().Err() // the dead do not dial
				}
				return s.dialer(name)(ctx, network, at)
			},
		})
		challenger = challengerOf(s.t, replica)
		n.access = access.New(access.Config{Replica: replica})
		replica.Watch(n.access.Changed)
		n.limits = limit.New(limit.Config{Node: counting{replica, n}, Self: name, Actor: actor})
		results = n.newCache(replica)
		n.door = door.New(door.Config{
			Upstreams: n.upstreams, Lookup: n.lookup,
			Hides: func(what record.PatternKind, alias, name string, raw []byte) bool {
				return n.catalog.Now().Hides(what, alias, name, raw)
			},
			Access: n.access, StepUp: challenger.StepUp, Limits: n.limits, Cache: results,
		})
		n.catalog = catalog.New(replica, nil)
		replica.Watch(n.catalog.Changed)
		replica.Watch(func(changes []fsm.Change) {
			for _, c := range changes {
				if c.Noun == fsm.ChangedUpstream {
					n.upstreams.Changed(c.Key)
				}
			}
		})
		n.watchers = catalog.NewWatchers(catalog.WatchersConfig{
			Replica: replica, Actor: actor, Mark: mark, Now: func() *catalog.View { return n.catalog.Now().All },
			Upstreams: n.door.Catalogue(),
		})
		replica.Watch(n.watchers.Changed)
		n.expiry = session.NewExpiry(session.ExpiryConfig{Replica: replica, Actor: actor, Sealer: cluster.Keys{}, LetGo: n.letGo})
		n.router = router.New(router.Config{
			Sessions: n.sessions, Door: n.door, Catalog: n.catalog, Access: n.access, Mark: mark, Version: "1.0",
			Tasks: router.TaskStorage{
				Node: counting{replica, n}, Keys: cluster.Keys{}, Self: record.TaskOwner{Node: name, Process: record.ID{byte(len(s.all) + 1)}}, Actor: actor, MaxResult: 320,
			},
		})
	})
	var err error
	n.front, err = front.New(front.Config{Handler: n.router, Authenticator: doorkeeper{n}, Challenge: challenger.Challenge, Budget: semaphore.NewWeighted(1 << 30)})
	if err != nil {
		s.t.Fatal(err)
	}
	n.access.Watch(n.front.Recheck)
	n.port = n.front.Server()
	listener, err := s.net.Host(name).Listen(name + ":80")
	if err != nil {
		s.t.Fatal(err)
	}
	s.running.Go(func() { _ = n.port.Serve(listener) })
	for _, run := range []func(context.Context) error{activity.Run, n.sessions.Run, n.upstreams.Run, n.access.Run, n.limits.Run, results.Run, n.catalog.Run, n.front.Run, n.router.Run} {
		s.running.Go(func() { _ = run(n.Context()) })
	}
	s.nodes[name] = n
	s.all = append(s.all, n)
	return n
}

// die ends a node as kill -9 does.
func (n *node) die() {
	n.Kill()
	n.s.net.Host(n.Name).Kill()
	_ = n.port.Close()
	n.front.GiveUp()
}

// stop ends a node as SIGTERM does: see drainGateway in server.
func (n *node) stop() {
	calls, cancel := context.WithTimeout(n.Context(), 20*time.Second)
	defer cancel()
	defer context.AfterFunc(calls, n.front.GiveUp)()
	n.front.LetGo()
	n.router.Drain()
	n.router.DrainCalls(calls)
	n.upstreams.Leave(calls)
	n.front.EndStreams()
	_ = n.port.Shutdown(calls)
	n.die()
}

// lead has n do what only the leader does.
func (n *node) lead(term raftnode.Term) {
	ctx, cancel := context.WithCancel(n.Context())
	n.stepDown = cancel
	n.s.running.Go(func() { _ = n.watchers.Run(ctx, term) })
	n.s.running.Go(func() { _ = n.expiry.Run(ctx, term) })
	for _, duty := range n.duties {
		n.s.running.Go(func() { _ = duty(ctx, term) })
	}
}

// counting is a node as its limits want it: they ask who leads, and count there.
type counting struct {
	*cluster.Node
	n *node
}

func (c counting) Duty(_ string, run func(context.Context, raftnode.Term) error) {
	c.n.duties = append(c.n.duties, run)
}

func (c counting) Leader() (name, addr string, ok bool) {
	c.n.s.mu.Lock()
	defer c.n.s.mu.Unlock()
	if c.n.s.leader == nil {
		return "", "", false
	}
	return c.n.s.leader.Name, "", true
}

func mark() []byte { return catalog.Mark(cluster.ID) }

func (n *node) lookup(alias string) (record.Upstream, error) {
	view, _, err := n.Read(n.Context(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.Upstream{}, err
	}
	defer view.Close()
	u, err := view.Upstream(0, alias)
	if fault.Of(err) == fault.NotFound {
		err = door.NoServer(alias)
	}
	return u, err
}

func (n *node) letGo(ctx context.Context, l *session.Live) {
	if err := n.router.LetGo(ctx, l); err != nil {
		n.s.t.Error(err)
	}
}

// ownNames are credentials for servers where everybody is who they say.
type ownNames struct{}

func (ownNames) Get(_ context.Context, name string) (header, value string, err error) {
	return "Authorization", "Bearer " + name, nil
}

func (ownNames) Refused(string, string, string) bool { return false }

const issuer = "https://issuer.example"

func person(name string) record.Principal {
	return record.Principal{Issuer: issuer, Subject: name}
}
