package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// IsOffboarded reports whether the block of subject is an offboarding. It returns false without a block.
func (v *View) IsOffboarded(scope record.Scope, subject string) (bool, error) {
	var b record.Block
	if found, err := v.read(tableBlock.textKey(scope, subject), &b); !found || err != nil {
		return false, err
	}
	s, _ := record.ParseSubject(subject) // it was stored
	u, err := v.UserOrNew(scope, s.Principal())
	return b.Offboards(&u), err
}

// isKnownToOffboardedUser reports whether a user who can know the secret of k is offboarded.
func (t *tx) isKnownToOffboardedUser(k *record.Token) bool {
	return t.meta.ClusterVersion >= OffboardingSince && slices.ContainsFunc(append(slices.Clip(k.Creators), k.Principal), func(p record.Principal) bool {
		b := blocks.get(t, tableBlock.textKey(t.scope, record.UserOf(p).String()))
		return b != nil && b.Offboards(t.userOrNew(p))
	})
}
