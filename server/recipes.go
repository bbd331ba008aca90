package server

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/door"
)

const maxRecipes = 4096 // upstreams kept in memory

// recipes are the records of upstreams for the message plane: in memory, and
// forgotten when a change of them is applied. A call costs a map.
type recipes struct {
	node   raftnode.Replica
	newest *raftnode.PacedReader // for aliases that this replica does not know

	mu         sync.Mutex
	renewed    func(alias string)
	known      map[string]record.Upstream
	generation uint64 // counts changes: what was read before one is not kept
}

func newRecipes(node raftnode.Replica) *recipes {
	return &recipes{node: node, newest: raftnode.NewPacedReader(node), known: make(map[string]record.Upstream)}
}

// follow tells renewed of each upstream that changes from now on; it must not block. The
// replica changes while the server is still built, so what was read before is forgotten.
func (r *recipes) follow(watch func(func([]fsm.Change)), renewed func(alias string)) {
	r.mu.Lock()
	r.renewed = renewed
	r.mu.Unlock()
	watch(r.changed)
	r.changed([]fsm.Change{{Noun: fsm.ChangedAll}})
}

// changed is told of every change of this replica.
func (r *recipes) changed(list []fsm.Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range list {
		switch c.Noun {
		case fsm.ChangedUpstream:
			delete(r.known, c.Key)
			r.generation++
			r.renewed(c.Key)
		case fsm.ChangedAll:
			clear(r.known)
			r.generation++
		}
	}
}

// get is the upstream of that alias. One that this replica does not know may be newer than it,
// and a client takes "not found" for the end of its session: only a linearizable read says that.
func (r *recipes) get(alias string) (record.Upstream, error) {
	r.mu.Lock()
	u, ok := r.known[alias]
	generation := r.generation
	r.mu.Unlock()
	if ok {
		return u, nil
	}
	view, _, err := r.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return u, err
	}
	if u, err = r.read(view, alias, generation); fault.Of(err) != fault.NotFound || record.ValidAlias(alias) != nil {
		return u, err
	}
	if view, err = r.newest.Read(context.Background()); err != nil {
		return u, fault.New(fault.Unavailable, "this node cannot tell at the moment whether there is a server %q: %w", alias, err).
			WithHint("use another node, or try again").After(time.Second)
	}
	return r.read(view, alias, generation)
}

// read finds an upstream in view, which it closes, and keeps it if nothing has changed since generation.
func (r *recipes) read(view *fsm.View, alias string, generation uint64) (record.Upstream, error) {
	defer view.Close()
	u, err := view.Upstream(0, alias)
	if fault.Of(err) == fault.NotFound {
		return u, door.NoServer(alias)
	}
	if err != nil {
		return u, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.generation == generation && len(r.known) < maxRecipes {
		r.known[alias] = u
	}
	return u, nil
}
