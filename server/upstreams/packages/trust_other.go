//go:build !linux

package packages

// Other systems do not keep their CAs in files.
var systemCAFiles, systemCADirs []string
