package scim

import (
	"cmp"
	"iter"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A groupChange is the effect of a request on a group, which is known without reading its members.
type groupChange struct {
	displayName, externalID string

	replaces bool               // all other members are removed
	members  map[record.ID]bool // whether each user is a member afterward; the zero ID stands for invalid IDs
}

// patchGroup returns the effect of a request on g. A PUT retains the externalId if it omits it.
func patchGroup(g *record.DirectoryGroup, method string, body []byte) (*groupChange, error) {
	c := &groupChange{externalID: g.ExternalID, replaces: method != http.MethodPatch, members: make(map[record.ID]bool)}
	if method == http.MethodPatch {
		c.displayName = g.DisplayName
	}
	return c, groups.apply(method, body, func(o operation, at target) error {
		switch at.attribute {
		case "displayname":
			return o.setText("displayName", &c.displayName)
		case "externalid":
			if o.value == nil && o.implicit {
				return nil
			}
			return o.setText("externalId", &c.externalID)
		}
		return c.applyMembers(o, at)
	})
}

var coreMembers, _ = groups.known.ContainsAttribute("members")

func (c *groupChange) applyMembers(o operation, at target) error {
	switch {
	case at.sub != "" && (at.sub != "value" || o.op != opRemove):
		return invalid(mutability, "cannot change a part of a member: remove the member, and add another")
	case at.where.expression != nil:
		matches, err := at.where.compile(coreMembers.SubAttributes(), true)
		if err != nil {
			return err
		}
		for _, text := range at.where.literals {
			if id, _ := record.ParseID(text); matches(object{"value": text}) && o.op != opAdd {
				c.members[id] = false
			}
		}
		if o.op == opRemove {
			return nil
		}
	case o.op == opReplace && o.value == nil && o.implicit: // a client has serialized an unset field
	case o.op == opReplace, o.op == opRemove && o.value == nil:
		c.replaces = true
		clear(c.members)
	}
	for raw := range valuesOf(o.value) {
		text, _ := asText(raw)
		id, _ := record.ParseID(text)
		c.members[id] = o.op != opRemove
	}
	return nil
}

// difference returns the users that c adds to g and removes from it. It reads all members only if c
// replaces them. It skips members that cannot be added, because a provider repeats a failed request unchanged.
func (q *request) difference(v *fsm.View, g *record.DirectoryGroup, c *groupChange) (add, remove []record.ID, err error) {
	wanted := maps.Clone(c.members)
	if c.replaces {
		for id, err := range v.DirectoryMembers(0, q.ID, g.ID) {
			if err != nil {
				return nil, nil, err
			}
			if !wanted[id] {
				remove = append(remove, id)
			}
			delete(wanted, id)
		}
	}
	var unknown, full int
	for id, isMember := range wanted {
		u, err := v.DirectoryUserByID(0, q.ID, id)
		switch err = cmp.Or(err, q.ctx.Err()); {
		case err != nil:
			return nil, nil, err
		case slices.Contains(u.Groups, g.ID) == isMember:
		case !isMember:
			remove = append(remove, id)
		case !u.State.Listed():
			unknown++
		default:
			if isFull, err := hasMaxGroups(v, &u); err != nil {
				return nil, nil, err
			} else if isFull {
				full++
			} else {
				add = append(add, id)
			}
		}
	}
	if unknown+full > 0 {
		q.log.Warn("skipped members of a SCIM group", "group", c.displayName, "not_users", unknown, "in_too_many_groups", full)
	}
	slices.SortFunc(add, func(a, b record.ID) int { return slices.Compare(a[:], b[:]) })
	return add, remove, nil
}

func hasMaxGroups(v *fsm.View, u *record.DirectoryUser) (bool, error) {
	if len(u.Groups) < record.MaxDirectoryMemberships {
		return false, nil
	}
	names, err := v.DirectoryGroupNames(0, u, false) // without deleted groups
	return len(names) >= record.MaxDirectoryMemberships, err
}

// changeGroup serves POST, PUT, PATCH and DELETE.
func (q *request) changeGroup(idText string) (response, error) {
	id, _ := record.ParseID(idText) // no group has the zero ID
	status := http.StatusOK
	if q.Request.Method == http.MethodPost {
		id, status = newID(), http.StatusCreated
	}
	hasEvent := false
	if err := retry(func(int) error { return q.writeGroup(id, &hasEvent) }); err != nil {
		return response{}, err
	}
	if m := q.Request.Method; m == http.MethodDelete || m == http.MethodPatch && !q.query.Has("attributes") {
		return response{status: http.StatusNoContent}, nil
	}
	return q.get(groups, id, status)
}

// writeGroup validates the whole request, and then commits its difference from the stored group.
func (q *request) writeGroup(id record.ID, hasEvent *bool) error {
	var (
		g           record.DirectoryGroup
		c           *groupChange
		add, remove []record.ID
	)
	method, ref := q.Request.Method, fsm.DirectoryRef{Issuer: q.ID, ID: id}
	err := q.read(func(v *fsm.View) (err error) {
		switch g, err = v.DirectoryGroup(0, q.ID, id); {
		case err != nil:
			return err
		case !g.Exists() && (method != http.MethodPost || *hasEvent):
			return errNotFound
		case method == http.MethodDelete:
			return nil
		}
		g.Issuer, g.ID = q.ID, id
		if c, err = patchGroup(&g, method, q.body); err == nil {
			err = cmp.Or(q.checkNames(&g, c), q.checkObjectID(v, &g, c))
		}
		if err == nil && c.replaces && g.Exists() {
			err = q.switchTo(q.groups.heavy)
		}
		if err == nil {
			add, remove, err = q.difference(v, &g, c)
		}
		return err
	})
	if err != nil {
		return err
	}
	if method == http.MethodDelete {
		return q.commit(q.ctx, &fsm.RemoveDirectoryGroup{Group: ref})
	}

	const listed = record.MaxDirectoryEventIDs
	event := &record.DirectoryEvent{
		ID: id, Added: add[:min(len(add), listed)], Removed: remove[:min(len(remove), listed)],
		More: uint32(max(len(add)-listed, 0) + max(len(remove)-listed, 0)),
	}
	version := g.Stamp.Version
	commit := func(command func(*record.DirectoryEvent) fsm.Command) error {
		if *hasEvent {
			event = nil
		}
		err := q.commit(q.ctx, command(event))
		*hasEvent, version = *hasEvent || err == nil, version+1
		return err
	}
	if c.displayName != g.DisplayName || c.externalID != g.ExternalID {
		g.DisplayName, g.ExternalID = c.displayName, c.externalID
		if err := commit(func(e *record.DirectoryEvent) fsm.Command {
			return &fsm.PutDirectoryGroup{Group: g, Event: e, SharesName: q.SharedGroupNames}
		}); err != nil {
			return err
		}
	}
	for i, ids := range [][]record.ID{remove, add} {
		for batch := range slices.Chunk(ids, fsm.MaxUserBatch) {
			err := commit(func(e *record.DirectoryEvent) fsm.Command {
				command := &fsm.AddDirectoryMembers{Group: ref, Users: batch, Event: e}
				if c.replaces { // other changes commute, and Entra ID sends them in parallel
					command.IfVersion = version
				}
				if i == 0 {
					return (*fsm.RemoveDirectoryMembers)(command)
				}
				return command
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkNames validates the names that c changes. Either name can become the name in rules.
func (q *request) checkNames(g *record.DirectoryGroup, c *groupChange) error {
	if err := (&record.DirectoryGroup{Issuer: q.ID, DisplayName: c.displayName, ExternalID: c.externalID}).Validate(); err != nil {
		return err
	}
	for _, name := range [][2]string{{g.DisplayName, c.displayName}, {g.ExternalID, c.externalID}} {
		if name[1] == name[0] || name[1] == "" {
			continue
		}
		if reason := q.InvalidGroupReason(name[1]); reason != "" {
			return invalid(invalidValue, "invalid group: %s", reason)
		}
	}
	return nil
}

// checkObjectID stops Entra ID from moving members to another group's object ID, and so to its roles. By
// default, Entra ID takes two groups with one name for the same group.
func (q *request) checkObjectID(v *fsm.View, g *record.DirectoryGroup, c *groupChange) error {
	if !q.Entra || !guid.MatchString(g.ExternalID) || strings.EqualFold(g.ExternalID, c.externalID) {
		return nil
	}
	for _, err := range v.DirectoryMembers(0, q.ID, g.ID) {
		return cmp.Or(err, invalid(mutability,
			"cannot change externalId: the group has members, and an object ID never changes; in the attribute mappings of Entra ID, match groups by objectId"))
	}
	return nil
}

func (q *request) renderGroup(g record.DirectoryGroup) object {
	if !g.Exists() {
		return nil
	}
	o := q.render("Group", g.ID, g.Stamp)
	o["displayName"] = g.DisplayName
	putText(o, "externalId", g.ExternalID)
	return o
}

func loadGroup(q *request, v *fsm.View, id record.ID) (object, error) {
	g, err := v.DirectoryGroup(0, q.ID, id)
	return q.renderGroup(g), err
}

func listGroups(q *request, v *fsm.View, skip int) iter.Seq2[object, error] {
	return rendered(v.DirectoryGroups(0, q.ID, "", skip), q.renderGroup)
}

func lookupGroups(q *request, v *fsm.View, attribute, value string) iter.Seq2[object, error] {
	switch attribute {
	case "displayname":
		return rendered(v.DirectoryGroupsByName(0, q.ID, value), q.renderGroup)
	case "externalid":
		return rendered(v.DirectoryGroupsByExternalID(0, q.ID, value), q.renderGroup)
	}
	return nil
}
