package access

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Judge authorizes act for c. It returns nil if the request can proceed, or the Verdict that denies
// it. A request that no role allows is recorded for Noted, even if observe mode lets it proceed.
// Admin API operations are enforced in every mode.
func (a *Access) Judge(c *exchange.Caller, act *Act) *Verdict {
	r := a.Now().Of(c)
	mode := r.Mode
	if act.Operation != "" {
		mode = record.AccessEnforce
	}
	if mode == record.AccessOpen {
		return nil
	}
	v := r.May(act)
	if !v.OK {
		return a.recordDenial(c, act, v, mode == record.AccessEnforce)
	}
	act.Role = v.Role
	return nil
}

// recordDenial records that no role allows act. It returns v if the request is denied, or nil
// otherwise.
func (a *Access) recordDenial(c *exchange.Caller, act *Act, v Verdict, refused bool) *Verdict {
	a.metrics.count(act, refused)
	a.denials.add(Noted{Who: c.Principal, Permission: act.permission(), On: act.On, Via: act.Via, Refused: refused}, time.Now())
	if !refused {
		return nil
	}
	return &v
}

// A Noted counts a principal's attempts, since this node started, to do something that no role
// allows.
type Noted struct {
	Who        record.Principal
	Permission string         // the missing permission
	On         record.Pattern // the target; "*" for new targets beyond the per-principal limit
	Via        string         // virtual server; "" if none
	Refused    bool           // false if the access mode allowed the request

	Times uint64
	Last  time.Time
}

// Limits on recorded attempts. A client that tries random names must not evict the records of other
// principals.
const (
	maxDenialPrincipals    = 2048 // beyond this, the least recently active are evicted
	maxDenialsPerPrincipal = 16
	maxDenialNameBytes     = 256 // in bytes; a longer name or URI is truncated
)

// denialLog holds a node's Noted records.
type denialLog struct {
	mu          sync.Mutex
	byPrincipal map[record.Principal]*attempts
}

// attempts holds the Noted records of one principal. Times and Last are zero in the map keys.
type attempts struct {
	last  time.Time
	tried map[Noted]*Noted
}

func (n *denialLog) add(what Noted, now time.Time) {
	if name := what.On.Name; len(name) > maxDenialNameBytes {
		what.On.Name, what.On.Prefix = strings.ToValidUTF8(strings.Clone(name[:maxDenialNameBytes]), ""), true
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.byPrincipal[what.Who]
	if p == nil {
		n.evictIfFull()
		p = &attempts{tried: make(map[Noted]*Noted)}
		n.byPrincipal[what.Who] = p
	}
	if len(p.tried) >= maxDenialsPerPrincipal && p.tried[what] == nil {
		what.On, what.Via = record.Pattern{What: record.PatternAll}, ""
	}
	seen := p.tried[what]
	if seen == nil {
		seen = &what
		p.tried[what] = seen
	}
	seen.Times++
	seen.Last, p.last = now, now
}

// evictIfFull evicts the least recently active quarter of the principals if the map is full.
func (n *denialLog) evictIfFull() {
	if n.byPrincipal == nil {
		n.byPrincipal = make(map[record.Principal]*attempts)
	}
	if len(n.byPrincipal) < maxDenialPrincipals {
		return
	}
	var last []time.Time
	for _, p := range n.byPrincipal {
		last = append(last, p.last)
	}
	slices.SortFunc(last, time.Time.Compare)
	until := last[len(last)/4]
	for who, p := range n.byPrincipal {
		if !p.last.After(until) {
			delete(n.byPrincipal, who)
		}
	}
}

// Noted returns the attempts that no role allowed, sorted by principal and then by descending
// count.
func (a *Access) Noted() []Noted {
	a.denials.mu.Lock()
	defer a.denials.mu.Unlock()
	var list []Noted
	for _, p := range a.denials.byPrincipal {
		for _, t := range p.tried {
			list = append(list, *t)
		}
	}
	slices.SortFunc(list, func(x, y Noted) int {
		return cmp.Or(cmp.Compare(x.Who.Issuer, y.Who.Issuer), cmp.Compare(x.Who.Subject, y.Who.Subject), cmp.Compare(y.Times, x.Times),
			cmp.Compare(x.On.String(), y.On.String()), cmp.Compare(x.Permission, y.Permission))
	})
	return list
}
