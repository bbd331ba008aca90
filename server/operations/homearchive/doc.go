// Package homearchive stores the homes of stdio servers in the backup destination.
//
// Before each backup, every node archives those of its homes that have changed. Each archive is sealed with its own
// key, also if backups are not encrypted. The binding of the home holds that key, sealed by the key ring, so whatever
// opens a backup's state also opens its archives. docs/format/home-archive.md describes the objects.
//
// # Passes
//
// [Archiver.ArchiveAll] starts a pass on each node, and follows it while it makes progress. The pass belongs to its
// node's [Archiver.Run], so it outlasts a canceled backup and a change of the leader. A new pass replaces the running
// pass, whose uploads continue. Between backups, a node tries its failed homes again, and makes up for a backup that
// it has missed.
//
// To have an archive replaced, delete its object. The next pass then archives the home, also if it is unchanged.
//
// # Guarantees
//
//   - A binding names an archive only after the archive is complete in the destination.
//   - A home that cannot be archived retains its previous archive. No object is overwritten, and a pass deletes only an
//     object that the cluster has rejected.
//   - A home or a node that fails or hangs delays a backup for at most the timeouts in this package.
package homearchive
