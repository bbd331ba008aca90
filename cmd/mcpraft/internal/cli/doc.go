// Package cli provides what all mcpraft commands share: I/O streams, global flags, saved contexts
// and output formatting. Start with App. App.WithClient connects to the admin API, and App.Show
// prints a result in the selected format.
package cli
