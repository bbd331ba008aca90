package fsm

import (
	"cmp"
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// An Observation reports that a user has presented a valid token.
type Observation struct {
	User     record.Principal `cbor:"1,keyasint"`
	Identity record.Identity  `cbor:"2,keyasint,omitzero"`
	Groups   []string         `cbor:"3,keyasint,omitempty"` // sorted
	Exempt   bool             `cbor:"4,keyasint,omitempty"` // from MaxUsers, because a rule names the address

	FormerIDs []string `cbor:"5,keyasint,omitempty"` // to link with the user; see record.User.OtherSubjects
}

// Validate reports the first error in o.
func (o *Observation) Validate() error {
	for _, id := range o.FormerIDs {
		if err := (record.Principal{Issuer: o.User.Issuer, Subject: id}).Validate(); err != nil {
			return err
		}
	}
	return cmp.Or(o.User.Validate(), (&record.Profile{Groups: o.Groups, Identity: o.Identity}).Validate())
}

// ObserveUsers records observations. It skips new users beyond MaxUsers.
type ObserveUsers struct {
	Observations []Observation `cbor:"1,keyasint"`

	Awaited []record.Principal `cbor:"2,keyasint,omitempty"` // see record.Presence.Awaited
}

func (*ObserveUsers) kind() kind { return kindObserveUsers }

func (c *ObserveUsers) validate() error {
	for i := range c.Observations {
		if err := c.Observations[i].Validate(); err != nil {
			return err
		}
	}
	for _, p := range c.Awaited {
		if err := p.Validate(); err != nil {
			return err
		}
	}
	return checkUserBatch(len(c.Observations) + len(c.Awaited))
}

func checkUserBatch(n int) error {
	if n == 0 || n > MaxUserBatch {
		return fault.New(fault.Invalid, "invalid batch of %d users: must have 1 to %d", n, MaxUserBatch)
	}
	return nil
}

func (c *ObserveUsers) apply(t *tx) Outcome {
	var n Counts
	for i := range c.Observations {
		o := &c.Observations[i]
		if !o.Exempt && t.user(o.User) == nil && t.count(tableUserCount.key(t.scope)) >= MaxUsers {
			n.Skipped++
			continue
		}
		t.observe(o)
		t.endDormancy(o.User, o.Identity.Issued)
		for _, id := range o.FormerIDs {
			t.addOtherSubjects(o.User, id)
			t.addOtherSubjects(record.Principal{Issuer: o.User.Issuer, Subject: id}, o.User.Subject)
		}
		n.Changed++
	}
	for _, p := range c.Awaited {
		t.awaitConfirmation(p)
	}
	return acceptCounts(t, n)
}

func (*ObserveUsers) rejections() []rejection { return nil }

// SignOutUser ends a user's sign-ins and browser sessions.
type SignOutUser struct {
	User record.Principal `cbor:"1,keyasint"`
	All  bool             `cbor:"2,keyasint,omitempty"` // also end the provider's JWTs, and API tokens that act as the user

	BrowserOnly bool `cbor:"3,keyasint,omitempty"` // end nothing but browser sessions; All is ignored
}

func (*SignOutUser) kind() kind { return kindSignOutUser }

func (c *SignOutUser) validate() error { return c.User.Validate() }

func (c *SignOutUser) apply(t *tx) Outcome {
	if c.BrowserOnly {
		u := t.userOrNew(c.User)
		u.BrowserSignedOut = t.now
		t.saveUser(u)
		return accept()
	}
	how := cutoffSignedOut
	if c.All {
		how = cutoffRevoked
	}
	t.signOut(c.User, how)
	t.auditCutoffs(c.User)
	return accept()
}

func (*SignOutUser) rejections() []rejection { return nil }

// auditCutoffs writes a change event with a user's cutoffs. Names never enter change events.
func (t *tx) auditCutoffs(p record.Principal) {
	u := t.userOrNew(p)
	t.auditChange(tableUser, onUser(p), nil, &record.User{Principal: p, SignedOut: u.SignedOut, Revoked: u.Revoked})
}

// ReleaseAddress takes an email address from a user. If the address is also the user's subject, it
// ends all credentials of the user, and lets another account at the provider become that user.
type ReleaseAddress struct {
	Email string           `cbor:"1,keyasint"`
	From  record.Principal `cbor:"2,keyasint"`
	To    record.Principal `cbor:"3,keyasint,omitzero"` // the new owner, if any
}

func (*ReleaseAddress) kind() kind { return kindReleaseAddress }

func (c *ReleaseAddress) validate() error {
	if c.Email == "" || c.To != (record.Principal{}) && (c.To.Issuer != c.From.Issuer || c.To.Validate() != nil) {
		return fault.New(fault.Invalid, "invalid release: must have an address, and users of one issuer")
	}
	return cmp.Or(c.From.Validate(), (&record.Identity{Email: c.Email}).Validate())
}

func (c *ReleaseAddress) apply(t *tx) Outcome {
	h, isSubject := record.AddressOf(c.From.Issuer, c.Email), record.FoldASCII(c.From.Subject) == c.Email
	u := t.user(c.From)
	if u == nil || !isSubject && !slices.Contains(u.Addresses, h) {
		return reject(fault.Precondition, "user %s does not own the address", quote(c.From.String()))
	}
	if slices.Contains(u.Addresses, h) {
		t.moveAddress(h, c.To)
	}
	if isSubject {
		t.eraseUser(c.From, t.now)
		u = t.userOrNew(c.From)
		u.Accounts = nil
		if t.meta.ClusterVersion >= HoldersSince {
			u.Term = t.now
		}
		t.saveUser(u)
		t.signOut(c.From, cutoffRevoked)
	}
	t.auditCutoffs(c.From)
	return accept()
}

func (*ReleaseAddress) rejections() []rejection {
	return []rejection{{fault.Precondition, "the user does not own the address"}}
}

// PurgeUsers deletes users, and frees their addresses. It skips users who were active since Before,
// users whose tokens were revoked, and users who have other subjects.
type PurgeUsers struct {
	Users  []record.Principal `cbor:"1,keyasint"`
	Before record.LogTime     `cbor:"2,keyasint"`
}

func (*PurgeUsers) kind() kind { return kindPurgeUsers }

func (c *PurgeUsers) validate() error {
	for _, p := range c.Users {
		if err := p.Validate(); err != nil {
			return err
		}
	}
	return checkUserBatch(len(c.Users))
}

// UserIsIdle reports whether PurgeUsers would delete u, who has no connection.
func UserIsIdle(u *record.User, seen *record.Presence, before record.LogTime) bool {
	return u.Revoked == 0 && len(u.SignIns)+len(u.OtherSubjects) == 0 && max(seen.LastSeen, u.SignedOut, u.BrowserSignedOut) < before
}

func (c *PurgeUsers) apply(t *tx) Outcome {
	for _, p := range c.Users {
		u := t.user(p)
		if u == nil || !UserIsIdle(u, t.presence(p), c.Before) || t.connection(record.IssuerKey(p)) != nil {
			continue
		}
		for _, h := range u.Addresses {
			t.remove(addressKey(t.scope, h))
		}
		t.removeHolder(p, u.Identity.VerifiedEmail())
		if u.FirstSeen != 0 {
			t.removeIndex(userNameKey(t.scope, u))
			t.addCount(tableUserCount.key(t.scope), -1)
		}
		t.remove(presenceKey(t.scope, p))
		users.remove(t, u)
	}
	return accept()
}

func (*PurgeUsers) rejections() []rejection { return nil }

var issuerHistories = table[record.IssuerHistory]{
	key: func(scope record.Scope, h *record.IssuerHistory) []byte { return tableIssuer.textKey(scope, h.Name) },
}

// IssuerIDs returns the IDs that were recorded for an issuer name, oldest first.
func (v *View) IssuerIDs(scope record.Scope, name string) ([]string, error) {
	var h record.IssuerHistory
	_, err := v.read(tableIssuer.textKey(scope, name), &h)
	return h.IDs, err
}

// FormerIssuerIDs returns the other IDs that an issuer has had, sorted. It follows shared IDs from one
// name to the next, so that the result survives any sequence of new URLs and new names.
func (v *View) FormerIssuerIDs(scope record.Scope, name, id string) ([]string, error) {
	var histories []record.IssuerHistory
	for h, err := range v.IssuerHistories(scope) {
		if err != nil {
			return nil, err
		}
		histories = append(histories, h)
	}
	ids := []string{id}
	for before := 0; before < len(ids); {
		before = len(ids)
		for _, h := range histories {
			if h.Name == name || slices.ContainsFunc(h.IDs, func(other string) bool { return slices.Contains(ids, other) }) {
				ids = append(ids, h.IDs...)
			}
		}
		slices.Sort(ids)
		ids = slices.Compact(ids)
	}
	return slices.DeleteFunc(ids, func(other string) bool { return other == id }), nil
}

// SubjectClaimsSince is the cluster version from which the history of an issuer has its subject claims.
const SubjectClaimsSince = 6

// IssuerHistories lists the histories of all issuer names.
func (v *View) IssuerHistories(scope record.Scope) iter.Seq2[record.IssuerHistory, error] {
	return viewRecords[record.IssuerHistory](v, tableIssuer.key(scope), prefixEnd(tableIssuer.key(scope)))
}

// RecordIssuer adds an ID and a subject claim to the history of an issuer name.
type RecordIssuer struct {
	Name  string `cbor:"1,keyasint"`
	ID    string `cbor:"2,keyasint"`
	Claim string `cbor:"3,keyasint,omitempty"`
}

func (*RecordIssuer) kind() kind { return kindRecordIssuer }

func (c *RecordIssuer) validate() error {
	if c.Claim != "" {
		if err := record.ValidText("claim", c.Claim, record.MaxPrincipal); err != nil {
			return err
		}
	}
	return cmp.Or(record.ValidText("name", c.Name, record.MaxPrincipal), record.ValidText("id", c.ID, record.MaxPrincipal))
}

func (c *RecordIssuer) apply(t *tx) Outcome {
	h := cmp.Or(issuerHistories.get(t, tableIssuer.textKey(t.scope, c.Name)), &record.IssuerHistory{Name: c.Name})
	if !slices.Contains(h.IDs, c.ID) {
		h.IDs = append(h.IDs[max(0, len(h.IDs)+1-record.MaxIssuerIDs):], c.ID)
		issuerHistories.put(t, nil, h)
	}
	if c.Claim != "" && !slices.Contains(h.Claims, c.Claim) {
		if len(h.Claims) > 0 {
			h.ClaimChanged = t.now
		}
		h.Claims = append(h.Claims[max(0, len(h.Claims)+1-record.MaxIssuerIDs):], c.Claim)
		issuerHistories.put(t, nil, h)
	}
	return accept()
}

func (*RecordIssuer) rejections() []rejection { return nil }
