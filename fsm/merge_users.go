package fsm

import (
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// hasLastingCutoff omits User.SignedOut, because every restore ends what that cutoff ends.
func hasLastingCutoff(u *record.User) bool {
	return u.Revoked != 0 || u.Rejected != 0 || u.Erased != 0 || u.Released || len(u.OtherSubjects) > 0
}

func userName(u *record.User) string { return u.Principal.String() }

func mergeUser(m *merging, own, later *record.User) {
	p := later.Principal
	own = cmp.Or(own, new(record.User))
	update := func(change func(*record.User)) func() error {
		return func() error {
			u := m.t.userOrNew(p)
			change(u)
			m.t.saveUser(u)
			return nil
		}
	}
	if later.Revoked > own.Revoked {
		m.preserve(Restriction, "had all tokens revoked", update(func(u *record.User) { u.Revoked = later.Revoked }))
	}
	if slices.ContainsFunc(later.OtherSubjects, own.LacksSubject) {
		m.preserve(Carried, "was seen under another subject claim", func() error {
			m.t.addOtherSubjects(p, later.OtherSubjects...)
			return nil
		})
	}
	if later.Rejected > own.Rejected {
		m.preserve(Restriction, "was rejected by the identity provider", update(func(u *record.User) { u.Rejected = later.Rejected }))
	}
	if later.Erased > own.Erased && !slices.Equal(later.Accounts, own.Accounts) {
		m.preserve(Restriction, "was released to another account", update(func(u *record.User) { u.Accounts = later.Accounts }))
	}
	if later.Erased > own.Erased {
		m.preserve(Restriction, "had the name and address erased", func() error {
			m.t.saveUser(m.t.userOrNew(p)) // the user's tokens can be older than the user's record
			m.t.eraseUser(p, later.Erased)
			return update(func(u *record.User) {
				u.ErasedAddress = cmp.Or(later.ErasedAddress, u.ErasedAddress)
				u.Term = max(u.Term, later.Term) // a release erases the user
			})()
		})
	}
	if newer := later.Identity.Issued > max(own.Identity.Issued, own.Erased); later.Released && (newer || !own.Released) {
		m.preserve(Restriction, "had an address released", update(func(u *record.User) {
			if u.Released = true; newer { // so that older tokens do not claim the address again
				u.Identity = later.Identity
			}
		}))
	}
}

// mayHavePassedOn reports whether the ID of a user can belong to another person in the later state,
// because it was released after the given time.
func (m *merging) mayHavePassedOn(p record.Principal, since record.LogTime) bool {
	u := laterRecord[record.User](m, tableUser.textKey(0, UserKey(p)))
	return u != nil && u.Erased >= since && u.Revoked >= since
}

// restoredEmail returns the text of an address, or "" if neither its owner's claims nor a rule has it.
func (m *merging) restoredEmail(a *record.Address) string {
	u, err := m.restored.UserOrNew(0, a.Owner)
	if m.t.fail(err); record.AddressOf(a.Owner.Issuer, u.Identity.Email) == a.Hash {
		return u.Identity.Email
	}
	subjects, err := m.restored.RuleSubjects(0)
	m.t.fail(err)
	for _, s := range subjects {
		if s.Kind == record.SubjectEmail && s.Address() == a.Hash {
			return s.Name
		}
	}
	return ""
}

// mergeAddress names each address that was taken from its owner. It lists one difference for all other
// changes, because every new user causes one.
func mergeAddress(m *merging, own, later *record.Address) {
	later = cmp.Or(later, &record.Address{Hash: cmp.Or(later, own).Hash})
	moved := own == nil || own.Owner != later.Owner
	if !moved && !slices.ContainsFunc(later.Others, func(p record.Principal) bool { return !slices.Contains(own.Others, p) }) {
		return
	}
	change := "changed for some users"
	if moved && own != nil {
		if change = "of " + cmp.Or(m.restoredEmail(own), "a former address") + " was taken from " + own.Owner.String(); later.Owner.Subject != "" {
			change += ", and given to " + later.Owner.String()
		}
	}
	m.preserve(Restriction, change, func() error {
		if moved {
			m.t.moveAddress(later.Hash, later.Owner)
		}
		m.t.copyHolders(later)
		return nil
	})
}

// mergeIssuer carries IDs forward, because the rules that a restore preserves can name them.
func mergeIssuer(m *merging, own, later *record.IssuerHistory) {
	for _, id := range cmp.Or(later, new(record.IssuerHistory)).IDs {
		if own == nil || !slices.Contains(own.IDs, id) {
			m.preserve(Carried, "had the ID "+id, func() error { return m.t.applyRecovered(&RecordIssuer{Name: later.Name, ID: id}) })
		}
	}
	for _, claim := range cmp.Or(later, new(record.IssuerHistory)).Claims {
		// Blocks match a former claim, so a change is worth a higher cluster version.
		if (m.t.meta.ClusterVersion >= SubjectClaimsSince || len(later.Claims) > 1) && (own == nil || !slices.Contains(own.Claims, claim)) {
			m.preserve(Carried, "had the subject claim "+claim, func() error {
				return m.t.applyRecovered(&RecordIssuer{Name: later.Name, ID: later.IDs[len(later.IDs)-1], Claim: claim})
			})
		}
	}
}
