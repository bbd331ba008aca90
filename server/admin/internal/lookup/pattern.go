package lookup

import (
	"context"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// ParsePattern is Snapshot.Pattern for this cluster. During a rolling upgrade it translates listed
// names into the upstream's names, as the older nodes do, so that the request still succeeds.
func ParsePattern(ctx context.Context, c *operation.Call, snapshot *catalog.Snapshot, text string) (record.Pattern, error) {
	if c.Plan != nil { // the same files must give the same plan before and after a server is listed
		return EmptySnapshot().Pattern(text)
	}
	p, err := snapshot.Pattern(text)
	if err != nil || !p.Listed || strings.Contains(text, "/") {
		return p, err
	}
	if ok, err := c.AllSupport(ctx, fsm.PatternsSince); ok || err != nil {
		return p, err
	}
	return snapshot.ByOwnNames(p), nil
}

// Restricting is Pattern.Restricting for the text of a valid pattern.
func Restricting(text string) string {
	p, _ := record.ParseResource(text)
	return p.Restricting().String()
}

// EmptySnapshot returns a catalog without servers.
var EmptySnapshot = sync.OnceValue(func() *catalog.Snapshot {
	return catalog.NewSnapshot(catalog.NewView(), new(record.HiddenTools), nil, nil)
})
