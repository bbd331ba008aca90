// Package guardrail inspects the arguments and results of calls, and blocks, redacts or truncates
// them.
//
// [Guardrails.Now] returns the current [Set], and [Set.Inspect] returns the [Inspection] of one
// call. The dispatcher passes it every message of that call, in this order:
//
//  1. [Inspection.ChangeRequest], after which changed arguments must be authorized again.
//  2. [Inspection.DecideRequest], which can require an approval.
//  3. [Inspection.Event] and [Inspection.Reply] for the messages that precede the response.
//  4. [Inspection.Response].
//
// A guardrail fails closed: a check that cannot run blocks the message, and a condition that cannot
// be evaluated counts as true and as an error. No error, decision or metric contains a matched value.
//
// The package does not send MCP messages (see server/calls/dispatch) or store approvals (see
// server/policy/approval).
package guardrail
