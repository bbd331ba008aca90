package people

import (
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// holdings lists the resources of one person, under all of the person's IDs.
type holdings struct {
	*lookup.Resolver
	handlers *Handlers
	view     *fsm.View // open only while the rows find or show resources

	user   record.User    // the ID that a row examines; afterward, the ID that the request names
	former []record.User  // the other IDs
	counts map[string]int // by resource.name
	report adminapi.Offboarded

	grants      []fsm.GrantID
	approvals   []record.ApprovalID
	tasks       []record.TaskID
	sessions    []string
	connections []record.Connection
}

// findHoldings applies every row of resources to the IDs of one person. It finds everything by user, so that
// it misses nothing whose upstream is gone.
func (h *Handlers) findHoldings(n *lookup.Resolver, view *fsm.View, user record.Principal, otherIDs []record.Principal) (*holdings, error) {
	held := &holdings{Resolver: n, handlers: h, view: view, counts: make(map[string]int)}
	held.report = adminapi.Offboarded{
		User:        adminapi.Principal(user),
		Grants:      []string{},
		Tokens:      []string{},
		Connections: []string{},
		Stopped:     []string{},
		Managed:     []string{},
		Unfinished:  []string{},
	}
	for _, id := range otherIDs {
		if err := held.findAll(id); err != nil {
			return nil, err
		}
		held.former = append(held.former, held.user)
	}
	if err := held.findAll(user); err != nil {
		return nil, err
	}

	// A token that one ID created for another ID is revoked, and not just stopped.
	slices.Sort(held.report.Stopped)
	held.report.Stopped = slices.DeleteFunc(slices.Compact(held.report.Stopped), func(name string) bool {
		return slices.Contains(held.report.Tokens, name)
	})
	for _, row := range resources {
		if row.retained != "" && row.show == nil && held.counts[row.name] > 0 {
			held.report.Retained = append(held.report.Retained, held.countOf(&row))
		}
	}
	return held, nil
}

func (held *holdings) findAll(id record.Principal) (err error) {
	held.user, err = held.view.UserOrNew(0, id)
	if err != nil {
		return err
	}
	for _, row := range resources {
		if row.find == nil {
			continue
		}
		count, err := row.find(held)
		if err != nil {
			return err
		}
		held.counts[row.name] += count
	}
	return nil
}

func (held *holdings) countOf(row *resource) adminapi.UserResource {
	return adminapi.UserResource{Name: row.name, Count: uint64(held.counts[row.name]), Retained: row.retained}
}

// isEmpty reports whether no row has found anything.
func (held *holdings) isEmpty() bool {
	for _, count := range held.counts {
		if count > 0 {
			return false
		}
	}
	return true
}

// otherIDsFunc returns the other IDs of a person to which an operation applies.
type otherIDsFunc func(view *fsm.View, user record.Principal) ([]record.Principal, error)

// readHoldings is findHoldings for the latest state. It adds a warning for each upstream at which other users
// depend on the person.
func (h *Handlers) readHoldings(ctx context.Context, c *operation.Call, user record.Principal, otherIDs otherIDsFunc) (*holdings, adminapi.Info, error) {
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, info, err
	}
	defer view.Close()
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return nil, info, err
	}
	others, err := otherIDs(view, user)
	if err != nil {
		return nil, info, err
	}
	held, err := h.findHoldings(n, view, user, others)
	if err != nil {
		return nil, info, err
	}
	subject := record.UserOf(user).String()
	if _, err := held.isManaged(record.ObjectID{Kind: record.KindBlock, Name: subject}, subject); err != nil {
		return nil, info, err
	}
	return held, info, held.warnOfSharedAccounts(append(others, user))
}

// isManaged reports whether files declare an object, and lists the object if they do.
func (held *holdings) isManaged(id record.ObjectID, shownAs string) (bool, error) {
	owned, err := held.view.Ownership(0, id)
	if err != nil || owned.Owner == "" {
		return false, err
	}
	id.Name = shownAs
	held.report.Managed = append(held.report.Managed, fmt.Sprintf("%v (owner %s)", id, owned.Owner))
	return true, nil
}

func (held *holdings) warn(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !slices.Contains(held.report.Warnings, text) {
		held.report.Warnings = append(held.report.Warnings, text)
	}
}

// addUnfinished records why a part of the cleanup failed, up to operation.MaxWarnings reasons.
func (held *holdings) addUnfinished(reason string) {
	isNew := !slices.Contains(held.report.Unfinished, reason)
	if isNew && len(held.report.Unfinished) < operation.MaxWarnings {
		held.report.Unfinished = append(held.report.Unfinished, reason)
	}
}
