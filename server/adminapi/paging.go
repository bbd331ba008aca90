package adminapi

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// paged is a response that can have a next page.
type paged interface{ nextCursor() string }

func (p *Page[T]) nextCursor() string { return p.Next }
func (a *Access) nextCursor() string  { return a.Next }

// paging detects a list whose cursors form a cycle, so that no caller's loop needs a check. It follows
// the latest listing of each operation in constant memory, using Brent's algorithm.
type paging struct {
	mu    sync.Mutex
	walks map[Op]walk
}

// A walk is a run of requests in which each request used the cursor of the previous response.
type walk struct {
	filter     string
	next, mark string // mark is an earlier cursor, which a cycle reaches again
	pages      int
}

// advance records that r returned the cursor next.
func (p *paging) advance(r request, next string) error {
	if next == "" {
		return nil
	}
	query := queryOf(r)
	cursor := cmp.Or(query.Get("after"), query.Get("cursor"))
	for _, name := range []string{"after", "cursor", "limit"} {
		query.Del(name)
	}
	filter := fmt.Sprint(r.About(), query)
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.walks[r.op()]
	if w.next != cursor || w.filter != filter {
		w = walk{filter: filter, mark: cursor}
	}
	if next == cursor || next == w.mark {
		return fault.New(fault.Internal, "cannot read the list %s: its pages do not advance", r.op()).
			WithHint("check that no proxy in front of the admin port caches responses or drops the query, or pass a node's address with --addr")
	}
	if w.next, w.pages = next, w.pages+1; w.pages&(w.pages-1) == 0 {
		w.mark = next
	}
	if p.walks == nil {
		p.walks = make(map[Op]walk)
	}
	p.walks[r.op()] = w
	return nil
}
