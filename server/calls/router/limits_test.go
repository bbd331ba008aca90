package router

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

var alice, bob = record.Principal{Issuer: "i", Subject: "alice"}, record.Principal{Issuer: "i", Subject: "bob"}

func TestAPrincipalIsSubscribedToSoMuchOnANode(t *testing.T) {
	var s shares
	if !s.take(alice, maxWatched-1) || s.take(alice, 2) || !s.take(bob, 1) {
		t.Error("the share is not that of a principal")
	}
	l := &session.Live{Record: record.Session{ID: "s", Principal: alice}}
	if !s.set(l, 1) || s.set(l, 2) {
		t.Error("the subscriptions of sessions do not count")
	}
	s.end("s")
	if n := s.counts[alice]; n != maxWatched-1 {
		t.Errorf("%d are counted after the end of the session", n)
	}
	s.release(alice, maxWatched-1)
	if _, held := s.counts[alice]; held {
		t.Error("who has nothing is remembered")
	}
}
