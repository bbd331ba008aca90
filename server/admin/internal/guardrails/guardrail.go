package guardrails

import (
	"context"
	"encoding/base64"
	"iter"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) guardrailStatus(ctx context.Context, c *operation.Call, r *adminapi.GuardrailStatusRequest) (status adminapi.GuardrailStatus, info adminapi.Info, err error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return status, info, err
	}
	nodes, err := operation.NodeNames(view)
	if view.Close(); err != nil {
		return status, info, err
	}
	sums := make(map[string]adminapi.GuardrailCounts)
	for _, response := range operation.QueryNodes(ctx, nodes, h.Nodes.GuardrailCounts) {
		if response.Err != nil {
			status.Missing = append(status.Missing, response.Node)
		}
		for _, n := range response.Value {
			sum := sums[n.Name]
			sum.Name, sum.Checks, sum.Matches, sum.Errors, sum.Seconds = n.Name, sum.Checks+n.Checks, sum.Matches+n.Matches, sum.Errors+n.Errors, sum.Seconds+n.Seconds
			if n.Failure != "" {
				sum.Failure = response.Node + ": " + n.Failure
			}
			sums[n.Name] = sum
		}
	}
	status.Guardrails = []adminapi.GuardrailCounts{}
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		status.Guardrails = append(status.Guardrails, sums[name])
	}
	return status, info, nil
}

// taintedUser returns the user that text names, or nil if text is empty.
func (h *Handlers) taintedUser(ctx context.Context, c *operation.Call, text string) (*record.Principal, error) {
	user, err := h.Names.UserNamed(ctx, c, text)
	if fault.Of(err) == fault.Invalid {
		err = fault.As(err).WithHint("to see the users, run: mcpraft guardrails taints")
	}
	return user, err
}

func (h *Handlers) taints(ctx context.Context, c *operation.Call, r *adminapi.TaintsRequest) (none adminapi.Page[adminapi.TaintedCaller], info adminapi.Info, err error) {
	user, err := h.taintedUser(ctx, c, r.User)
	if err != nil {
		return none, info, err
	}
	behind, err := base64.RawURLEncoding.DecodeString(r.After)
	if err != nil {
		return none, info, fault.InvalidField("after", "must be the value of next in the previous page")
	}
	return operation.List(ctx, c, r.ReadOptions, r.Limit, func(view *fsm.View) iter.Seq2[record.Taints, error] {
		return view.TaintedCallers(0, user, string(behind))
	},
		operation.Listing[record.Taints, adminapi.TaintedCaller]{
			Size: func(t *record.Taints) int { return 1024 + 2*len(t.Key.Encode()) },
			Show: adminapi.TaintedCallerOf,
			On:   func(*record.Taints) record.Pattern { return r.About().Pattern() },
			Key:  func(t *record.Taints) string { return base64.RawURLEncoding.EncodeToString([]byte(t.Key.Encode())) },
		})
}

func (h *Handlers) removeTaints(ctx context.Context, c *operation.Call, r *adminapi.RemoveTaintsRequest) (removed adminapi.RemovedTaints, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return removed, info, err
	}
	user, err := h.taintedUser(ctx, c, r.User)
	switch {
	case err != nil:
		return removed, info, err
	case user == nil:
		return removed, info, fault.New(fault.Invalid, "invalid request: user is missing").
			AtField("user").
			WithReason(fault.ReasonMissing).
			WithHint("to see the users, run: mcpraft guardrails taints")
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return removed, info, err
	}
	defer view.Close()
	var keys []record.TaintKey
	for t, err := range view.TaintedCallers(0, user, "") {
		if err != nil {
			return removed, info, err
		}
		keys = append(keys, t.Key)
	}
	for batch := range slices.Chunk(keys, fsm.MaxPurgeBatch) {
		var outcome fsm.Outcome
		if outcome, info, err = c.Propose(ctx, r.WriteOptions, r, &fsm.DropTaints{Keys: batch, Name: r.Taint}); err != nil {
			return removed, info, err
		}
		counts, _ := outcome.Counts() // the command always returns them
		removed.Callers += uint64(counts.Changed)
	}
	info.Revision = 0
	return removed, info, nil
}
