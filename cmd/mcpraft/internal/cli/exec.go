package cli

import (
	"context"
	"errors"
	"os/exec"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// execStop is how long the command has to exit after a signal.
const execStop = 30 * time.Second

// RunCommand runs a command with the additional environment variables in more. It sends SIGTERM
// when ctx is done, and returns a nonzero exit status as an ExitCode.
func (a *App) RunCommand(ctx context.Context, args []string, more ...string) error {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(a.Environ(), more...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.Stdin, a.Stdout, a.Stderr
	cmd.Cancel = func() error { return Terminate(cmd.Process) }
	cmd.WaitDelay = execStop
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			return ExitCode(128 + int(status.Signal()))
		}
		return ExitCode(exit.ExitCode())
	}
	if err != nil && ctx.Err() == nil {
		return fault.New(fault.Invalid, "cannot run %s: %v", args[0], err)
	}
	return err
}

// A TailBuffer retains the last limit bytes written to it. It is not safe for concurrent use.
type TailBuffer struct {
	Limit int
	buf   []byte
}

func (t *TailBuffer) Write(p []byte) (int, error) {
	t.buf = append(t.buf, p...)
	if over := len(t.buf) - t.Limit; over > 0 {
		t.buf = append(t.buf[:0], t.buf[over:]...)
	}
	return len(p), nil
}

func (t *TailBuffer) String() string { return string(t.buf) }
