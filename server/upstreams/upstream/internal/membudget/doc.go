// Package membudget charges the memory of messages to a node's budget while they are read.
//
// Start with a [Meter] for the budget. Pass it to [ReadAll] for one message or to [NewReader] for a
// stream of messages, and call [Meter.Release] when the data is no longer needed.
package membudget
