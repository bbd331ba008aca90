// Package defaults has the default settings of the router, the tasks and the cache. The CLI's
// configuration imports it instead of those packages, so that the tests of a command do not link them.
package defaults

import "time"

// StreamAfter is the delay of the event stream for most clients. A stream costs as much as the rest of a
// call, but many clients need early response headers. If the connection breaks before them, the Python
// SDK closes the whole client, and browsers and OkHttp send the request again. The Rust SDK can hold back
// its next message until they arrive.
const StreamAfter = 50 * time.Millisecond

// ApprovalHold is how long a call waits for its approval. The shortest default timeout of an official
// SDK is 5 s.
const ApprovalHold = 4 * time.Second

// InputTimeout is how long a call waits for input.
const InputTimeout = 15 * time.Minute

// PromoteAfter is how long a call runs before it becomes a task.
const PromoteAfter = 10 * time.Second

// TaskRetention is how long a task is stored after it has ended.
const TaskRetention = time.Hour

// Settings of the response cache.
const (
	CacheMemory  = 64 << 20 // bytes
	CacheMaxSize = 100_000  // results in memory
	RedisPrefix  = "mcpraft"
	RedisTimeout = 20 * time.Millisecond
)
