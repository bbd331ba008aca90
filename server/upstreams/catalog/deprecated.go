package catalog

import (
	"bytes"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Replica reads and changes the replicated state.
//
// Deprecated: Use [raftnode.Replica].
type Replica = raftnode.Replica

// Sound reports whether clients can be shown an item exactly as its upstream lists it.
//
// Deprecated: Use [Mend], which also repairs items.
func Sound(k Kind, raw []byte, modern bool) bool {
	if len(raw) > record.MaxItemBytes {
		raw = strictjson.Compact(raw) // white space does not count against the limit
	}
	shown := Mend(k, raw, modern)
	return shown != nil && bytes.Equal(shown, raw)
}
