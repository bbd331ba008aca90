package process

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// reaperTimeout is how long the helper can leave its input unread before it is replaced.
const reaperTimeout = time.Second

// A reaper manages the helper process that kills any remaining children if this process is killed. The helper is
// notified over a pipe when each process group starts and exits. EOF on the pipe means that this
// process is gone. A reaper is safe for concurrent use.
type reaper struct {
	argv []string // if it is empty, the reaper does nothing
	log  *slog.Logger

	mu     sync.Mutex
	cmd    *exec.Cmd // nil until the first group, and after a failure
	to     *os.File
	groups map[int]uint64 // registered groups, with their leaders' start times
}

// add registers a group whose leader started at the time began. It starts a helper if there is none or if it
// has failed.
func (r *reaper) add(group int, began uint64) {
	if len(r.argv) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.groups[group] = began
	r.notify(fmt.Appendf(nil, "+ %d %d\n", group, began))
}

func (r *reaper) remove(group int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.groups[group]; !ok {
		return
	}
	delete(r.groups, group)
	r.notify(fmt.Appendf(nil, "- %d 0\n", group))
}

// notify sends a change to the helper, or all groups to a new helper. r.mu must be held.
func (r *reaper) notify(change []byte) {
	if r.cmd != nil && r.send(change) == nil {
		return
	}
	if err := r.start(); err != nil {
		r.log.Error("cannot start the helper that kills child processes if this process is killed", "error", err)
	}
}

func (r *reaper) start() error {
	from, to, err := os.Pipe()
	if err != nil {
		return err
	}
	defer from.Close()
	cmd := exec.Command(r.argv[0], r.argv[1:]...)
	cmd.Env = []string{}
	cmd.Dir = "/"
	cmd.Stdin = from
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		to.Close()
		return err
	}
	r.cmd = cmd
	r.to = to
	var all []byte
	for group, began := range r.groups {
		all = fmt.Appendf(all, "+ %d %d\n", group, began)
	}
	return r.send(all)
}

// send writes to the helper. After an error, it kills the helper, which would otherwise act on the end of its input.
func (r *reaper) send(lines []byte) error {
	_ = r.to.SetWriteDeadline(time.Now().Add(reaperTimeout))
	_, err := r.to.Write(lines)
	if err != nil {
		_ = r.cmd.Process.Kill()
		r.stop()
	}
	return err
}

// close stops the helper, which kills every group that is still registered.
func (r *reaper) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cmd != nil {
		r.stop()
	}
}

func (r *reaper) stop() {
	_ = r.to.Close()
	_ = r.cmd.Wait()
	r.cmd = nil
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

// killGroup kills a process group whose leader started at the time began.
func killGroup(group int, began uint64) { signalStartedGroup(group, began, syscall.SIGKILL) }

// signalStartedGroup signals a process group whose leader started at the time began, unless another process
// has since reused the PID. If the leader has exited, the ID still belongs to the group.
func signalStartedGroup(group int, began uint64, s syscall.Signal) {
	if now := startTime(group); now == 0 || now == began {
		signalGroup(group, s)
	}
}
