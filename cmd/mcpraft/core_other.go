//go:build !unix

package main

// forbidCoreDumps does nothing: there is no such limit here.
func forbidCoreDumps() error { return nil }
