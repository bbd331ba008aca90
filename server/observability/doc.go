// Package observability decides what is recorded about calls and nodes, and where the records go.
//
// Start with audit for audit events, nodestats for metrics, and problems for the list that status shows.
package observability
