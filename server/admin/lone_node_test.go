package admin

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A loneNode is the only member of its cluster. It ignores alarms.
type loneNode struct{ raftnode.Replica }

func (loneNode) Raise(_, _ string)             {}
func (loneNode) Clear(string)                  {}
func (loneNode) Staleness() time.Duration      { return 0 }
func (loneNode) Now() time.Time                { return time.Now() }
func (loneNode) RetentionTime() time.Time      { return time.Now() }
func (loneNode) CheckClock() error             { return nil }
func (loneNode) ClockChanged() <-chan struct{} { return nil }
func (loneNode) Removed() bool                 { return false }
func (loneNode) IsOnlyVoter() bool             { return true }
func (loneNode) Handle(uint16, peer.Handler)   {}

func (loneNode) Call(context.Context, string, uint16, []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

func (loneNode) Members(context.Context) ([]raftnode.MemberStatus, error) {
	var self raftnode.MemberStatus
	self.Node = solo.Node
	return []raftnode.MemberStatus{self}, nil
}
