package router

import (
	"fmt"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

func TestSelectionsEnterNoCache(t *testing.T) {
	r := &Router{views: views{Limit: maxViews}, lists: lists{Limit: maxPages}}
	r.requestedPages.Limit = maxRequestedPages
	whole := catalog.NewView(listed("a", `{"name":"x","inputSchema":{"type":"object"}}`, `{"name":"y","inputSchema":{"type":"object"}}`))
	for i := range 4 {
		q := &exchange.Request{Only: exchange.Selection(fmt.Sprint("a__x,b", i/2))}
		e := aggregate{r: r, q: q, unfiltered: whole, by: dispatch.Visibility{}.Only(q.Only)}
		page, err := r.page(pageKey{view: e.forModel(), method: mcp.ToolsList}, "", q.Only)
		if want := `{"tools":[{"name":"a__x","inputSchema":{"type":"object"}}]}`; err != nil || string(page) != want {
			t.Fatalf("the list is %s, %v", page, err)
		}
	}
	if n := r.views.Len() + r.lists.Len() + r.requestedPages.Len(); n > 0 {
		t.Errorf("the caches have %d entries", n)
	}
}
