package placement

import (
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A census is the leader's index of the claims on children and standbys, so that a decision reads none of the
// other claims. The term's deciding lock guards it.
type census struct {
	claims   map[string]record.Claim
	byHolder map[holder]map[string]bool // names of claims
	load     map[string]int             // children, by node
	pools    map[pool]int               // children that count against a limit
	shared   map[string]bool            // names of the claims on shared children
	takeover map[string]bool            // caches wantsStandbys, by alias
}

// A holder is one run of a node.
type holder struct {
	node    string
	process record.ID
}

func holderOf(claim record.Claim) holder { return holder{claim.Node, claim.Process} }

// A pool is the shared or the isolated children of an upstream. With an owner, it is that principal's part.
type pool struct {
	alias  string
	shared bool
	owner  string
}

// catalogOwner is the owner of the slots whose children list upstreams.
var catalogOwner = record.OwnerOf(record.Catalog)

// takeCensus reads all claims.
func takeCensus(view *fsm.View) (*census, error) {
	c := &census{
		claims:   make(map[string]record.Claim),
		byHolder: make(map[holder]map[string]bool),
		load:     make(map[string]int),
		pools:    make(map[pool]int),
		shared:   make(map[string]bool),
		takeover: make(map[string]bool),
	}
	for _, prefix := range []string{record.ChildPrefix, record.StandbyPrefix} {
		for claim, err := range view.Claims(prefix) {
			if err != nil {
				return nil, err
			}
			c.put(claim)
		}
	}
	return c, nil
}

// update reads the named claims again.
func (c *census) update(view *fsm.View, names []string) error {
	for _, name := range names {
		claim, err := view.Claim(name)
		switch {
		case fault.Of(err) == fault.NotFound:
			c.remove(name)
		case err != nil:
			return err
		default:
			c.put(claim)
		}
	}
	return nil
}

// put adds claim, or replaces the claim with its name.
func (c *census) put(claim record.Claim) {
	c.remove(claim.Name)
	c.claims[claim.Name] = claim
	h := holderOf(claim)
	if c.byHolder[h] == nil {
		c.byHolder[h] = make(map[string]bool)
	}
	c.byHolder[h][claim.Name] = true
	if _, slot, _ := record.ParseChildClaim(claim.Name); record.SharedSlot(slot) {
		c.shared[claim.Name] = true
	}
	c.count(claim, 1)
}

func (c *census) remove(name string) {
	claim, ok := c.claims[name]
	if !ok {
		return
	}
	delete(c.claims, name)
	delete(c.shared, name)
	h := holderOf(claim)
	delete(c.byHolder[h], name)
	if len(c.byHolder[h]) == 0 {
		delete(c.byHolder, h)
	}
	c.count(claim, -1)
}

// count adds delta to the counts that include claim.
func (c *census) count(claim record.Claim, delta int) {
	alias, slot, ok := record.ParseChildClaim(claim.Name)
	if !ok {
		return
	}
	addCount(c.load, claim.Node, delta)
	owner := record.SlotOwner(slot)
	if owner == catalogOwner {
		return
	}
	shared := record.SharedSlot(slot)
	addCount(c.pools, pool{alias, shared, ""}, delta)
	if owner != "" {
		addCount(c.pools, pool{alias, shared, owner}, delta)
	}
}

func addCount[K comparable](counts map[K]int, key K, delta int) {
	counts[key] += delta
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// wantsStandbys reports whether the shared children of an upstream have standbys.
func (c *census) wantsStandbys(view *fsm.View, alias string) bool {
	if wanted, ok := c.takeover[alias]; ok {
		return wanted
	}
	u, err := view.Upstream(0, alias)
	if err != nil {
		return false
	}
	c.takeover[alias] = !u.Disabled && u.Recovery == record.RecoverTakeover
	return c.takeover[alias]
}
