package fsm

import (
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// approverSince is the cluster version from which the built-in role approver can be assigned.
const approverSince = 5

// GrantPartsSince is the cluster version from which a grant can have several parts.
const GrantPartsSince = 8

// Per-scope limits on access rules.
const (
	MaxRoles  = 2_000
	MaxGrants = 100_000
	MaxBlocks = 10_000
)

var (
	roles = table[record.Role]{
		key: func(scope record.Scope, r *record.Role) []byte { return tableRole.textKey(scope, r.Name) },
		redact: func(r *record.Role) string {
			r.Created, r.Updated, r.Revision = 0, 0, 0
			return "role/" + r.Name
		},
	}
	grants = table[record.Grant]{
		key: func(scope record.Scope, g *record.Grant) []byte { return grantKey(scope, GrantID{g.Subject, g.Role}) },
		redact: func(g *record.Grant) string {
			g.By, g.At, g.Revision = record.Principal{}, 0, 0
			return "subject/" + g.Subject
		},
	}
	blocks = table[record.Block]{
		key: func(scope record.Scope, b *record.Block) []byte { return tableBlock.textKey(scope, b.Subject) },
		redact: func(b *record.Block) string {
			b.By, b.At, b.Revision = record.Principal{}, 0, 0
			return "subject/" + b.Subject
		},
	}
	access = table[record.Access]{
		key: func(scope record.Scope, _ *record.Access) []byte { return tableAccess.key(scope) },
	}
)

// A GrantID identifies a grant.
type GrantID struct {
	Subject string `cbor:"1,keyasint"`
	Role    string `cbor:"2,keyasint"`
}

func grantKey(scope record.Scope, id GrantID) []byte {
	return append(appendPart(tableGrant.key(scope), id.Subject), id.Role...)
}

// ChangeAccess atomically changes any number of access rules. IfRevision is the revision of the
// rule set as a whole, so the proposer's checks still hold when the command is applied: for
// example, that a role is not removed without its grants, or that an administrator remains who can
// change the rules. Removing a rule that does not exist has no effect.
type ChangeAccess struct {
	IfRevision   uint64                 `cbor:"1,keyasint,omitempty"` // 0 if there are no rules yet
	Settings     *record.AccessSettings `cbor:"2,keyasint,omitempty"`
	PutRoles     []record.Role          `cbor:"3,keyasint,omitempty"`
	PutGrants    []record.Grant         `cbor:"4,keyasint,omitempty"`
	PutBlocks    []record.Block         `cbor:"5,keyasint,omitempty"`
	RemoveRoles  []string               `cbor:"6,keyasint,omitempty"`
	RemoveGrants []GrantID              `cbor:"7,keyasint,omitempty"`
	RemoveBlocks []string               `cbor:"8,keyasint,omitempty"` // by subject

	// Revoke, if not nil, is a user whose credentials all end, as with SignOutUser.All.
	Revoke *record.Principal `cbor:"9,keyasint,omitempty"`

	// SignOut lists the subjects of PutBlocks under their other issuer IDs and spellings.
	SignOut []string `cbor:"10,keyasint,omitempty"`
}

func (*ChangeAccess) kind() kind { return kindChangeAccess }

func (c *ChangeAccess) validate() error {
	if c.Settings != nil {
		if err := c.Settings.Validate(); err != nil {
			return err
		}
	}
	if c.Revoke != nil {
		if err := c.Revoke.Validate(); err != nil {
			return err
		}
	}
	named := make(map[string]bool)
	once := func(noun, name string) error {
		if key := noun + " " + name; !named[key] {
			named[key] = true
			return nil
		}
		return fault.New(fault.Invalid, "%s %s is changed twice in the same request", noun, quote(name))
	}
	for i := range c.PutRoles {
		if err := cmp.Or(c.PutRoles[i].Validate(), once("role", c.PutRoles[i].Name)); err != nil {
			return err
		}
	}
	for i := range c.PutGrants {
		g := &c.PutGrants[i]
		if err := cmp.Or(g.Validate(), once("grant of "+g.Role+" to", g.Subject)); err != nil {
			return err
		}
	}
	for i := range c.PutBlocks {
		if err := cmp.Or(c.PutBlocks[i].Validate(), once("block of", c.PutBlocks[i].Subject)); err != nil {
			return err
		}
	}
	for _, name := range c.RemoveRoles {
		if err := cmp.Or(record.ValidRoleName(name), once("role", name)); err != nil {
			return err
		}
	}
	for _, id := range c.RemoveGrants {
		if err := cmp.Or(record.ValidRoleName(id.Role), validSubject(id.Subject), once("grant of "+id.Role+" to", id.Subject)); err != nil {
			return err
		}
	}
	for _, subject := range c.RemoveBlocks {
		if err := cmp.Or(validSubject(subject), once("block of", subject)); err != nil {
			return err
		}
	}
	return nil
}

func validSubject(text string) error {
	_, err := record.ParseSubject(text)
	return err
}

func (c *ChangeAccess) apply(t *tx) Outcome {
	all := access.get(t, tableAccess.key(t.scope))
	if all == nil {
		all = new(record.Access)
	}
	if all.Revision != c.IfRevision {
		return rejectAt(all.Revision, fault.Precondition, "the access rules have changed: they are at revision %d, not %d; reload them and try again", all.Revision, c.IfRevision)
	}
	if o, ok := c.count(t, all); !ok {
		return o
	}
	if role, ok := c.missing(t); ok {
		return reject(fault.NotFound, "role %s does not exist; create it first", quote(role))
	}
	if c.Settings != nil {
		t.auditChange(tableAccess, onCluster, &all.Settings, c.Settings)
		all.Settings = *c.Settings
	}
	all.Revision = t.revision
	access.put(t, nil, all)
	for _, name := range c.RemoveRoles {
		roles.drop(t, tableRole.textKey(t.scope, name))
	}
	for _, id := range c.RemoveGrants {
		grants.drop(t, grantKey(t.scope, id))
	}
	for _, subject := range c.RemoveBlocks {
		blocks.drop(t, tableBlock.textKey(t.scope, subject))
	}
	for i := range c.PutRoles {
		r := &c.PutRoles[i]
		r.Created, r.Updated, r.Revision = t.now, t.now, t.revision
		if old := roles.get(t, tableRole.textKey(t.scope, r.Name)); old != nil {
			r.Created = old.Created
		}
		roles.put(t, nil, r)
	}
	for i := range c.PutGrants {
		g := &c.PutGrants[i]
		g.By, g.At, g.Revision = t.actor, t.now, t.revision
		grants.put(t, nil, g)
	}
	for i := range c.PutBlocks {
		b := &c.PutBlocks[i]
		b.By, b.At, b.Revision = t.actor, t.now, t.revision
		t.removeRenamedHolders(b.Subject, c.SignOut)
		blocks.put(t, nil, b)
		t.signOutBlocked(b.Subject)
	}
	for _, subject := range c.SignOut {
		t.signOutBlocked(subject)
	}
	if c.Revoke != nil {
		t.signOut(*c.Revoke, cutoffRevoked)
		t.auditCutoffs(*c.Revoke)
	}
	return accept()
}

// count updates the rule counts in all, or returns a rejection if a count would exceed its limit.
func (c *ChangeAccess) count(t *tx, all *record.Access) (Outcome, bool) {
	has := func(key []byte) uint64 {
		if t.get(key) == nil {
			return 0
		}
		return 1
	}
	for i := range c.PutRoles {
		all.Roles += 1 - has(tableRole.textKey(t.scope, c.PutRoles[i].Name))
	}
	for _, name := range c.RemoveRoles {
		all.Roles -= has(tableRole.textKey(t.scope, name))
	}
	for i := range c.PutGrants {
		all.Grants += 1 - has(grants.key(t.scope, &c.PutGrants[i]))
	}
	for _, id := range c.RemoveGrants {
		all.Grants -= has(grantKey(t.scope, id))
	}
	for i := range c.PutBlocks {
		all.Blocks += 1 - has(blocks.key(t.scope, &c.PutBlocks[i]))
	}
	for _, subject := range c.RemoveBlocks {
		all.Blocks -= has(tableBlock.textKey(t.scope, subject))
	}
	switch {
	case all.Roles > MaxRoles:
		return reject(fault.Quota, "%d roles would exceed the limit of %d; reuse a role by narrowing its grants with \"on\"", all.Roles, MaxRoles), false
	case all.Grants > MaxGrants:
		return reject(fault.Quota, "%d grants would exceed the limit of %d; grant roles to groups instead of individual users", all.Grants, MaxGrants), false
	case all.Blocks > MaxBlocks:
		return reject(fault.Quota, "%d blocks would exceed the limit of %d; remove blocks that are no longer needed", all.Blocks, MaxBlocks), false
	}
	return Outcome{}, true
}

// missing returns a role that c grants but that will not exist once c is applied.
func (c *ChangeAccess) missing(t *tx) (string, bool) {
	made := make(map[string]bool, len(c.PutRoles))
	for i := range c.PutRoles {
		made[c.PutRoles[i].Name] = true
	}
	for i := range c.PutGrants {
		role := c.PutGrants[i].Role
		if made[role] || record.IsBuiltIn(role) || role == record.RoleApprover && t.meta.ClusterVersion >= approverSince {
			continue
		}
		if slices.Contains(c.RemoveRoles, role) || t.get(tableRole.textKey(t.scope, role)) == nil {
			return role, true
		}
	}
	return "", false
}

func (*ChangeAccess) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "the rules are at another revision"},
		{fault.NotFound, "a role that is granted does not exist"},
		{fault.Quota, "the limit is reached"},
	}
}
