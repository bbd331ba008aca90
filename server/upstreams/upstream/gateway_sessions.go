package upstream

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Sessions provides access to gateway sessions by record ID. The records store each session's
// upstream state for all nodes. Upstream session IDs are in plaintext in this interface.
type Sessions interface {
	// Attach records a session's upstream state after it changed during a call, because the
	// upstream session was opened late or was lost and reopened. The caller waits for it. lost
	// lists the IDs that the upstream no longer knows. If another node recorded a state first,
	// Attach returns it as held, to be used instead.
	Attach(session string, now record.Attachment, lost []string) (held *record.Attachment)

	// Common returns the gateway session that represents the callers who share an upstream session,
	// and its upstream state, so that every node uses the same upstream session. The group is
	// the sessions of one holder of principal, or all callers for the zero principal. Common creates
	// the session on behalf of caller if needed. If it returns "" or an error, this node opens a local
	// upstream session.
	Common(ctx context.Context, caller, principal record.Principal, holder record.Holder, alias string, capabilities []byte) (session string, held *record.Attachment, err error)

	// FindCommon is like Common, but creates no session. It returns the upstream state, or nil.
	FindCommon(ctx context.Context, principal record.Principal, holder record.Holder, alias string, capabilities []byte) *record.Attachment

	// Subscribed returns the upstream's resources that a session currently subscribes to, through
	// any node. ok is false if that cannot be determined.
	Subscribed(session, alias string) (uris []string, ok bool)

	// Follow signals on changed once initially and after each change to the session's
	// subscriptions, until stop is called.
	Follow(session string) (changed <-chan struct{}, stop func())

	// OtherNodes returns the names of the other nodes, which can have the same upstream sessions.
	OtherNodes() []string
}

// NoSessions implements Sessions for a client without gateway sessions or other nodes.
type NoSessions struct{}

func (NoSessions) Attach(string, record.Attachment, []string) *record.Attachment { return nil }
func (NoSessions) Common(context.Context, record.Principal, record.Principal, record.Holder, string, []byte) (string, *record.Attachment, error) {
	return "", nil, nil
}

func (NoSessions) FindCommon(context.Context, record.Principal, record.Holder, string, []byte) *record.Attachment {
	return nil
}
func (NoSessions) Subscribed(string, string) ([]string, bool)           { return nil, false }
func (NoSessions) Follow(string) (changed <-chan struct{}, stop func()) { return nil, func() {} }
func (NoSessions) OtherNodes() []string                                 { return nil }
