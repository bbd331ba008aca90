// Package homearchive stores the homes of stdio servers in the backup destination.
//
// Before each backup, every node archives those of its homes that have changed. Each archive is sealed with its own
// key, also if backups are not encrypted. The binding of the home holds that key, sealed by the key ring, so whatever
// opens a backup's state also opens its archives. docs/format/home-archive.md describes the objects.
//
// # Guarantees
//
//   - A binding names an archive only after the archive is complete in the destination.
//   - A home that cannot be archived retains its previous archive.
package homearchive
