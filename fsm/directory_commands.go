package fsm

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A DirectoryRef identifies a user or a group by its SCIM ID.
type DirectoryRef struct {
	Issuer string    `cbor:"1,keyasint"`
	ID     record.ID `cbor:"2,keyasint"`
}

func (r *DirectoryRef) validate(subject string) error {
	if r.ID.IsZero() {
		return fault.New(fault.Invalid, "invalid directory record: must have an ID")
	}
	return record.Principal{Issuer: r.Issuer, Subject: cmp.Or(subject, "-")}.Validate()
}

func staleDirectoryRecord() Outcome {
	return reject(fault.Precondition, "another request has changed the record; read it again")
}

// PutDirectoryUser creates or replaces a user. If the user with that ID has another subject, that subject
// becomes a tombstone, and the new subject inherits no groups.
type PutDirectoryUser struct {
	User      DirectoryRef          `cbor:"1,keyasint"`
	Subject   string                `cbor:"2,keyasint,omitempty"`
	Active    bool                  `cbor:"3,keyasint,omitempty"`
	Names     record.DirectoryNames `cbor:"4,keyasint"`
	IfVersion uint64                `cbor:"5,keyasint,omitempty"` // of the user with that ID; 0 if there is none
	Continued bool                  `cbor:"6,keyasint,omitempty"` // the request already has a change event
}

func (*PutDirectoryUser) kind() kind { return kindPutDirectoryUser }

func (c *PutDirectoryUser) validate() error {
	return cmp.Or(c.User.validate(c.Subject), c.Names.Validate())
}

func (c *PutDirectoryUser) apply(t *tx) Outcome {
	issuer, id := c.User.Issuer, c.User.ID
	old, u := t.listedUser(issuer, id), t.directoryUser(issuer, c.Subject, id)
	holder := t.pointer(userByLogin.key(t.scope, issuer, record.Lower(c.Names.UserName)))
	relinks := old != nil && slotOf(old) != slotOf(u)
	switch {
	case cmp.Or(old, new(record.DirectoryUser)).Stamp.Version != c.IfVersion:
		return staleDirectoryRecord()
	case u.State.Listed() && u.ID != id:
		return reject(fault.Conflict, "another user has this externalId")
	case holder != "" && (old == nil || holder != slotOf(old)):
		return reject(fault.Conflict, "another user has this userName")
	case old == nil && t.directory(issuer).Users >= MaxDirectoryUsers:
		return reject(fault.TooLarge, "the directory has reached its limit of %d users; delete users who have left", MaxDirectoryUsers)
	case relinks && old.Subject != "" && !old.Dormant && (t.userOrNew(old.Principal()).Known() || t.userOrNew(FoldedID(old.Principal())).Known()):
		return reject(fault.Forbidden, "cannot change externalId: the user has signed in with the current value; deactivate the user first")
	}
	event := &record.DirectoryEvent{ID: id, Active: &c.Active}
	if relinks {
		if event.Former = old.Subject; old.Subject == "" {
			u.Groups = old.Groups // no other person has held them
		}
		t.setDirectoryState(old, record.DirectoryDeleted)
	}
	if !u.State.Listed() {
		u.Stamp.Created = cmp.Or(old, new(record.DirectoryUser)).Stamp.Created
		u.Stamp.Version = max(u.Stamp.Version, c.IfVersion) // the versions of one ID never repeat
	}
	u.Subject, u.ID, u.Names = c.Subject, id, c.Names
	state := record.DirectoryInactive
	if c.Active {
		state = record.DirectoryActive
	}
	if t.setDirectoryState(u, state); c.Continued {
		event = nil
	}
	t.recordDirectoryRequest(issuer, onDirectoryUser(u), event)
	return accept()
}

func (*PutDirectoryUser) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "the user has another version"},
		{fault.Conflict, "another user has the subject or the userName"},
		{fault.TooLarge, "the directory is full"},
		{fault.Forbidden, "the former subject is in use"},
	}
}

// DeactivateDirectoryUser deactivates or deletes a user. No limit applies to it.
type DeactivateDirectoryUser struct {
	User   DirectoryRef `cbor:"1,keyasint"`
	Delete bool         `cbor:"2,keyasint,omitempty"`

	// Subject, if set, selects the user instead of the ID. A subject who is not listed gets a record with
	// that ID and no names.
	Subject string `cbor:"3,keyasint,omitempty"`
}

func (*DeactivateDirectoryUser) kind() kind { return kindDeactivateDirectoryUser }

func (c *DeactivateDirectoryUser) validate() error { return c.User.validate(c.Subject) }

func (c *DeactivateDirectoryUser) apply(t *tx) Outcome {
	u := t.listedUser(c.User.Issuer, c.User.ID)
	if c.Subject != "" {
		named := t.directoryUser(c.User.Issuer, c.Subject, c.User.ID)
		if !named.State.Listed() {
			if named.ID, named.Stamp.Created = c.User.ID, 0; u != nil {
				named = nil // the ID is taken
			}
		}
		u = named
	}
	if u == nil {
		return reject(fault.NotFound, "user %v does not exist", c.User.ID)
	}
	state := record.DirectoryInactive
	if c.Delete {
		state, t.action = record.DirectoryDeleted, "scim.delete_user"
	}
	t.setDirectoryState(u, state)
	t.recordDirectoryRequest(u.Issuer, onDirectoryUser(u), &record.DirectoryEvent{ID: u.ID, Active: new(false)})
	return accept()
}

func (*DeactivateDirectoryUser) rejections() []rejection {
	return []rejection{{fault.NotFound, "the user does not exist"}}
}

// ClearDeactivation makes a deactivated user unprovisioned. Propose it only for an issuer that no longer
// has SCIM configured. It does not affect blocks.
type ClearDeactivation struct {
	User record.Principal `cbor:"1,keyasint"`
}

func (*ClearDeactivation) kind() kind { return kindClearDeactivation }

func (c *ClearDeactivation) validate() error { return c.User.Validate() }

func (c *ClearDeactivation) apply(t *tx) Outcome {
	u := t.directoryUser(c.User.Issuer, c.User.Subject, record.ID{})
	if !u.State.Denies() {
		return reject(fault.NotFound, "user %s is not deactivated", quote(c.User.String()))
	}
	u.Dormant = false
	t.setDirectoryState(u, record.DirectoryAbsent)
	t.auditChange(tableDirectory, onDirectoryUser(u), &record.DirectoryEvent{ID: u.ID, Active: new(false)}, nil)
	return accept()
}

func (*ClearDeactivation) rejections() []rejection {
	return []rejection{{fault.NotFound, "the user is not deactivated"}}
}

// validDirectoryEvent validates the change event of a request for a group. Only the first command of a
// request has one.
func validDirectoryEvent(e *record.DirectoryEvent) error {
	if e != nil && (e.Former != "" || max(len(e.Added), len(e.Removed)) > record.MaxDirectoryEventIDs) {
		return fault.New(fault.Invalid, "invalid event: must have only IDs, and at most %d in each list", record.MaxDirectoryEventIDs)
	}
	return nil
}

// PutDirectoryGroup creates or renames a group.
type PutDirectoryGroup struct {
	Group record.DirectoryGroup  `cbor:"1,keyasint"` // Stamp.Version is the expected version, or 0 for a new group
	Event *record.DirectoryEvent `cbor:"2,keyasint,omitempty"`

	// SharesName allows the displayName of a group that has another externalId.
	SharesName bool `cbor:"3,keyasint,omitempty"`
}

func (*PutDirectoryGroup) kind() kind { return kindPutDirectoryGroup }

func (c *PutDirectoryGroup) validate() error {
	return cmp.Or((&DirectoryRef{c.Group.Issuer, c.Group.ID}).validate(""), c.Group.Validate(), validDirectoryEvent(c.Event))
}

func (c *PutDirectoryGroup) apply(t *tx) Outcome {
	g := &c.Group
	old, holder := t.directoryGroup(g.Issuer, g.ID), t.pointer(groupNameKey(t.scope, g))
	count := groupCountKey(t.scope, g)
	taken := !bytes.Equal(count, groupCountKey(t.scope, old)) && t.count(count) > 0
	switch {
	case old.Stamp.Version != g.Stamp.Version, old.Stamp.Version != 0 && !old.Exists():
		return staleDirectoryRecord()
	case holder != "" && holder != g.ID.String(), taken && (!c.SharesName || g.ExternalID == ""):
		return reject(fault.Conflict, "another group has this displayName")
	case !old.Exists() && t.directory(g.Issuer).Groups >= MaxDirectoryGroups:
		return reject(fault.TooLarge, "the directory has reached its limit of %d groups; provision only the groups that rules name", MaxDirectoryGroups)
	}
	if g.Stamp = old.Stamp; old.Exists() && (g.DisplayName != old.DisplayName || g.ExternalID != old.ExternalID) {
		g.Stamp.Reduced = t.now
	}
	t.advance(&g.Stamp)
	t.storeDirectoryGroup(g)
	t.recordDirectoryRequest(g.Issuer, onDirectoryGroup(g.Issuer, g.ID), c.Event)
	return accept()
}

func (*PutDirectoryGroup) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "the group has another version, or was deleted"},
		{fault.Conflict, "another group has the displayName"},
		{fault.TooLarge, "the directory is full"},
	}
}

// RemoveDirectoryGroup replaces a group with a tombstone. Readers ignore its remaining memberships.
type RemoveDirectoryGroup struct {
	Group DirectoryRef `cbor:"1,keyasint"`
}

func (*RemoveDirectoryGroup) kind() kind { return kindRemoveDirectoryGroup }

func (c *RemoveDirectoryGroup) validate() error { return c.Group.validate("") }

func (c *RemoveDirectoryGroup) apply(t *tx) Outcome {
	g := t.directoryGroup(c.Group.Issuer, c.Group.ID)
	if !g.Exists() {
		return reject(fault.NotFound, "group %v does not exist", g.ID)
	}
	g.DisplayName, g.ExternalID = "", ""
	t.advance(&g.Stamp)
	t.storeDirectoryGroup(g)
	t.recordDirectoryRequest(g.Issuer, onDirectoryGroup(g.Issuer, g.ID), &record.DirectoryEvent{ID: g.ID})
	return accept()
}

func (*RemoveDirectoryGroup) rejections() []rejection {
	return []rejection{{fault.NotFound, "the group does not exist"}}
}

// AddDirectoryMembers adds users to a group, and advances its version by one. It skips users who do not
// exist.
type AddDirectoryMembers struct {
	Group     DirectoryRef           `cbor:"1,keyasint"`
	Users     []record.ID            `cbor:"2,keyasint"`
	IfVersion uint64                 `cbor:"3,keyasint,omitempty"` // 0 matches any version
	Event     *record.DirectoryEvent `cbor:"4,keyasint,omitempty"`
}

func (*AddDirectoryMembers) kind() kind { return kindAddDirectoryMembers }

func (c *AddDirectoryMembers) validate() error {
	return cmp.Or(c.Group.validate(""), checkUserBatch(len(c.Users)), validDirectoryEvent(c.Event))
}

func (c *AddDirectoryMembers) apply(t *tx) Outcome { return c.change(t, true) }

func (c *AddDirectoryMembers) change(t *tx, add bool) Outcome {
	g := t.directoryGroup(c.Group.Issuer, c.Group.ID)
	if !g.Exists() || c.IfVersion != 0 && c.IfVersion != g.Stamp.Version {
		return staleDirectoryRecord()
	}
	var changed []*record.DirectoryUser
	for _, id := range c.Users {
		u := t.listedUser(g.Issuer, id)
		if u == nil || slices.Contains(u.Groups, g.ID) == add {
			continue
		}
		if add && len(u.Groups) >= record.MaxDirectoryMemberships {
			u.Groups = slices.DeleteFunc(u.Groups, func(id record.ID) bool { return !t.directoryGroup(g.Issuer, id).Exists() })
		}
		if at, _ := slices.BinarySearchFunc(u.Groups, g.ID, compareIDs); add {
			u.Groups = slices.Insert(u.Groups, at, g.ID)
		} else {
			u.Groups, u.Stamp.Reduced = slices.Delete(u.Groups, at, at+1), t.now
		}
		if len(u.Groups) > record.MaxDirectoryMemberships {
			return reject(fault.TooLarge, "user %v has reached the limit of %d groups; provision only the groups that rules name", id, record.MaxDirectoryMemberships)
		}
		changed = append(changed, u)
	}
	for _, u := range changed {
		t.advance(&u.Stamp)
		t.storeDirectoryUser(u)
	}
	t.advance(&g.Stamp)
	t.storeDirectoryGroup(g)
	t.recordDirectoryRequest(g.Issuer, onDirectoryGroup(g.Issuer, g.ID), c.Event)
	return accept()
}

func (*AddDirectoryMembers) rejections() []rejection {
	return append((*RemoveDirectoryMembers)(nil).rejections(), rejection{fault.TooLarge, "a user has too many groups"})
}

// RemoveDirectoryMembers is the inverse of AddDirectoryMembers. A full disk does not prevent it.
type RemoveDirectoryMembers AddDirectoryMembers

func (*RemoveDirectoryMembers) kind() kind { return kindRemoveDirectoryMembers }

func (c *RemoveDirectoryMembers) validate() error { return (*AddDirectoryMembers)(c).validate() }

func (c *RemoveDirectoryMembers) apply(t *tx) Outcome {
	return (*AddDirectoryMembers)(c).change(t, false)
}

func (*RemoveDirectoryMembers) rejections() []rejection {
	return []rejection{{fault.Precondition, "the group has another version, or does not exist"}}
}

// RecordDirectoryRequest records the time of a successful request that changed nothing.
type RecordDirectoryRequest struct {
	Issuer string `cbor:"1,keyasint"`
}

func (*RecordDirectoryRequest) kind() kind { return kindRecordDirectoryRequest }

func (c *RecordDirectoryRequest) validate() error {
	return record.ValidText("issuer", c.Issuer, record.MaxPrincipal)
}

func (c *RecordDirectoryRequest) apply(t *tx) Outcome {
	t.recordDirectoryRequest(c.Issuer, "", nil)
	return accept()
}

func (*RecordDirectoryRequest) rejections() []rejection { return nil }
