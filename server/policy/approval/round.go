package approval

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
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

// HasRound reports whether the request state of m has the form of a round.
func HasRound(m *mcp.Message) bool {
	state, _ := mcp.RequestState(m.Params())
	return strings.HasPrefix(state, roundPrefix)
}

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

var errNoRound = &Rejected{code: callcause.ApprovalNotContinued, text: "This retry was not sent, because it does not continue an approved call, or has already been sent. The tool may have run earlier; to start again, call it without requestState and inputResponses."}

// claimRound uses the round that the request state of c names, even if no guardrail requires the approval
// anymore. It returns nil and no error if this cluster did not issue the state, because the upstream can
// be another gateway.
func (a *Approvals) claimRound(ctx context.Context, c *Call) (grant *Grant, err error) {
	if !HasRound(c.Request) {
		return nil, nil //nolint:nilnil // see above
	}
	state, _ := mcp.RequestState(c.Request.Params())
	r, issued := decodeRound(a.keys, record.ID{}, state) // only for the ID, which leads to the binding
	var h Held
	var u record.Upstream
	err = a.read(ctx, raftnode.Linearizable, func(view *fsm.View) (err error) {
		if h.Approval, err = view.Approval(0, r.id); err != nil {
			return err
		}
		_, issued = decodeRound(a.keys, h.Binding, state)
		if u, err = view.Upstream(0, h.Server); err == nil {
			h.Arguments, err = a.Arguments(view, r.id)
		}
		return err
	})
	bound := c.Bound || c.Started && u.Balance != "" // no other server can receive the round
	switch {
	case err != nil && fault.Of(err) != fault.NotFound:
		return nil, err
	case !issued:
		return nil, nil //nolint:nilnil // see above
	case err != nil, u.Updated > h.Created && !bound, !a.continues(c, &h):
		return nil, errNoRound
	}
	params := mcp.WithoutField(c.Request.Params(), "requestState")
	if r.upstream != "" {
		params = mcp.WithField(params, mcp.Quote(r.upstream), "requestState")
	}
	grant, err = a.use(ctx, c, fsm.UseApproval{ID: r.id, Binding: h.Binding, Round: r.number}, params, h.Arguments)
	if fault.Of(err) == fault.Precondition {
		return nil, errNoRound
	}
	return grant, err
}

// continues reports whether c is the call that h has approved.
func (a *Approvals) continues(c *Call, h *Held) bool {
	if h.Client != c.Client || h.Server != c.Server || h.Tool != c.Tool || !c.mayUse(&h.Approval) {
		return false
	}
	arguments := argumentsOf(c.Request)
	return c.Started || c.Bound || bytes.Equal(strictjson.Sorted(arguments), strictjson.Sorted(h.Arguments)) ||
		a.keys.Verify(bindingPurpose, h.Binding[:], c.identity(arguments)...)
}
