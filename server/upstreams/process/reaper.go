package process

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// A reaper is the helper process that kills any remaining children if this process is killed. It is
// notified over a pipe when each process group starts and exits. EOF on the pipe means that this
// process is gone.
type reaper struct {
	cmd    *exec.Cmd
	to     io.WriteCloser
	groups map[int]uint64 // registered groups, with their leaders' start times
}

func startReaper(argv []string) (*reaper, error) {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = []string{}
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	to, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		to.Close()
		return nil, err
	}
	return &reaper{cmd: cmd, to: to}, nil
}

// set replaces the registered groups.
func (r *reaper) set(groups map[int]uint64) error {
	w := bufio.NewWriter(r.to)
	for group, began := range groups {
		if known, ok := r.groups[group]; !ok || known != began {
			fmt.Fprintf(w, "+ %d %d\n", group, began)
		}
	}
	for group := range r.groups {
		if _, ok := groups[group]; !ok {
			fmt.Fprintf(w, "- %d 0\n", group)
		}
	}
	r.groups = groups
	return w.Flush()
}

// close stops the helper, which kills every group that is still registered.
func (r *reaper) close() {
	_ = r.to.Close()
	_ = r.cmd.Wait()
}

// Reap is the main function of the helper process. It reads process group registrations from in,
// the pipe from a Runner. At EOF, it kills the groups that are still registered.
func Reap(in io.Reader) {
	// Stopping the service signals all of its processes. The helper must survive that to do its
	// job.
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	groups := make(map[int]uint64)
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		var act string
		var group int
		var started uint64
		if _, err := fmt.Sscanf(lines.Text(), "%1s %d %d", &act, &group, &started); err != nil || group <= 1 {
			continue
		}
		if act == "+" {
			groups[group] = started
		} else {
			delete(groups, group)
		}
	}
	for group, started := range groups {
		killGroup(group, started)
	}
}

// killGroup kills a process group whose leader started at the time began, unless another process
// has since reused the PID. If the leader has exited, the ID still belongs to the group.
func killGroup(group int, began uint64) {
	if now := startTime(group); now == 0 || now == began {
		signalGroup(group, syscall.SIGKILL)
	}
}
