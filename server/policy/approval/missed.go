package approval

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// Several SDKs time out without a cancellation, and their model then repeats the call. If the response
// to an approved call is late, the next identical call therefore receives it, instead of asking the
// approvers for a second run.

const (
	lateAfter  = 4500 * time.Millisecond // just below the shortest default timeout of an official SDK
	retainFor  = 2 * time.Minute
	resultWait = 3 * time.Second // for a call that has not finished
	resultPoll = 100 * time.Millisecond
)

// errRunning is the error for the retry of an approved call that has not finished. That call can still be waiting
// for a pool slot or a process, so the text must not claim that the tool has started.
var errRunning = &Rejected{code: callcause.ApprovalRunning, Retry: true, text: "Your earlier, identical call was approved and has not finished. Call again with the same arguments to get its result."}

// otherSender replaces a response that can belong to another account or tenant.
const otherSender = "The response is withheld, because the earlier call had another login or other forwarded headers, or used another virtual server or process. Check whether it took effect."

// resultKey returns the key of the response to an approved call. Unlike the binding, it does not depend on
// rules, which can change before the retry.
func resultKey(c *Call) record.ID {
	return handoff.Key(c.Caller, []byte("result"), []byte(c.Server), []byte(c.Tool), strictjson.Sorted(argumentsOf(c.Original)))
}

// Late reports whether the client may have stopped waiting for the response.
func (g *Grant) Late() bool { return time.Since(g.received) >= lateAfter }

// retainIfLate stores the response m, which can be nil, if its client may have stopped waiting.
func (g *Grant) retainIfLate(m *mcp.Message, credentialsIn func([]byte) []string) {
	if m == nil || !g.Late() {
		g.DropResult()
		return
	}
	lines := append([]string{g.ID.String() + " " + g.sender.String()}, credentialsIn(m.Bytes())...)
	g.result.Fill(m.WithID(mcp.TextID(strings.Join(lines, "\n"))).Bytes(), retainFor)
}

// Interrupt ends a request that was sent and then canceled. A client that cancels at its timeout receives no
// response, so its retry learns that the tool may have run.
func (g *Grant) Interrupt() {
	const text = "The call was approved and sent, but was canceled before its response arrived. The tool may have run; " + receipt.CheckEffect + "."
	g.retainIfLate(mcp.Answer(g.Request.ID(), mcp.ToolError(text)), func([]byte) []string { return nil })
}

// ownsResult reports whether the result of an approved call belongs to the caller of c.
func (a *Approvals) ownsResult(ctx context.Context, c *Call, id record.ApprovalID) (own bool, err error) {
	err = a.read(ctx, raftnode.Any, func(view *fsm.View) error {
		// A purged approval counts as older than every holder. The key of the result covers the rest.
		used, _ := view.Approval(0, id)
		own = c.Caller.IsUserOf(c.Caller.Principal, c.Caller.Holding.Holder, used.Created)
		return nil
	})
	return own, err
}

// DropResult ensures that no other call receives the response. It is safe for concurrent use.
func (g *Grant) DropResult() { g.result.Remove() }

// HoldRetries sets whether identical calls wait for the response, as they do at first. It is safe for
// concurrent use.
func (g *Grant) HoldRetries(hold bool) { g.result.SetHidden(!hold) }

// ClaimMissed returns the response to an approved call if c may be a retry of that call. Otherwise it
// returns nil and no error.
func (a *Approvals) ClaimMissed(ctx context.Context, c *Call) (*Grant, error) {
	poll := time.NewTicker(resultPoll)
	defer poll.Stop()
	for until := time.Now().Add(resultWait); ; <-poll.C {
		age := time.Since(c.Received)
		late := age >= lateAfter // the client of c may have given up too
		switch r := a.handoffs.Get(ctx, handoff.Query{Key: resultKey(c), MinAge: age + lateAfter, Take: !late}); {
		case r.Value != nil:
			m, err := mcp.Parse(r.Value, mcp.FromUpstream)
			if err != nil {
				return nil, err
			}
			text, _ := m.ID().Text()
			lines := strings.Split(text, "\n") // see retainIfLate
			text, sender, _ := strings.Cut(lines[0], " ")
			id, _ := record.ParseApprovalID(text)
			if own, err := a.ownsResult(ctx, c, id); !own || err != nil {
				return nil, err
			}
			if sender != c.Sender.String() {
				m = mcp.Answer(m.ID(), mcp.ToolError(otherSender))
			}
			return &Grant{ID: id, Missed: markRepeated(m.WithID(c.Original.ID()), id), Credentials: lines[1:]}, nil
		case !r.Found:
			return nil, ctx.Err()
		case ctx.Err() != nil || time.Now().After(until):
			return nil, errRunning
		}
	}
}

// markRepeated adds a notice to a response, because its model may have meant to run the tool again.
func markRepeated(m *mcp.Message, id record.ApprovalID) *mcp.Message {
	// The notice must start with guardrail.RepeatNotice to survive truncation.
	notice := fmt.Sprintf("This is the result of your earlier, identical call (approval %v). The tool did not run again. Calling again requests a new approval.", id)
	return WithNotice(m, notice, mcp.MetaApproval, fmt.Appendf(nil, `{"id":"%v","state":"used","repeated":true}`, id))
}

// WithNotice appends notice to the response to a tool call. A result also gets meta under key in _meta.
func WithNotice(m *mcp.Message, notice, key string, meta []byte) *mcp.Message {
	if e := m.Err(); e != nil {
		return mcp.Failed(m.ID(), &mcp.Error{Code: e.Code, Message: e.Message + " (" + notice + ")", Data: e.Data, FailsCall: e.FailsCall})
	}
	content := slices.Collect(strictjson.Elements(mcp.Field(m.Result(), "content")))
	content = append(content, mcp.WithField([]byte(`{"type":"text"}`), mcp.Quote(notice), "text"))
	return m.WithResult(mcp.WithField(mcp.WithField(m.Result(), mcp.Array(content), "content"), meta, "_meta", key))
}
