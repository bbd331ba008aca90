package credential

import "github.com/mcpraft/mcpraft/raftnode"

// Replica reads and changes the replicated state.
//
// Deprecated: Use [raftnode.Replica].
type Replica = raftnode.Replica
