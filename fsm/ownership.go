package fsm

import (
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var ownerships = table[record.Ownership]{
	key: func(scope record.Scope, o *record.Ownership) []byte { return ownershipKey(scope, o.Object) },
}

func ownershipKey(scope record.Scope, id record.ObjectID) []byte {
	return append(appendPart(tableOwnership.key(scope), id.Kind), id.Name...)
}

// ObjectsOf returns the configuration objects that c writes or removes. ok is false if c is not a
// configuration command. Only configuration commands can be part of a Plan.
func ObjectsOf(c Command) (ids []record.ObjectID, ok bool) {
	add := func(kind, name string) { ids = append(ids, record.ObjectID{Kind: kind, Name: name}) }
	addObject := func(kind uint16, name string) {
		if k := record.KindByID(kind); k != nil {
			add(k.Name, name)
		}
	}
	switch c := c.(type) {
	case *PutObject:
		addObject(c.Object.Kind, c.Object.Name)
	case *RemoveObject:
		addObject(c.Kind, c.Name)
	case *PutCredential:
		add(record.KindCredential, c.Credential.Name)
	case *RemoveCredential:
		add(record.KindCredential, c.Name)
	case *PutUpstream:
		add(record.KindUpstream, c.Upstream.Alias)
	case *RemoveUpstream:
		add(record.KindUpstream, c.Alias)
	case *PutVirtual:
		add(record.KindVirtual, c.Virtual.Name)
	case *RemoveVirtual:
		add(record.KindVirtual, c.Name)
	case *PutToken:
		add(record.KindToken, c.Token.Name)
	case *RevokeToken:
		add(record.KindToken, c.Name)
	case *PutLimit:
		add(record.KindLimit, c.Limit.Name)
	case *RemoveLimit:
		add(record.KindLimit, c.Name)
	case *HideTools, *PutHiddenTools:
		add(record.KindHiddenTools, "")
	case *PutFirewall:
		add(record.KindFirewall, "")
	case *PutAuditSettings:
		add(record.KindAudit, "")
	case *PutSessionSettings:
		add(record.KindSessions, "")
	case *ChangeAccess:
		c.eachObject(add)
	default:
		return nil, false
	}
	return ids, true
}

func (c *ChangeAccess) eachObject(add func(kind, name string)) {
	if c.Settings != nil {
		add(record.KindAccess, "")
	}
	for i := range c.PutRoles {
		add(record.KindRole, c.PutRoles[i].Name)
	}
	for i := range c.PutGrants {
		add(record.KindGrant, record.GrantName(c.PutGrants[i].Role, c.PutGrants[i].Subject))
	}
	for i := range c.PutBlocks {
		add(record.KindBlock, c.PutBlocks[i].Subject)
	}
	for _, name := range c.RemoveRoles {
		add(record.KindRole, name)
	}
	for _, id := range c.RemoveGrants {
		add(record.KindGrant, record.GrantName(id.Role, id.Subject))
	}
	for _, subject := range c.RemoveBlocks {
		add(record.KindBlock, subject)
	}
}

// recordDrift marks the owned objects that the forced command c has changed.
func (t *tx) recordDrift(c Command) {
	ids, _ := ObjectsOf(c)
	t.markDrift(ids)
}

// markDrift records that the current command has overridden those of the objects that have an owner.
func (t *tx) markDrift(ids []record.ObjectID) {
	for _, id := range ids {
		if o := ownerships.get(t, ownershipKey(t.scope, id)); o != nil {
			o.DriftBy, o.DriftAt = t.actor, t.now
			ownerships.put(t, nil, o)
		}
	}
}

// Ownership returns the ownership of an object. Its Owner is empty if the object has no owner.
func (v *View) Ownership(scope record.Scope, id record.ObjectID) (o record.Ownership, err error) {
	_, err = v.read(ownershipKey(scope, id), &o)
	return o, err
}

// Ownerships lists the ownerships of all objects, sorted by kind and name.
func (v *View) Ownerships(scope record.Scope) iter.Seq2[record.Ownership, error] {
	lower, upper := page(tableOwnership.key(scope), "")
	return viewRecords[record.Ownership](v, lower, upper)
}
