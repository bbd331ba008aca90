// Package audit records who did what through this node, and searches the events of all nodes. Each
// node appends its events to a hash chain that package trail stores in the data directory. One
// other node holds a copy of the chain.
//
//	l, err := audit.New(node, redactor, listedName, exported, config)
//	go l.Run(ctx)
//	l.Message(m, method, endpoint) // after a client message completes
//	err = l.Before(ctx, m)         // before a message is sent upstream
//	l.Operation(o)                 // after an admin API operation completes
//	err = l.Refuses()              // not nil if this node must reject requests
//
// # Guarantees
//
//   - Recording an event never waits for a sync, unless the settings require a call to be
//     recorded before it is sent.
//   - An event reaches the operating system within 10 ms, and then survives a process crash. It
//     reaches the disk within one second and another node within two.
//   - A call that can change something is in the file of running calls before it is sent. If the
//     process crashes before the call's event is written, the next process records the call as lost.
//     While the disk does not respond, the entry is in a spill file, or the call is rejected.
//   - Events that occur before the settings are known, at startup or while a new cluster is seeded,
//     are queued and then recorded according to those settings.
//   - Events that cannot be written are counted, and the next event reports the count. No event is
//     dropped silently.
//
// # Limits
//
// At most maxWaiting events wait for the disk. They retain at most maxWaitingBytes of requests
// whose arguments are still to be read. A floodLimit bounds the events of unauthenticated
// requests, and counts the other requests for at most maxSenders senders.
//
// The package does not define the on-disk format (see package trail), and does not authorize the
// actions that it records.
package audit
