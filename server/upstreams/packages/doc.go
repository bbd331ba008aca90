// Package packages installs stdio servers from npm and PyPI, and tries a server before its upstream is
// stored. Create an [Installer] and a [Trials], and call Run on both.
//
// A package is untrusted code. Every program that downloads, builds or starts it runs in the strict sandbox of
// its runner, and can write only to one installation. The node reads that installation only through an
// [os.Root], and executes nothing from it outside a sandbox.
//
// A trial resolves the package to a lock file, installs it, and lists its tools. The admin API stores the lock
// file with the upstream. Every node with the runner then installs from that file, and offers the package
// afterward. docs/format/packages.md describes the formats.
package packages
