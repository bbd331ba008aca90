// Package audit notes who did what through this node, in a chain of rows that package trail keeps
// below the data directory, and that one other node has a copy of.
//
//	l, err := audit.New(config)
//	go l.Run(ctx)
//	l.Message(m, endpoint) // when a message of a client has ended
//	err = l.Before(ctx, m) // when it is about to go to an upstream
//	l.Operation(o)         // when one of the admin API has ended
//	err = l.Refuses()      // why this node must take no requests now
//
// # What is guaranteed
//
//   - Who reports something never waits for a disk, but for a call that the settings want noted
//     before it is sent.
//   - Rows reach the system within 10 ms, and survive the process from then on; the disk within a
//     second; another node within two.
//   - What happens before the settings are known, at a node's start and while a new cluster is
//     seeded, waits for them and has the rows that they ask for.
//   - What could not be noted is counted, and the next row says how much it was. Nothing is left out
//     in silence.
//
// # Bounds
//
// Rows that wait for the disk: maxWaiting, with maxWaitingBytes of requests whose arguments are
// still to be read. Addresses whose refused requests are counted: maxStrangers.
//
// # What it refuses to know
//
// How rows lie on the disk (trail), how they are searched and shown, and whether anybody may do
// what they tell of.
package audit
