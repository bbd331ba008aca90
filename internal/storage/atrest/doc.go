// Package atrest encrypts the data that a node stores on disk. [Create] and [Open] return a
// [Store], which holds the node's data keys. The keys are stored in storage.keys, sealed with the
// root keys (docs/format/storage-keys.md). A Store provides:
//   - [Store.FS], a file system that seals every file page by page (docs/format/page-file.md).
//   - [Store.Seal] and [Store.Open] for pieces: byte strings that other packages store in their own
//     files, such as Raft log entries and audit events.
//
// Each file and piece records whether it is sealed, and with which key. Enabling encryption,
// disabling it and rotating a key are therefore the same operation: [Store.Settle] rewrites all
// data that does not match the current mode and key, and then drops the unused keys.
//
// # Guarantees
//
//   - A data key is synced to disk before anything is sealed with it.
//   - A page is written once and never overwritten, so a torn write cannot damage synced data.
//   - A page that was modified, moved, duplicated or taken from another file fails to open.
//   - Once all data is sealed, a plaintext file is rejected as corrupt.
//   - A crash during Settle leaves each file in either its old or its new form.
//
// The package does not detect a whole file being replaced by another file of the same node, or a
// file being truncated at a page boundary. The reader of the file must check for that.
//
// The package does not interpret files or pieces. The caller supplies the root keys and decides
// when to rotate keys.
package atrest
