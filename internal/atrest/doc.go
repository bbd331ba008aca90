// Package atrest seals what a node keeps on its disk. A [Store] has the node's data keys, which lie
// in storage.keys, sealed for the root keys (docs/format/storage-keys.md). It offers two things:
//
//   - [Store.FS], a file system that seals every file in pages (docs/format/page-file.md);
//   - [Store.Seal] and [Store.Open] for pieces in files of others: log entries, audit rows.
//
// Files and pieces say themselves whether, and by which key, they are sealed. So switching on,
// switching off and replacing a key are one thing: [Store.Settle] writes anew whatever is not as new
// things would be written, and then gives up the keys that nothing needs.
//
// # What is guaranteed
//
//   - A data key is synced to the disk before anything is sealed by it.
//   - A page is written once and never in place: a torn write cannot damage what was synced.
//   - A page that was changed, moved, repeated or taken from another file does not open.
//   - Once all is sealed a plain file is refused as damage.
//   - A crash at any moment of Settle leaves each file as it was or as it was to become.
//
// A whole file that is put in the place of another of the same node, or cut at the end of a page, is
// for its reader to notice.
//
// # What it refuses to know
//
// What files and pieces mean; where root keys come from; when keys are to be replaced.
package atrest
