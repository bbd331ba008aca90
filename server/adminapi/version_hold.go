package adminapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A VersionHold keeps the cluster at its version after an upgrade, so that the nodes can be downgraded.
type VersionHold struct {
	Since   Time     `cbor:"1,keyasint,omitempty" json:"since,omitzero" clock:"log"`
	Waiting []string `cbor:"2,keyasint,omitempty" json:"waiting,omitempty"` // fixes and features that need a higher version
}

// nextVersion is the highest cluster version, and waitingChanges lists the fixes and features that take
// effect at it. The list is empty while the previous release has that version.
const nextVersion = 9

var waitingChanges = []string{
	"a forced change of an upstream together with its secrets is reported as drift, and does not count as an apply",
	"a token that somebody else created for a user gets its own homes and processes",
	"a grant adds to the tokens of a user without an identity provider",
	"groups that nobody confirms stop granting after seven days",
	"a tool review outlasts --pin off and the removal of its server, and a rejected tool waits after any change",
	"new tools of servers that run in their clients are held",
	"a new stdio server no longer gets require_sandbox: shield in place of its command's default",
	"an older stdio server can keep its home with --home node",
	"dates are right after the clocks were corrected",
}

// AddVersionHold adds a hold that was placed at the given time. A hold does not degrade the cluster.
func (s *ClusterStatus) AddVersionHold(since Time) {
	s.VersionHold = &VersionHold{Since: since}
	if s.Version >= nextVersion { // there is no higher version
		s.Notices = append(s.Notices, fmt.Sprintf("the cluster version is held at %d, so the next upgrade can be undone; "+
			"to cancel the hold, run: mcpraft registry unregister resource %s", s.Version, record.VersionHoldKey))
		return
	}
	s.Notices = append(s.Notices, record.VersionHoldHint(s.Version))
	s.VersionHold.Waiting = slices.Clone(waitingChanges)
	for _, change := range waitingChanges {
		s.Notices = append(s.Notices, fmt.Sprintf("waiting for cluster version %d: %s", nextVersion, change))
	}
}

// VersionHold returns the registry entry that holds the cluster version, or nil if there is none.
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
