package process

import (
	"net"
	"sync"
)

// A Simulator replaces the operating system for tests in virtual time. No configuration can set it.
type Simulator interface {
	// Start returns the stdin and stdout of a child, which exits when either side closes the connection.
	Start(c *Command) (stdio net.Conn, pid int, err error)
}

// A simulatedChild is the connection to a child of a Simulator.
type simulatedChild struct {
	net.Conn
	pid  int
	exit func()
}

// Read ends the child at the end of its output.
func (s *simulatedChild) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if err != nil {
		s.exit()
	}
	return n, err
}

// Close ends the child.
func (s *simulatedChild) Close() error {
	s.exit()
	return nil
}

// simulate starts a child that no Runner measures or signals.
func simulate(c *Command, log *Log) (*Process, error) {
	conn, pid, err := c.Simulator.Start(c)
	if err != nil {
		return nil, err
	}
	s, never := &simulatedChild{Conn: conn, pid: pid}, func() bool { return false }
	p := &Process{
		simulated: s, in: s, out: s, log: log, over: true, // the PID must not reach the kernel
		volumesChanged: never, exposesSecret: never, onTrouble: func(Trouble) {},
		turn: make(chan struct{}, 1), done: make(chan struct{}),
	}
	p.turn <- struct{}{}
	s.exit = sync.OnceFunc(func() {
		_ = conn.Close()
		p.err = p.ending()
		close(p.done)
	})
	return p, nil
}
