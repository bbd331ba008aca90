package server

import (
	"flag"
	"testing"
)

// TestMain runs eight tests at once unless -parallel is set. The tests mostly wait for a node to
// start or stop, so the number of processors is too low a default.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	m.Run()
}
