package fsm

import "github.com/mcpraft/mcpraft/fsm/record"

// ConfirmationsSince is the cluster version from which groups grant only while they are confirmed.
const ConfirmationsSince = 9

func confirmsGroups(p *Proposal) bool {
	c, ok := p.Command.(*ObserveUsers)
	return ok && len(c.Awaited) > 0
}

// awaitConfirmation starts the period within which the identity provider must first confirm a user. A period
// never starts twice, so that a new API token cannot extend it.
func (t *tx) awaitConfirmation(p record.Principal) {
	seen := t.presence(p)
	if seen.Confirmed != 0 || seen.Awaited != 0 {
		return
	}
	seen.Awaited = t.now
	t.put(presenceKey(t.scope, p), t.encode(seen))
}
