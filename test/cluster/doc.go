// Package cluster tests whole clusters with the real CLI and Go fakes, in virtual time. It needs only
// Go, and is part of make integration. Put a test here unless clustertest.Run states that it
// cannot work.
package cluster
