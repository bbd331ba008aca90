package adminapi

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A VersionHold keeps the cluster at its version after an upgrade, so that the nodes can be downgraded.
type VersionHold struct {
	Since   Time     `cbor:"1,keyasint,omitempty" json:"since,omitzero"`
	Waiting []string `cbor:"2,keyasint,omitempty" json:"waiting,omitempty"` // fixes and features that need a higher version
}

// gatedChanges lists the fixes and features that take effect at a cluster version. Add the changes of each
// new version.
var gatedChanges = []struct {
	since uint32
	what  string
}{
	{5, "sealed request states, which a client cannot alter or use for another call"},
	{5, "tasks, input rounds and upstream sessions that never continue at another server"},
	{5, "sign-outs, blocks and restores that end the browser sessions that began with a token"},
	{5, "offboardings that cover redeclared tokens and find the shared accounts of the user"},
	{5, "REST checks of unselected routes and undeclared fields, and REST uploads"},
	{5, "stdio servers that run in their clients"},
	{5, "call records that name a disabled or unreachable server, or a pending approval"},
	{5, "the built-in role approver"},
}

// AddVersionHold adds a hold that was placed at the given time. A hold does not degrade the cluster.
func (s *ClusterStatus) AddVersionHold(since Time) {
	s.VersionHold = &VersionHold{Since: since}
	if s.Version >= gatedChanges[len(gatedChanges)-1].since { // there is no higher version
		s.Notices = append(s.Notices, fmt.Sprintf("the cluster version is held at %d, so the next upgrade can be undone; "+
			"to cancel the hold, run: mcpraft registry unregister resource %s", s.Version, record.VersionHoldKey))
		return
	}
	s.Notices = append(s.Notices, record.VersionHoldHint(s.Version))
	for _, change := range gatedChanges {
		if change.since > s.Version {
			s.VersionHold.Waiting = append(s.VersionHold.Waiting, change.what)
			s.Notices = append(s.Notices, fmt.Sprintf("waiting for cluster version %d: %s", change.since, change.what))
		}
	}
}

// VersionHold returns the registry entry that holds the cluster version, or nil if there is none. It works
// with nodes of every release.
func (c *Client) VersionHold(ctx context.Context, o ReadOptions) (*Entry, error) {
	e, _, err := c.WhereIs(ctx, &WhereIsRequest{ReadOptions: o, Type: record.TypeResource.String(), Key: record.VersionHoldKey})
	switch {
	case fault.Of(err) == fault.NotFound:
		return nil, nil //nolint:nilnil // no hold
	case err != nil:
		return nil, err
	}
	return &e, nil
}
