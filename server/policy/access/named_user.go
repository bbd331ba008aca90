package access

import (
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// subjectsOfToken iterates over the grant subjects that match an API token. Only a grant to its named user does:
// a grant to anyone would widen every token.
func subjectsOfToken(c *exchange.Caller) iter.Seq[string] {
	return func(yield func(string) bool) {
		if c.ReceivesGrants {
			yield(record.UserOf(c.Principal).String())
		}
	}
}

// rightsKey returns the key under which a Policy caches the Rights of c. Caller.Key ignores ReceivesGrants,
// because nodes of different releases compare that key.
func rightsKey(c *exchange.Caller) exchange.CallerKey {
	key := c.Key()
	if c.ReceivesGrants {
		key[len(key)-1] ^= 1
	}
	return key
}
