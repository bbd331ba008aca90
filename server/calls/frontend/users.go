package frontend

import (
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/observability/nodestats"
)

// maxUsers limits the users that are counted individually between two samples. The rest are counted
// together.
const maxUsers = 1000

// users counts requests per user. Unlike session lists, it includes modern clients.
type users struct {
	named  sync.Map // record.Principal to *nodestats.Use
	count  atomic.Int64
	others nodestats.Use
}

func (u *users) of(who record.Principal) *nodestats.Use {
	if found, ok := u.named.Load(who); ok {
		return found.(*nodestats.Use)
	}
	if u.count.Load() >= maxUsers {
		return &u.others
	}
	found, known := u.named.LoadOrStore(who, new(nodestats.Use))
	if !known {
		u.count.Add(1)
	}
	return found.(*nodestats.Use)
}

// take returns the users that have sent requests since the last call, and removes the others.
func (u *users) take() (list []nodestats.Used) {
	for key, use := range u.named.Range {
		who := key.(record.Principal)
		if used, some := use.(*nodestats.Use).Take(who.Issuer + "#" + who.Subject); some {
			list = append(list, used)
		} else {
			u.named.Delete(key)
			u.count.Add(-1)
		}
	}
	if used, some := u.others.Take(otherName); some {
		list = append(list, used)
	}
	return list
}
