// Package archive copies the Raft log and backups to an external destination, so that the cluster
// can be restored after losing every node. It connects backups (package snapshot) and log segments
// (package wal) to the local replica, and uses a claim so that only one node works on backups at a
// time.
//
// Call New and then NewArchiver on every node. The leader runs the Archiver's tasks: Run archives
// the log, Rebase ensures that a base backup exists, and BackUp, Check and Retain take, verify and
// prune backups on a schedule. WatchHomes deletes the archives of discarded homes.
//
// The package guarantees that:
//   - A backup returned by Backups.Run, and a segment recorded in the replicated state, are
//     complete in the destination.
//   - The segments of a timeline are contiguous, except for recorded gaps.
//   - Nothing is deleted that is needed by the retention policy, a hold, the latest good backup, or
//     a point within the point-in-time recovery window. That includes the archives of homes, unless a
//     home is discarded.
//   - No archive of a home is deleted or hidden while a cluster on another timeline can need it.
//
// It does not depend on the admin API or the configuration file.
package archive
