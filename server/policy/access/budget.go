package access

import (
	"sync"

	"github.com/mcpraft/mcpraft/server/base/bytecache"
)

// maxItemSetBytes limits the total size of the item sets cached by all Rights on a node. A list
// request checks every upstream, so without a shared limit the cache grows with callers times
// upstreams.
const maxItemSetBytes = 8 << 20

// Approximate sizes in bytes, including the overhead of maps.
const (
	itemSetBytes = 160
	partBytes    = 320
	patternBytes = 64
	heldBytes    = 80
	rightsBytes  = 256
	callerBytes  = 48
)

// An itemSetBudget counts the bytes of cached item sets. When they exceed maxItemSetBytes it evicts
// all of them; each is computed again when a caller needs it.
type itemSetBudget struct {
	mu     sync.Mutex
	bytes  int
	owners map[*Rights]struct{}
}

// charge records that r has cached an item set. The caller must not hold r.mu.
func (b *itemSetBudget) charge(r *Rights, parts []part) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, ok := b.owners[r]; !ok {
		if b.owners == nil {
			b.owners = make(map[*Rights]struct{})
		}
		b.owners[r] = struct{}{}
		b.bytes += r.bytes // owners retains r after its rules have changed
	}
	b.bytes += itemSetBytes + partBytes*cap(parts)
	for i := range parts {
		b.bytes += parts[i].allow.bytes() + parts[i].on.bytes() + parts[i].deny.bytes()
	}
	if b.bytes > bytecache.Scale(maxItemSetBytes) {
		for owner := range b.owners {
			owner.evictItemSets()
		}
		b.bytes, b.owners = 0, nil
	}
}

// bytes estimates the memory that n points to.
func (n *names) bytes() int {
	size := patternBytes * (len(n.exact) + len(n.prefixes) + len(n.globs))
	if n.exact != nil {
		size += partBytes
	}
	return size
}

// size estimates the memory that r retains without its item sets. rules is the result of r.rules, which
// contains the caller's values in conditions.
func (r *Rights) size(rules string) int {
	size := rightsBytes + heldBytes*cap(r.roles) + 2*len(rules)
	for _, h := range r.roles {
		size += patternBytes * len(h.on)
	}
	return size
}
