// Package homes keeps the files of stdio servers with their processes.
//
//	store := homes.New(node, command, leaving, config)
//	go store.Run(ctx) // the owner must wait for it
//	home, err := store.Open(ctx, upstream, slot, owner, &command)
//	err = home.Begin(ctx) // before each request
//	err = home.End(ctx)   // before each result is returned
//	home.Close(ctx)       // after the process has exited
//
// Prepare decides before each start whether a writable place is private, bound or denied. The home, the package cache
// and the temporary directory are private, and the first file in a user's home binds that user to the node. A
// writable directory that the command names, a path that does not exist yet, or a data file of several processes binds
// the whole upstream before the start. Another named file binds it when the server changes it, because the server may
// only read it. Package placement follows the bindings.
// docs/format/files.md describes the records and directories.
//
// # Guarantees
//
//   - If a process has written a file that this package detects, End succeeds only after the binding has committed.
//   - No process starts or receives a request in place of files that are on another node, or missing. The exception is
//     a user whose home is apart from the shared files: the home's node serves that user.
//   - The work for one start, request, binding or exit does not depend on the number of other homes.
//   - A home is deleted only after a discard, or after a verified copy on another node has been bound. A node announces
//     any other files that have no binding, for example after a crash or a restore.
//   - A move or a restore that is interrupted at any step leaves one complete home in service (see transfer.go).
package homes
