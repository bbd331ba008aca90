package roles

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// This file decides the holder of a token, and so which homes, processes and tasks the token reaches.

// A holderIndex lists tokens and homes by user, so that a plan with many tokens reads them only once.
type holderIndex struct {
	tokens map[record.Principal][]string // names; a step of the plan may have changed or removed the token
	homes  map[record.Principal][]record.Files
}

func holdersIn(c *operation.Call, view *fsm.View) (*holderIndex, error) {
	return objects.Memo(c, func() (*holderIndex, error) {
		index := &holderIndex{
			tokens: make(map[record.Principal][]string),
			homes:  make(map[record.Principal][]record.Files),
		}
		for t, err := range view.Tokens(0, "") {
			if err != nil {
				return nil, err
			}
			index.tokens[t.Principal] = append(index.tokens[t.Principal], t.Name)
		}
		for f, err := range view.AllFiles(0, "", "") {
			if err != nil {
				return nil, err
			}
			if f.Node != "" && !f.ID.Shared() {
				index.homes[f.ID.User] = append(index.homes[f.ID.User], f)
			}
		}
		return index, nil
	})
}

// homesOf returns the homes of user that a holding reaches.
func (x *holderIndex) homesOf(user record.Principal, held record.Holding) []record.Files {
	var homes []record.Files
	for _, home := range x.homes[user] {
		if held.ReachesHome(&home) {
			homes = append(homes, home)
		}
	}
	return homes
}

// A holderChange is one write of a token.
type holderChange struct {
	call     *operation.Call
	view     *fsm.View
	index    *holderIndex
	token    *record.Token
	user     string // the token's user, for messages
	handOver bool // the request lets the new secret reach existing homes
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
	handOver  bool
}

// assignHolder sets the holding of t, whose other fields are final. It returns an error if a new secret would reach
// somebody else's homes without handOver. The first result is a warning, or "".
func (h *Handlers) assignHolder(ctx context.Context, c *operation.Call, t *record.Token, o holderOptions) (string, error) {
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
	change := &holderChange{call: c, view: view, index: index, token: t, user: names.ShortID(t.Principal), handOver: o.handOver}
	var held record.Holding
	if sameUser {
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
	return change.warning(), nil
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
		// The user keeps the holder, and the token gets only the homes that exist.
		return h.created()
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
		return h.delegateOf(current.Holder)
	case !exists:
		return h.nextUser()
	case h.isCaller(current.Holder):
		return current, nil
	}
	handedOver, err := h.checkHomes(h.index.homesOf(t.Principal, current))
	if !handedOver {
		current.Passed = h.view.Meta().LogTime
	}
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

// delegateOf returns the holding of a token that the caller creates for another user.
func (h *holderChange) delegateOf(user record.Holder) (record.Holding, error) {
	caller := &h.call.Caller
	held := record.Holding{Holder: user}
	held.Holder.Delegate = record.DelegateOf(caller.Principal, caller.Holding.Holder)
	if !h.handOver {
		return held, nil
	}
	handedOver, err := h.checkHomes(h.index.homesOf(h.token.Principal, record.Holding{Holder: user}))
	if handedOver {
		held.SharesUntil = h.now()
	}
	return held, err
}

// nextUser returns the holding for a name that no token has. The token can be for another person than the earlier
// tokens with that name, unless the request hands their homes over.
func (h *holderChange) nextUser() (record.Holding, error) {
	earlier, exists := h.latestUserWithHomes()
	if !h.handOver || !exists {
		return record.Holding{Holder: record.Holder{Term: h.now()}, Since: h.now()}, nil
	}
	held := record.Holding{Holder: earlier, Since: earlier.Term}
	_, err := h.checkHomes(h.index.homesOf(h.token.Principal, held))
	return held, err
}

func (h *holderChange) latestUserWithHomes() (latest record.Holder, exists bool) {
	for _, home := range h.index.homes[h.token.Principal] {
		if home.ID.Holder.Delegate == 0 {
			latest.Term = max(latest.Term, home.ID.Holder.Term)
			exists = true
		}
	}
	return latest, exists
}

// checkHomes returns an error unless the new secret is allowed to reach the given homes. It reports whether
// any of them is somebody else's.
func (h *holderChange) checkHomes(homes []record.Files) (handedOver bool, err error) {
	homes = slices.DeleteFunc(homes, func(home record.Files) bool { return h.isCaller(home.ID.Holder) })
	if len(homes) == 0 {
		return false, nil
	}
	if !h.handOver {
		return false, h.errHasHomes(homes)
	}
	for _, home := range homes {
		if err := h.call.CheckAllowed(adminapi.OpMoveFiles.String(), operation.UpstreamNamed(home.ID.Alias)); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (h *holderChange) errHasHomes(homes []record.Files) error {
	alternative := "to delete them, first run: " + discardCommand(homes)
	ofUser := homes[0].ID.Holder.Delegate == 0
	if ofUser && h.token.IsDelegated() {
		alternative = "to leave them with the user, revoke the token and create it again"
	}
	return fault.New(fault.Conflict, "cannot issue a secret for token %s: it would reach the private files of %s at %s", h.token.Name, h.user, h.serversOf(homes)).
		WithDetail(adminapi.DetailHomes, strconv.Itoa(len(homes))).
		WithHint("to pass them on, add --hand-over (hand_over: true); %s", alternative)
}

// warning explains why a new token starts with empty homes, although its user's ID has files. It returns "" otherwise.
func (h *holderChange) warning() string {
	t := h.token
	user, exists := h.latestUserWithHomes()
	if !exists || len(h.index.homesOf(t.Principal, *t.Holding)) > 0 {
		return ""
	}
	homes := h.index.homesOf(t.Principal, record.Holding{Holder: user})
	switch {
	case t.IsDelegated() && user == t.Holding.Holder.OfUser():
		return fmt.Sprintf("the token does not reach the files of %s at %s; to share them, have the user create the token, or revoke it and create it again with --hand-over", h.user, h.serversOf(homes))
	case t.Principal.Issuer == record.TokenIssuer && t.Holding.Holder.Term == h.now():
		return fmt.Sprintf("the token does not reach the files of an earlier holder of its name at %s; if it is for the same person, run: mcpraft token revoke %s, and create it again with --hand-over; to delete the files, run: %s",
			h.serversOf(homes), shell.Quote(t.Name), discardCommand(homes))
	}
	return ""
}

// serversOf names the servers of homes, as far as the caller is allowed to see them.
func (h *holderChange) serversOf(homes []record.Files) string {
	var names []string
	for _, home := range homes {
		if !h.call.CanSeeServer(home.ID.Alias) {
			return "one or more servers"
		}
		names = append(names, home.ID.Alias)
	}
	return operation.AbbreviateList(slices.Compact(names))
}

// discardCommand returns the command that deletes the homes of the first holder in homes.
func discardCommand(homes []record.Files) string {
	return "mcpraft upstreams files --id " + homes[0].ID.Owner() + " --discard"
}
