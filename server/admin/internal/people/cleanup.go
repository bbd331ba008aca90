package people

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// responseReserve is the part of an operation's timeout that a cleanup leaves for the response.
const responseReserve = 500 * time.Millisecond

// A cleanup removes holdings. Its methods are the remove functions of the resources.
type cleanup struct {
	*holdings
	info *adminapi.Info // of the latest commit
}

// cleanUp applies every row of resources to a user, and returns the failures. The user must have lost all
// access, so that nothing is added afterward.
func (h *Handlers) cleanUp(ctx context.Context, call *operation.Call, user record.Principal, otherIDs otherIDsFunc, info *adminapi.Info) (unfinished []string) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-responseReserve))
		defer cancel()
	}
	held, _, err := h.readHoldings(ctx, call, user, otherIDs)
	if err != nil {
		return []string{"cannot list what the user holds: " + fault.As(err).Message}
	}
	c := &cleanup{holdings: held, info: info}
	for _, row := range resources {
		if row.remove != nil {
			row.remove(c)
		}
	}
	call.AwaitIndex(ctx, info.Index)
	info.Revision = 0
	return held.report.Unfinished
}

// check records the failure of an action, unless its object has ended by itself.
func (c *cleanup) check(action string, err error) {
	kind := fault.Of(err)
	if err != nil && kind != fault.NotFound && kind != fault.Conflict {
		c.addUnfinished("cannot " + action + ": " + fault.As(err).Message)
	}
}

func (c *cleanup) propose(ctx context.Context, command fsm.Command) error {
	_, info, err := c.Call.Propose(ctx, adminapi.WriteOptions{}, nil, command)
	if err != nil {
		return err
	}
	*c.info = info
	return nil
}

func (c *cleanup) revokeOtherIDs() {
	for _, u := range c.former {
		err := c.propose(c.Ctx, &fsm.SignOutUser{User: u.Principal, All: true})
		c.check("end the credentials of another ID of the user", err)
	}
}

func (c *cleanup) revokeTokens() {
	for _, name := range c.report.Tokens {
		err := c.propose(c.Ctx, &fsm.RevokeToken{Name: name})
		c.check("revoke a token", err)
	}
}

func (c *cleanup) cancelApprovals() {
	for batch := range slices.Chunk(c.approvals, fsm.MaxPurgeBatch) {
		err := c.propose(c.Ctx, &fsm.PurgeApprovals{Cancel: batch})
		c.check("cancel approvals", err)
	}
}

func (c *cleanup) cancelTasks() {
	for _, id := range c.tasks {
		err := c.propose(c.Ctx, &fsm.EndTask{ID: id, Status: record.TaskCanceled, Reason: record.TaskByAdmin})
		c.check("cancel a task", err)
	}
}

func (c *cleanup) endSessions() {
	for _, id := range c.sessions {
		_, _, err := c.handlers.Sessions.MoveSession(c.Ctx, c.Call, adminapi.WriteOptions{}, nil, id, record.Dead, record.EndedByAdmin)
		c.check("end a session", err)
	}
}

func (c *cleanup) removeAccounts() {
	if len(c.connections) == 0 {
		return
	}
	_, err := c.handlers.Connections.Remove(c.Ctx, c.connections, c.propose)
	c.check("remove connections", err)
}
