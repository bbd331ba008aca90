// Package notation parses human-written durations, sizes, times, integers and names, with the same
// rules for flags, files and requests. It rejects ambiguous input with an error that shows what to
// write instead. [Nearest] suggests a correction for a misspelled name.
package notation
