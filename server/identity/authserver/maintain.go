package authserver

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

// purgePause is the time between commands, which leaves room for other writes.
const purgePause = 100 * time.Millisecond

// Purge is the leader task for term (see raftnode.Node.LeaderTask). It deletes obsolete sign-ins. It also
// runs if the server is disabled, because sign-ins can remain from an earlier configuration.
func (s *Server) Purge(ctx context.Context, term raftnode.Term) error {
	pause, behind := record.SignInRetention, record.ID{}
	for wait.Sleep(ctx, pause) == nil {
		ids, err := s.obsolete(ctx, behind)
		if err == nil && len(ids) > 0 {
			_, err = s.node.Propose(ctx, raftnode.Request{Actor: s.c.Actor, Command: &fsm.PurgeSignIns{IDs: ids}, Term: uint64(term)})
		}
		if err != nil {
			return err
		}
		if pause, behind = record.SignInRetention, (record.ID{}); len(ids) == fsm.MaxSignInBatch {
			pause, behind = purgePause, ids[len(ids)-1]
		}
	}
	return nil
}

// obsolete returns the next batch of sign-ins to delete.
func (s *Server) obsolete(ctx context.Context, behind record.ID) (ids []record.ID, err error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for in, err := range view.SignIns(0, behind) {
		if err != nil || len(ids) == fsm.MaxSignInBatch {
			return ids, err
		}
		if in.Obsolete(view.Meta().Timeline, view.LogTimeAt(s.node.Now())) {
			ids = append(ids, in.ID)
		}
	}
	return ids, nil
}
