package roles

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// This file decides the holder of a token, and so which homes, processes and tasks the token reaches.

// A holderChange is one write of a token.
type holderChange struct {
	call  *operation.Call
	view  *fsm.View
	index *holderIndex
	token *record.Token
	user  string // the token's user, for messages
	holderOptions
}

// retainHolder gives t, whose secret is unchanged, the holder of the stored token old.
func retainHolder(view *fsm.View, t, old *record.Token) error {
	t.Holding = old.Holding
	t.Created = old.Created
	if t.Held() == old.Held() || view.Meta().ClusterVersion < fsm.HoldersSince {
		return nil
	}
	held, err := heldBy(view, old)
	t.Holding = &held
	return err
}

// heldBy is like t.Held, for a holding that another token can store.
func heldBy(view *fsm.View, t *record.Token) (record.Holding, error) {
	held := t.Held()
	if t.Holding != nil || t.IsDelegated() {
		return held, nil
	}
	since, err := view.HeldSince(0, t.Principal)
	held.Since = since
	return held, err
}

// holderOptions describes the write of a token to assignHolder.
type holderOptions struct {
	revision  uint64 // that the write requires of the stored token; 0 for a new token
	newSecret bool
	handOver  bool   // the new secret is allowed to reach existing homes
	home      string // the ID of those homes; "" selects the token's, or else the user's only ones
}

// assignHolder sets the holding of t, whose other fields are final. It returns an error if a new secret would reach
// somebody else's homes without handOver. The first result is a warning, or "".
func (h *Handlers) assignHolder(ctx context.Context, c *operation.Call, t *record.Token, o holderOptions) (string, error) {
	if o.home != "" && !o.handOver {
		return "", fault.InvalidField("home", "needs hand_over").WithHint("add --hand-over (hand_over: true)")
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return "", err
	}
	defer view.Close()
	old, err := operation.Optional(view.Token(0, t.Name))
	if err != nil {
		return "", err
	}
	if old.Revision != o.revision {
		// The write fails.
		return "", nil
	}
	sameUser := old.Principal == t.Principal
	if sameUser && !o.newSecret {
		return "", retainHolder(view, t, &old)
	}
	index, err := holdersIn(c, view)
	if err != nil {
		return "", err
	}
	names, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return "", err
	}
	change := &holderChange{call: c, view: view, index: index, token: t, user: names.ShortID(t.Principal), holderOptions: o}
	var held record.Holding
	if sameUser && o.home == "" {
		held, err = change.rotated(&old)
	} else {
		held, err = change.created()
		index.tokens[t.Principal] = append(index.tokens[t.Principal], t.Name)
	}
	if err != nil || view.Meta().ClusterVersion < fsm.HoldersSince {
		return "", err
	}
	t.Holding = &held
	if sameUser {
		return "", nil
	}
	return change.warning()
}

// now returns a time after everything that is stored, and not after the commit of the change.
func (h *holderChange) now() record.LogTime { return h.view.Meta().LogTime + 1 }

// isCaller reports whether the caller is the given holder of the token's user.
func (h *holderChange) isCaller(holder record.Holder) bool {
	caller := &h.call.Caller
	return caller.Principal == h.token.Principal && caller.Holding.Holder == holder
}

// rotated returns the holding for a new secret of the token old.
func (h *holderChange) rotated(old *record.Token) (record.Holding, error) {
	held, err := heldBy(h.view, old)
	if err != nil || h.isCaller(held.Holder) {
		return held, err
	}
	handedOver, err := h.checkHomes(h.index.homesOf(old.Principal, held))
	if err != nil {
		return held, err
	}
	delegated := h.token.IsDelegated()
	switch {
	case handedOver && delegated && held.Holder.Delegate == 0:
		return h.takeOver(held.Holder)
	case handedOver:
		return held, nil
	case delegated != old.IsDelegated(), delegated && !slices.Equal(old.Creators, h.token.Creators):
		h.handOver = false
		return h.created()
	}
	held.Passed = h.view.Meta().LogTime
	return held, nil
}

// created returns the holding for a token that has none to retain.
func (h *holderChange) created() (record.Holding, error) {
	if h.handOver {
		source, exists, err := h.handOverSource()
		if err != nil {
			return record.Holding{}, err
		}
		if exists {
			return h.takeOver(source)
		}
	}
	t := h.token
	caller := &h.call.Caller
	if caller.Principal == t.Principal && (!caller.Delegated || t.IsDelegated()) {
		return h.ownHolding()
	}
	current, exists, err := h.currentUser()
	switch {
	case err != nil:
		return current, err
	case t.IsDelegated():
		return record.Holding{Holder: current.Holder.NewDelegate(t.Name, h.now())}, nil
	case !exists:
		// The name can now be another person's.
		return record.Holding{Holder: record.Holder{Term: h.now()}, Since: h.now()}, nil
	case h.isCaller(current.Holder):
		return current, nil
	}
	_, err = h.checkHomes(h.index.homesOf(t.Principal, current))
	current.Passed = h.view.Meta().LogTime
	return current, err
}

// ownHolding returns the holding for a token that the caller creates for the caller's own ID.
func (h *holderChange) ownHolding() (record.Holding, error) {
	caller := &h.call.Caller
	own, err := operation.Optional(h.view.Token(0, caller.Token))
	if err != nil || own.Name == "" {
		return record.Holding{Holder: caller.Holding.Holder}, err
	}
	return heldBy(h.view, &own)
}

// currentUser returns the holding of the token's user. A user without an identity provider exists as long as any
// token with which that user authenticates.
func (h *holderChange) currentUser() (held record.Holding, exists bool, err error) {
	user := h.token.Principal
	if user.Issuer != record.TokenIssuer {
		u, err := h.view.UserOrNew(0, user)
		held.Holder.Term = u.Term
		return held, true, err
	}
	for _, name := range h.index.tokens[user] {
		other, err := operation.Optional(h.view.Token(0, name))
		if err != nil {
			return held, false, err
		}
		if other.Principal == user && !other.IsDelegated() {
			held, err = heldBy(h.view, &other)
			return held, true, err
		}
	}
	return held, false, nil
}

// takeOver returns the holding with which the token reaches the homes of source.
func (h *holderChange) takeOver(source record.Holder) (record.Holding, error) {
	held := record.Holding{Holder: source, Since: source.Term}
	if _, err := h.checkHomes(h.index.homesOf(h.token.Principal, held)); err != nil {
		return held, err
	}
	if h.token.IsDelegated() && source.Delegate == 0 && !h.isCaller(source) {
		// The user keeps the holder, and the token gets only the homes that exist.
		held.Holder = source.NewDelegate(h.token.Name, h.now())
		held.SharesUntil = h.now()
	}
	return held, nil
}
