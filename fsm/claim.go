package fsm

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var claims = table[record.Claim]{
	key: func(scope record.Scope, c *record.Claim) []byte { return tableClaim.textKey(scope, c.Name) },
}

func (t *tx) claim(name string) *record.Claim {
	return claims.get(t, tableClaim.textKey(t.scope, name))
}

// AcquireClaim gives a process a named lock. To take over a held lock, the command must name the
// current fencing token, so only one of two competing processes succeeds. The outcome's revision is
// the new fencing token.
type AcquireClaim struct {
	Claim    record.Claim `cbor:"1,keyasint"`
	Replaces uint64       `cbor:"2,keyasint,omitempty"` // current holder's token; 0 if the lock is free
}

func (*AcquireClaim) kind() kind { return kindAcquireClaim }

func (c *AcquireClaim) validate() error { return c.Claim.Validate() }

func (c *AcquireClaim) apply(t *tx) Outcome {
	old := t.claim(c.Claim.Name)
	switch {
	case old == nil && c.Replaces != 0:
		return reject(fault.Precondition, "lock %s is not held, so token %d cannot be replaced", quote(c.Claim.Name), c.Replaces)
	case old != nil && c.Replaces == 0:
		return rejectAt(old.Token, fault.Conflict, "lock %s is held by node %s with token %d", quote(old.Name), old.Node, old.Token)
	case old != nil && c.Replaces != old.Token:
		return rejectAt(old.Token, fault.Precondition, "lock %s is held by node %s with token %d, not %d", quote(old.Name), old.Node, old.Token, c.Replaces)
	}
	c.Claim.Acquired, c.Claim.Token = t.now, t.revision
	claims.put(t, old, &c.Claim)
	t.recordMove(c.Claim.Name, cmp.Or(old, new(record.Claim)).Node, c.Claim.Node)
	return accept()
}

func (*AcquireClaim) rejections() []rejection {
	return []rejection{
		{fault.Conflict, "it is held and Replaces is 0"},
		{fault.Precondition, "it is not held, or its token differs from Replaces"},
	}
}

// ReleaseClaim releases a lock.
type ReleaseClaim struct {
	Name  string `cbor:"1,keyasint"`
	Token uint64 `cbor:"2,keyasint"`
}

func (*ReleaseClaim) kind() kind { return kindReleaseClaim }

func (c *ReleaseClaim) validate() error {
	if c.Token == 0 {
		return fault.New(fault.Invalid, "cannot release lock %s: the token is missing", quote(c.Name))
	}
	return record.ValidText("claim name", c.Name, record.MaxKey)
}

func (c *ReleaseClaim) apply(t *tx) Outcome {
	old := t.claim(c.Name)
	if old == nil {
		return reject(fault.NotFound, "lock %s is not held", quote(c.Name))
	}
	if old.Token != c.Token {
		return rejectAt(old.Token, fault.Fenced, "lock %s is held by node %s with token %d; token %d is no longer valid", quote(c.Name), old.Node, old.Token, c.Token)
	}
	claims.remove(t, old)
	t.recordMove(old.Name, old.Node, "")
	return accept()
}

func (*ReleaseClaim) rejections() []rejection {
	return []rejection{
		{fault.NotFound, "it is not held"},
		{fault.Fenced, "it is held with another token"},
	}
}
