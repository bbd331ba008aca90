//go:build !linux || !(amd64 || arm64)

package confine

import (
	"errors"
	"os/exec"
	"runtime"
)

func detect() Support {
	problem := "the sandbox is not available on " + runtime.GOOS + "/" + runtime.GOARCH
	return Support{Problem: problem, NamespaceProblem: problem}
}

func (*Sandbox) launch(*exec.Cmd, *Policy) error { return errors.ErrUnsupported }

type inode struct{}

// SecretFiles returns no files, because no program has rules on this platform.
func (*Protected) SecretFiles() SecretFiles { return SecretFiles{} }
