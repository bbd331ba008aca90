// Package snapshot stores copies of the state off the node, either as backups in a destination (a
// [blob.Store]) or as single files. It treats the state as an opaque byte stream.
//
// # Backups
//
// [Backups] manages the backups of one cluster. A backup consists of a manifest and the sealed
// files that it lists. The manifest is written last and never modified, and the backup exists only
// once the manifest does. Later metadata, such as a hold or a check result, is stored in separate
// objects. An error that means that a backup cannot be restored is always of kind Integrity and
// names the object.
//
// # Files
//
// A snapshot file holds one backup, with a description at the start and a trailer at the end.
// [CreateFile] gives the file its final name only after it is complete and verified. A truncated or
// modified file always fails verification.
//
// Package server/operations/archive schedules backups, and package snapshot/recovery implements restores and
// drills.
package snapshot
