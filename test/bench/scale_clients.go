package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// scaleClients are the users of a scaleCase. Each step runs for all of them.
type scaleClients struct {
	scaleCase
	addr string
	tls  *tls.Config // nil without TLS

	tokens   []string // signed once: a renewed token makes a first stream report all lists
	sessions []string
	streams  []net.Conn
	ended    []chan struct{} // closed when the user's stream has ended
	readers  sync.WaitGroup
	notified atomic.Int64
}

func newScaleClients(c scaleCase, addr string) *scaleClients {
	s := &scaleClients{scaleCase: c, addr: addr, sessions: make([]string, c.users), streams: make([]net.Conn, c.users), ended: make([]chan struct{}, c.users)}
	for user := range c.users {
		s.tokens = append(s.tokens, signed(benchKey, fmt.Sprintf("user-%d", user)))
	}
	return s
}

func (s *scaleClients) close() {
	for _, nc := range s.streams {
		if nc != nil {
			nc.Close()
		}
	}
	s.readers.Wait()
}

// head returns the lines that all requests of a user have, after the method.
func (s *scaleClients) head(user int) string {
	path := "/mcp"
	if s.endpoints {
		path = []string{path, "/mcp/find", "/servers/all/mcp", "/servers/" + s.upstreamsOf(user)[0] + "/mcp"}[user%4]
	}
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nAccept: %s\r\nAuthorization: Bearer %s\r\n",
		path, s.addr, clientAccept, s.tokens[user])
}

func (s *scaleClients) dial() (net.Conn, error) {
	if s.tls != nil {
		return tls.Dial("tcp", s.addr, s.tls)
	}
	return net.Dial("tcp", s.addr)
}

// each calls do for every user, with a caller that has the user's token and session.
func (s *scaleClients) each(do func(user int, c *frontCaller) error) error {
	return s.withConnections(func(user int, c *frontCaller) error {
		c.head, c.session = "POST "+s.head(user), s.sessions[user]
		return do(user, c)
	})
}

// withConnections calls do for every user, on setupsAtOnce connections.
func (s *scaleClients) withConnections(do func(user int, c *frontCaller) error) error {
	var workers errgroup.Group
	for first := range setupsAtOnce {
		workers.Go(func() error {
			nc, err := s.dial()
			if err != nil {
				return err
			}
			c := &frontCaller{nc: nc, r: bufio.NewReader(nc)}
			defer func() { c.nc.Close() }() // do can replace it
			for user := first; user < s.users && err == nil; user += setupsAtOnce {
				err = do(user, c)
			}
			return err
		})
	}
	return workers.Wait()
}

func (s *scaleClients) initialize() error { return s.each(s.initializeOne) }
func (s *scaleClients) list() error       { return s.each(s.listOne) }
func (s *scaleClients) listen() error     { return s.each(s.listenOne) }

// join runs all steps for each user who has no stream. It skips the users that the node rejects.
func (s *scaleClients) join() error {
	return s.each(func(user int, c *frontCaller) (err error) {
		if c.session == "" {
			if err = s.initializeOne(user, c); errors.Is(err, errRejected) { // the node has closed the connection
				nc, err := s.dial()
				if c.nc.Close(); err == nil {
					c.nc, c.r = nc, bufio.NewReader(nc)
				}
				return err
			} else if err == nil {
				err = s.listOne(user, c)
			}
		}
		if err == nil && s.streams[user] == nil {
			if err = s.listenOne(user, c); errors.Is(err, errRejected) {
				return nil
			}
		}
		return err
	})
}

// connected returns the sessions of the users who have a stream.
func (s *scaleClients) connected() map[int]string {
	sessions := make(map[int]string)
	for user, nc := range s.streams {
		if nc != nil {
			sessions[user] = s.sessions[user]
		}
	}
	return sessions
}

func (s *scaleClients) initializeOne(user int, c *frontCaller) error {
	c.want = ""
	err := c.initialize()
	s.sessions[user] = c.session
	return err
}

func (s *scaleClients) listOne(_ int, c *frontCaller) error {
	c.want = `"inputSchema"`
	return c.post(`{"jsonrpc":"2.0","id":0,"method":"tools/list"}`, true)
}

// listenOne opens a user's stream, and counts its notifications.
func (s *scaleClients) listenOne(user int, _ *frontCaller) error {
	nc, err := s.dial()
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(nc, "GET %sMcp-Session-Id: %s\r\n\r\n", s.head(user), s.sessions[user]) // the read reports a broken connection
	response, err := http.ReadResponse(bufio.NewReader(nc), nil)
	switch {
	case err != nil:
	case response.StatusCode == http.StatusServiceUnavailable:
		err = fmt.Errorf("cannot open a stream: %w", errRejected)
	case response.StatusCode != http.StatusOK:
		err = fmt.Errorf("cannot open a stream: %s", response.Status)
	}
	if err != nil {
		nc.Close()
		return err
	}
	s.streams[user], s.ended[user] = nc, make(chan struct{})
	s.readers.Go(func() {
		defer close(s.ended[user])
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if bytes.Contains(lines.Bytes(), []byte("tools/list_changed")) {
				s.notified.Add(1)
			}
		}
	})
	return nil
}
