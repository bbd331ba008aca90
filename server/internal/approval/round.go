package approval

import (
	"context"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// A modern upstream can ask for input, and the client then repeats the call. Each repetition is a
// round of the same approval. Only a response from the upstream yields the request state for the next
// round, and each round works once, so a replay cannot run the tool again. The format is specified in
// docs/format/guardrails.md.

const (
	roundPrefix  = "mcpraft-approval-1."
	roundPurpose = "approval round"
)

// A round is the content of a request state.
type round struct {
	id       record.ApprovalID
	number   uint32
	upstream string // the upstream's request state; "" if it returned none
}

func isRoundState(state string) bool { return strings.HasPrefix(state, roundPrefix) }

func (r round) signed(binding record.ID) [][]byte {
	return [][]byte{binding[:], fmt.Appendf(nil, "%v.%d", r.id, r.number), []byte(r.upstream)}
}

func (r round) encode(keys Keys, binding record.ID) string {
	mac := base64.RawURLEncoding.EncodeToString(keys.MAC(roundPurpose, r.signed(binding)...))
	return fmt.Sprintf("%s%v.%d.%s.%s", roundPrefix, r.id, r.number, mac, r.upstream)
}

// decodeRound reports whether state was issued for the call with the given binding.
func decodeRound(keys Keys, binding record.ID, state string) (r round, ok bool) {
	parts := strings.SplitN(strings.TrimPrefix(state, roundPrefix), ".", 4)
	if len(parts) != 4 {
		return r, false
	}
	id, _ := record.ParseApprovalID(parts[0]) // the MAC fails for any part that does not parse
	number, _ := strconv.ParseUint(parts[1], 10, 32)
	mac, err := base64.RawURLEncoding.Strict().DecodeString(parts[2])
	r = round{id, uint32(number), parts[3]}
	return r, err == nil && keys.Verify(roundPurpose, mac, r.signed(binding)...)
}

// Response returns the upstream's response for the client. If the upstream asks for input, the
// response carries the request state for the next round.
func (g *Grant) Response(m *mcp.Message) *mcp.Message {
	if m.Err() != nil || mcp.ResultType(m.ResultSummary()) != mcp.ResultInputRequired {
		return m
	}
	next := round{id: g.ID, number: g.use.Round + 1}
	next.upstream, _ = mcp.RequestState(m.Result())
	return m.WithResult(mcp.WithField(m.Result(), mcp.Quote(next.encode(g.approvals.c.Keys, g.use.Binding)), "requestState"))
}

// claimRound uses the round that a request state names.
func (a *Approvals) claimRound(ctx context.Context, c *Call, binding record.ID, state string) (grant *Grant, err error) {
	invalid := &Rejected{"Not executed. This retry does not continue an approved call, or has already been sent. The tool may have run earlier; to start again, call it without requestState."}
	r, ok := decodeRound(a.c.Keys, binding, state)
	if !ok {
		return nil, invalid
	}
	var arguments []byte
	err = a.read(ctx, raftnode.Linearizable, func(view *fsm.View) (err error) {
		arguments, err = a.Arguments(view, r.id)
		return err
	})
	if err == nil {
		params := mcp.WithoutField(c.Request.Params(), "requestState")
		if r.upstream != "" {
			params = mcp.WithField(params, mcp.Quote(r.upstream), "requestState")
		}
		grant, err = a.use(ctx, fsm.UseApproval{ID: r.id, Binding: binding, Round: r.number}, c.Request, params, arguments)
	}
	if kind := fault.Of(err); kind == fault.NotFound || kind == fault.Precondition {
		return nil, invalid
	}
	return grant, err
}
