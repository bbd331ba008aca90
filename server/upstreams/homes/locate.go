package homes

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

var opLocate = peer.Op[Change, Location](peerop.UpstreamHome)

// A Change holds a stdio upstream before and after a write (docs/format/files.md).
type Change struct {
	Old  record.Upstream `cbor:"1,keyasint"`
	Next record.Upstream `cbor:"2,keyasint"`
}

// A Location states where one node runs the processes of a Change. A home is "" if it is private or temporary, or
// if the node lacks the program.
type Location struct {
	OldHome  string `cbor:"1,keyasint,omitempty"`
	NextHome string `cbor:"2,keyasint,omitempty"`
	Binds    bool   `cbor:"3,keyasint,omitempty"` // after the change, data outside the private homes binds the upstream
}

// Locate asks a node, which can be this node, what a change would do to the home of an upstream.
func (s *Store) Locate(ctx context.Context, node string, change Change) (Location, error) {
	if node == s.c.Self {
		return s.locate(ctx, change), nil
	}
	return opLocate.Call(ctx, s.node, node, change)
}

func (s *Store) locate(ctx context.Context, change Change) (l Location) {
	if c, ok := s.command(ctx, &change.Old); ok {
		l.OldHome = s.outsideHome(c, &change.Old)
	}
	c, ok := s.command(ctx, &change.Next)
	if !ok {
		return l
	}
	l.NextHome = s.outsideHome(c, &change.Next)
	s.nameNodeHome(&c, &change.Next)
	l.Binds = slices.ContainsFunc(Prepare(&c, &change.Next).named, func(p *namedPath) bool {
		return p.isDirectory() || p.isAwaited() || p.isDataFile()
	})
	return l
}

// outsideHome returns the HOME of the processes of u that run c, or "" if it is private or temporary.
func (s *Store) outsideHome(c process.Command, u *record.Upstream) string {
	Prepare(&c, u)
	policy := &c.Sandbox
	if policy.Private != nil && policy.Private.ReplaceHome {
		return ""
	}
	home := cmp.Or(lookup(variables(&c), "HOME"), os.Getenv("HOME"))
	isHidden := policy.Level == confine.Shield && filepath.IsAbs(home) && policy.Protected.Hides(home)
	if policy.Level != confine.Strict && !isHidden {
		return home
	}
	if s.c.Dir == "" || policy.Home == "" {
		return ""
	}
	return confine.CommandHome(s.c.Dir, policy.Home)
}

// nameNodeHome makes the home of c a path that binds u, if u has chosen to stay in that home.
func (s *Store) nameNodeHome(c *process.Command, u *record.Upstream) {
	if u.NodeHome {
		c.NodeHome = s.outsideHome(*c, u)
	}
}
