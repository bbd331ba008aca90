// Package trail is the audit log of a node as files: rows, in blocks that are chained by their
// hashes, in segments (docs/format/audit.md). It works without a cluster.
//
//	w, err := trail.Plain.Open(dir, trail.Chain{Cluster: id, Name: "n1"})
//	err = w.Append(rows...)      // survives the process
//	block, err := w.Seal()       // survives the machine; its bytes go to another node
//	for block, err := range trail.Plain.Blocks(dir, 1) { … }
//	report, err := trail.Plain.Verify(dir, chain, anchor)
//
// # What is guaranteed
//
//   - What Append has taken is read again after the process was killed; what Seal has returned,
//     after the power was cut.
//   - A row that was altered, added, taken away or moved is found: its block has another hash, and
//     so has each one behind it. Who alters all of them is found by an anchor, which says what hash
//     a block had.
//   - Erasing rows leaves their hashes, and the chain whole.
//   - On a [Disk] with keys no file has a row, or a user, in plain: only numbers, times and hashes of blocks.
//
// # What it refuses to know
//
// Who notes what, and why; nodes, and how a block gets to another one; what the cluster has
// anchored.
package trail
