package exchange

import "time"

// A Limit is the state of a rate limit for the sender of a message. A node's view of it can be
// slightly stale.
type Limit struct {
	Name   string // "" if no limit applies
	Limit  uint64 // calls per Window
	Window time.Duration
	Left   uint64
	Reset  time.Duration // time until more calls are available

	Refused bool // the limit rejected the message
}
