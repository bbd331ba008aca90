package authserver

import (
	"cmp"
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// refreshGrace is how long a replaced refresh token gets the same successor by default. Clients that
// run in several processes send one token many times.
const refreshGrace = 2 * time.Minute

// grace returns the grace period of a client.
func (s *Server) grace(client string) time.Duration {
	declared, _ := s.declared(client)
	return cmp.Or(declared.RefreshGrace, s.c.RefreshGrace, refreshGrace)
}

// withinGrace reports whether the previous refresh token of in still gets its successor. A new leader
// adds a short period: an outage can hide a rotation from the client that asked for it.
func (s *Server) withinGrace(in *record.SignIn) bool {
	grace := s.grace(in.Client)
	return time.Since(s.date(in.Refreshed)) <= grace || time.Since(s.node.LeaderChanged()) <= min(grace, refreshGrace)
}

// rotationDue reports whether a refresh replaces the current token of in. A record holds only one
// previous token, so a token is not replaced during the grace period. Otherwise a busy process
// would invalidate the token of an idle process.
func (s *Server) rotationDue(in *record.SignIn) bool {
	return in.Previous.IsZero() || time.Since(s.date(in.Refreshed)) > s.grace(in.Client)
}

// date returns the date of a log time.
func (s *Server) date(t record.LogTime) time.Time {
	return raftnode.ClockOffsets(context.Background(), s.node).Date(t).Time()
}
