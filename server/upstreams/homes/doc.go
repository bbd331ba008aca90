// Package homes keeps the files of stdio servers with their processes.
//
//	store := homes.New(node, command, leaving, config)
//	go store.Run(ctx) // the owner must wait for it
//	home, err := store.Open(ctx, upstream, owner, &command)
//	err = home.Begin()    // before each request
//	err = home.End(ctx)   // before each result is returned
//	home.Close(ctx)       // after the process has exited
//
// The first file in a user's home binds that user to the node. A change to a path that the command names binds the
// whole upstream. Package placement follows the bindings. docs/format/files.md describes the records and directories.
//
// # Guarantees
//
//   - If a process has written a file that this package detects, End succeeds only after the binding has committed.
//   - No process starts or receives a request in place of files that are on another node, or missing.
//   - A home is deleted only after a discard or an erasure. A node announces any other files that have no binding, for
//     example after a crash or a restore.
package homes
