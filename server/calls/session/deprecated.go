package session

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Replica reads and changes the replicated state.
//
// Deprecated: Use [raftnode.Replica].
type Replica = raftnode.Replica

// Proposer appends a command to the log.
//
// Deprecated: Use [raftnode.Replica].
type Proposer interface {
	Propose(ctx context.Context, r raftnode.Request) (raftnode.Receipt, error)
}

// NewID returns the record ID for a Draft of a replicated session.
//
// Deprecated: Use [Sessions.NewID], which selects the session backend.
func NewID() string { return newRecordID() }

// Binding returns the session's state at one upstream, or nil.
//
// Deprecated: Use [Live.Attachment].
func (l *Live) Binding(alias string) (*record.Attachment, error) { return l.Attachment(alias) }

// Bindings returns the session's state at all upstreams.
//
// Deprecated: Use [Live.Attachments].
func (l *Live) Bindings() ([]record.Attachment, error) { return l.Attachments() }

// Bind replaces the session's state at one upstream and retains its subscriptions.
//
// Deprecated: Use [Sessions.Attach], which does not overwrite a concurrent change.
func (s *Sessions) Bind(ctx context.Context, l *Live, b record.Attachment) error {
	return s.reattach(ctx, l, b.Alias, func(r *record.Session, now record.Attachment) (record.Attachment, error) {
		sealed, err := s.sealAttachment(r, b)
		now.Protocol, now.Session, now.Site, now.Address, now.Cookies = b.Protocol, sealed.Session, b.Site, b.Address, sealed.Cookies
		return now, err
	})
}

// Rebind is Attach with a context and an error.
//
// Deprecated: Use [Sessions.Attach].
func (s *Sessions) Rebind(ctx context.Context, recordID string, b record.Attachment, lost []string) (held *record.Attachment, err error) {
	return s.attach(ctx, recordID, b, lost)
}

// Unbind removes the session's state at one upstream.
//
// Deprecated: Use [Sessions.Change] with [fsm.BindSession].
func (s *Sessions) Unbind(ctx context.Context, l *Live, alias string) error {
	ctx, cancel := context.WithTimeout(ctx, changeWait)
	defer cancel()
	receipt, err := s.propose(ctx, l, &fsm.BindSession{ID: l.Record.ID, Attachment: record.Attachment{Alias: alias}, Remove: true})
	return s.changedAt(ctx, receipt, err)
}
