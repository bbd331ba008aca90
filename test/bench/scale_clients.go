package main

import (
	"bufio"
	"bytes"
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

// each calls do for every user, on setupsAtOnce connections.
func (s *scaleClients) each(do func(user int, c *frontCaller) error) error {
	var workers errgroup.Group
	for first := range setupsAtOnce {
		workers.Go(func() error {
			nc, err := net.Dial("tcp", s.addr)
			if err != nil {
				return err
			}
			defer nc.Close()
			c := &frontCaller{nc: nc, r: bufio.NewReader(nc)}
			for user := first; user < s.users && err == nil; user += setupsAtOnce {
				c.head, c.session = "POST "+s.head(user), s.sessions[user]
				err = do(user, c)
			}
			return err
		})
	}
	return workers.Wait()
}

func (s *scaleClients) initialize() error {
	return s.each(func(user int, c *frontCaller) error {
		err := c.initialize()
		s.sessions[user] = c.session
		return err
	})
}

func (s *scaleClients) list() error {
	return s.each(func(_ int, c *frontCaller) error {
		c.want = `"inputSchema"`
		return c.post(`{"jsonrpc":"2.0","id":0,"method":"tools/list"}`, true)
	})
}

// listen opens the streams, and counts their notifications.
func (s *scaleClients) listen() error {
	return s.each(func(user int, _ *frontCaller) error {
		nc, err := net.Dial("tcp", s.addr)
		if err != nil {
			return err
		}
		s.streams[user], s.ended[user] = nc, make(chan struct{})
		if _, err := fmt.Fprintf(nc, "GET %sMcp-Session-Id: %s\r\n\r\n", s.head(user), s.sessions[user]); err != nil {
			return err
		}
		response, err := http.ReadResponse(bufio.NewReader(nc), nil)
		if err != nil {
			return err
		}
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("cannot open a stream: %s", response.Status)
		}
		s.readers.Go(func() {
			defer close(s.ended[user])
			for lines := bufio.NewScanner(response.Body); lines.Scan(); {
				if bytes.Contains(lines.Bytes(), []byte("tools/list_changed")) {
					s.notified.Add(1)
				}
			}
		})
		return nil
	})
}
