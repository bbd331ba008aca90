// Package stdio holds a node's state for the processes of stdio servers: which process runs under
// which claim, restart backoff, first starts, standbys and calls in flight. It does not acquire
// claims, start processes or read MCP messages.
//
// Call [NewTable] once, and [Table.Slot] for each claim. To start a process:
//
//  1. Call [Slot.BeginStart], [Slot.SetOwner] and [Slot.Prepare].
//  2. Call [Table.AwaitInstall], start the process, and pass [NewChild] to [Table.Add].
//  3. Enclose each call in [Gate.Enter] and [Gate.Exit] of the child.
//  4. Call [Table.Exited] after the process has exited.
//
// Call [Slot.BlockAndStop] before the claim is released or moved, and [Table.Remove] afterward.
package stdio
