//go:build !linux || !(amd64 || arm64)

package confine

import "os/exec"

// Without a sandbox, every path is open.

type grantedPaths struct{}

func (s *Sandbox) rememberGrants(*exec.Cmd, *Policy) { s.granted = grantedPaths{} }
func (*Sandbox) accessTo(string) access              { return openPath }
