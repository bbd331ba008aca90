package raftnode

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Claims acquires and releases claims, which are named cluster-wide locks with fencing tokens. Use
// a claim for work that only one process may do at a time, whether or not that process is the
// leader.
type Claims struct {
	Replica Replica
	Actor   record.Principal // this node
	Node    string
	Process record.ID
}

// Take tries to acquire the named claim for this process and reports whether it succeeded. If the
// claim is held, Take returns the holder's claim. A claim held by a process that has exited is
// taken over. If the holder is still registered, Take calls lost, which reports whether the holder
// has abandoned the work.
//
// If a holder is wrongly considered lost, two processes can both believe that they hold the claim.
// Operations that would be unsafe in that case must carry the claim's fencing token.
func (c Claims) Take(ctx context.Context, name string, lost func(record.Claim) bool) (claim record.Claim, ok bool, err error) {
	for {
		held, free, err := c.holder(ctx, name, lost)
		if err != nil || !free {
			return held, false, err
		}
		claim = record.Claim{Name: name, Node: c.Node, Process: c.Process}
		claim.Token, err = c.propose(ctx, &fsm.AcquireClaim{Claim: claim, Replaces: held.Token})
		if k := fault.Of(err); k != fault.Conflict && k != fault.Precondition {
			return claim, err == nil, err
		}
		// Another process won the race. The next read finds its claim.
	}
}

// holder returns the current state of the named claim and whether it can be acquired.
func (c Claims) holder(ctx context.Context, name string, lost func(record.Claim) bool) (held record.Claim, free bool, err error) {
	view, _, err := c.Replica.Read(ctx, ReadOptions{Mode: Linearizable})
	if err != nil {
		return held, false, err
	}
	defer view.Close()
	held, err = view.Claim(name)
	if fault.Of(err) == fault.NotFound {
		return held, true, nil
	}
	if err != nil {
		return held, false, err
	}
	held.Acquired = view.Date(held.Acquired) // callers compare it with their clocks
	member, err := view.Member(held.Node)
	if err != nil && fault.Of(err) != fault.NotFound {
		return held, false, err
	}
	return held, member.Process != held.Process || lost(held), nil
}

// Release releases the claim acquired with token. It is not an error if the claim has since been
// released or taken over.
func (c Claims) Release(ctx context.Context, name string, token uint64) error {
	_, err := c.propose(ctx, &fsm.ReleaseClaim{Name: name, Token: token})
	if k := fault.Of(err); k == fault.NotFound || k == fault.Fenced {
		return nil
	}
	return err
}

func (c Claims) propose(ctx context.Context, command fsm.Command) (revision uint64, err error) {
	receipt, err := c.Replica.Propose(ctx, Request{Actor: c.Actor, Command: command})
	return receipt.Outcome.Revision, err
}
