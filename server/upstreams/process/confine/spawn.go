package confine

import (
	"os/exec"
	"runtime"
	"sync"
)

// A spawner starts programs from one thread, which lasts until all of them have exited. The kernel sends the
// parent-death signal when the thread that started a program exits, and a thread for each program would use up
// the node's tasks.
type spawner struct {
	mu       sync.Mutex
	users    int
	requests chan spawnRequest // nil without users
}

type spawnRequest struct {
	cmd    *exec.Cmd
	result chan error
}

// acquire returns a function that replaces [exec.Cmd.Start]. Call release after the program has exited.
func (s *spawner) acquire() (start func(*exec.Cmd) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users == 0 {
		s.requests = make(chan spawnRequest)
		go serveSpawns(s.requests) // until the last release
	}
	s.users++
	requests := s.requests
	return func(cmd *exec.Cmd) error {
		result := make(chan error)
		requests <- spawnRequest{cmd: cmd, result: result}
		return <-result
	}
}

func (s *spawner) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users--
	if s.users == 0 {
		close(s.requests)
		s.requests = nil
	}
}

func serveSpawns(requests <-chan spawnRequest) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for q := range requests {
		q.result <- q.cmd.Start()
	}
}
