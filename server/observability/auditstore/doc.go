// Package auditstore stores a node's audit log on disk. Audit events ([Row]) are grouped into
// hash-chained blocks, which are stored in segment files (docs/format/audit.md).
//
//	w, err := auditstore.Plain.Open(dir, auditstore.Chain{Cluster: id, Name: "n1"})
//	err = w.Append(rows...) // survives a process crash
//	blocks, err := w.Seal() // survives a power failure; send the blocks to another node
//	for block, err := range auditstore.Plain.Blocks(dir, nil) { … }
//	report, err := auditstore.Plain.Verify(dir, chain, anchors)
//
// # Guarantees
//
//   - Events accepted by Append survive a process crash. Blocks returned by Seal survive a power
//     failure.
//   - An entry that [Running] accepts survives a process crash until it is released, also if
//     the disk is frozen.
//   - Modifying, adding, removing or moving an event is detected, because it changes the hash of
//     its block and of every later block. Rewriting all of those blocks is detected by an anchor,
//     which records the hash that a block had.
//   - Erasing events retains their hashes, so the chain stays intact.
//   - On a [Disk] with keys, no file contains events or users in plaintext. Only the numbers, times
//     and hashes of blocks are unencrypted.
//
// The package works without a cluster. The caller decides what to audit, replicates blocks to other
// nodes and supplies the anchors.
package auditstore
