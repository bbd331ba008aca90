package roles

import (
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

// This file finds the homes and processes that a token's new secret would reach.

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

// hasProcess reports whether any holder of a user's ID has a process.
func hasProcess(view *fsm.View, user record.Principal) (bool, error) {
	owner := record.OwnerOf(user)
	for claim, err := range view.Claims("") {
		if err != nil {
			return false, err
		}
		_, slot, isProcess := record.ParseChildClaim(claim.Name)
		if isProcess && record.SlotOwner(slot) == owner {
			return true, nil
		}
	}
	return false, nil
}

// holdersWithHomes returns one home of each holder whose homes the token could receive.
func (h *holderChange) holdersWithHomes() ([]record.FilesID, error) {
	user, err := h.view.UserOrNew(0, h.token.Principal)
	if err != nil {
		return nil, err
	}
	var found []record.FilesID
	for _, home := range h.index.homes[user.Principal] {
		// The provider has given the ID to another person, so no credential can have an earlier term.
		released := user.Principal.Issuer != record.TokenIssuer && home.ID.Holder.Term != user.Term
		listed := slices.ContainsFunc(found, func(id record.FilesID) bool { return id.Holder == home.ID.Holder })
		if !released && !listed {
			found = append(found, home.ID)
		}
	}
	return found, nil
}

// handOverSource returns the holder whose homes the request hands over. exists is false if the user has no homes.
func (h *holderChange) handOverSource() (source record.Holder, exists bool, err error) {
	found, err := h.holdersWithHomes()
	if err != nil {
		return source, false, err
	}
	if h.home != "" {
		found = slices.DeleteFunc(found, func(id record.FilesID) bool { return id.Owner() != h.home })
	}
	switch {
	case len(found) == 1:
		return found[0].Holder, true, nil
	case h.home != "":
		return source, false, fault.New(fault.NotFound, "cannot hand over the home %.64q: %s has no home with that ID", h.home, h.user).
			WithHint("the ID is the name of the home's directory; to list the homes, run: %s", h.listCommand())
	case len(found) > 1:
		return source, false, fault.New(fault.Conflict, "cannot hand over the files of %s: %d holders of that ID have homes", h.user, len(found)).
			WithHint("add --home (home) with one of %s; to see the homes, run: %s", idsOf(found), h.listCommand())
	}
	return source, false, nil
}

func idsOf(homes []record.FilesID) string {
	var ids []string
	for _, id := range homes {
		ids = append(ids, id.Owner())
	}
	return operation.AbbreviateList(ids)
}

func (h *holderChange) listCommand() string {
	return "mcpraft upstreams files --user " + shell.Quote(h.user)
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

// warning explains why a token starts with empty homes, although its user's ID has files. It returns "" otherwise.
func (h *holderChange) warning() (string, error) {
	t := h.token
	others, err := h.holdersWithHomes()
	if err != nil || len(others) == 0 || len(h.index.homesOf(t.Principal, *t.Holding)) > 0 {
		return "", err
	}
	id := "ID"
	if len(others) == 1 {
		id = others[0].Owner()
	}
	return fmt.Sprintf("the token starts with empty homes, because the files of %s at %s belong to another holder; "+
		"if they are meant for it, run: mcpraft token rotate %s --hand-over --home %s; to list them, run: %s",
		h.user, h.serversOf(h.index.homes[t.Principal]), t.Name, id, h.listCommand()), nil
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
	return operation.AbbreviateList(slices.Compact(slices.Sorted(slices.Values(names))))
}

// discardCommand returns the command that deletes the homes of the first holder in homes.
func discardCommand(homes []record.Files) string {
	return "mcpraft upstreams files --id " + homes[0].ID.Owner() + " --discard"
}
