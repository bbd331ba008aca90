//go:build !unix

package rootkey

import "os/exec"

// endWithChildren does nothing, because this platform has no process groups.
func endWithChildren(*exec.Cmd) {}
