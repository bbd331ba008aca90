package lookup

import (
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// ParsePattern is Snapshot.Pattern for a call.
func ParsePattern(c *operation.Call, snapshot *catalog.Snapshot, text string) (record.Pattern, error) {
	if c.Plan != nil { // the same files must give the same plan before and after a server is listed
		snapshot = EmptySnapshot()
	}
	return snapshot.Pattern(text)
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
