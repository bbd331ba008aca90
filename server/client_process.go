package server

import (
	"net/url"

	"github.com/mcpraft/mcpraft/internal/processrelay"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/upstreams/lastseen"
)

// lastSeenFile returns the file with the last tool lists of the upstreams that run in their clients.
func (s *dataPlane) lastSeenFile() string {
	return s.node.Files().PathJoin(s.c.Node.Dir, "client-tools.json")
}

// watchClientProcesses records the tool lists of the processes that clients attach.
func (s *dataPlane) watchClientProcesses() {
	s.lastSeen = lastseen.Open(s.node.Files(), s.lastSeenFile(), s.log)
	s.upstreams.WatchClientProcesses(func(q *exchange.Request) (func([]byte), func()) {
		command, _ := url.QueryUnescape(q.Header.Get(processrelay.HeaderCommand)) // on error, the command is unknown
		return s.lastSeen.Watch(q.Alias, command)
	})
}
