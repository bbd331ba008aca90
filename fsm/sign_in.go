package fsm

import (
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on sign-ins.
const (
	MaxSignIns     = 200_000 // in a scope, including those that were ended recently
	MaxSignInBatch = 256     // in one command
)

var signIns = table[record.SignIn]{
	key: func(scope record.Scope, s *record.SignIn) []byte { return signInKey(scope, s.ID) },
	redact: func(s *record.SignIn) string {
		s.Current, s.Previous, s.Salt = record.Hash{}, record.Hash{}, record.ID{}
		return onUser(s.User)
	},
}

func signInKey(scope record.Scope, id record.ID) []byte {
	return append(tableSignIn.key(scope), id[:]...)
}

func (t *tx) signIn(id record.ID) *record.SignIn { return signIns.get(t, signInKey(t.scope, id)) }

// SignIn returns the sign-in with the given ID. The caller must check SignIn.Live.
func (v *View) SignIn(scope record.Scope, id record.ID) (record.SignIn, error) {
	return viewRecord[record.SignIn](v, "sign-in "+id.String(), signInKey(scope, id))
}

// SignIns lists the sign-ins whose IDs are greater than behind, in the order of their IDs.
func (v *View) SignIns(scope record.Scope, behind record.ID) iter.Seq2[record.SignIn, error] {
	return viewRecords[record.SignIn](v, after(signInKey(scope, behind)), prefixEnd(tableSignIn.key(scope)))
}

// applyProfile records that the identity provider has confirmed the user of c. It writes the user's
// record only if the profile has changed, because nodes then authenticate the user's requests again.
func (t *tx) applyProfile(c *record.Connection, profile *record.Profile) {
	if profile == nil || c.Key.Credential != record.IssuerCredential {
		return
	}
	c.Checked = t.now
	switch u := t.user(c.Key.User); {
	case u == nil:
		users.put(t, nil, &record.User{Principal: c.Key.User, Profile: record.Profile{Groups: profile.Groups}})
	case !slices.Equal(u.Profile.Groups, profile.Groups):
		u.Profile.Groups = profile.Groups
		users.put(t, nil, u)
	}
	if t.hasUsers() {
		confirmed := Observation{User: c.Key.User, Identity: profile.Identity, Groups: profile.Groups}
		confirmed.Identity.Issued = t.now
		t.observe(&confirmed)
		t.endDormancy(c.Key.User, c.Created) // a refresh in the background is not an authentication
	}
}

func (t *tx) endUserSignIns(p record.Principal) {
	if u := t.user(p); u != nil && len(u.SignIns) > 0 {
		for _, id := range u.SignIns {
			t.endSignIn(id)
		}
		u.SignIns = nil
		users.put(t, nil, u)
	}
}

// removeUser ends all sign-ins of a user, and deletes the groups that authorized them.
func (t *tx) removeUser(p record.Principal) {
	t.endUserSignIns(p)
	switch u := t.user(p); {
	case u == nil:
	case t.hasUsers():
		u.Profile = record.Profile{}
		users.put(t, nil, u)
	default:
		users.remove(t, u)
	}
}

// endSignIn marks a sign-in as ended and returns it, or nil if nothing changed. The caller must
// update the user's record.
func (t *tx) endSignIn(id record.ID) *record.SignIn {
	s := t.signIn(id)
	if s == nil || s.Ended != 0 {
		return nil
	}
	s.Ended = t.now
	signIns.put(t, nil, s)
	return s
}

// unlistSignIn removes s from its user's record.
func (t *tx) unlistSignIn(s *record.SignIn) {
	if u := t.user(s.User); u != nil && slices.Contains(u.SignIns, s.ID) {
		u.SignIns = slices.DeleteFunc(u.SignIns, func(id record.ID) bool { return id == s.ID })
		users.put(t, nil, u)
	}
}

// PutSignIn creates a sign-in. Its ID comes from the authorization code, so each code works once.
type PutSignIn struct {
	SignIn record.SignIn `cbor:"1,keyasint"`
}

func (*PutSignIn) kind() kind { return kindPutSignIn }

func (c *PutSignIn) validate() error { return c.SignIn.Validate() }

func (c *PutSignIn) apply(t *tx) Outcome {
	s := c.SignIn
	u := t.user(s.User)
	switch {
	case t.signIn(s.ID) != nil:
		return reject(fault.Conflict, "sign-in %v already exists", s.ID)
	case u == nil || !t.isSignedIn(u) || s.Timeline != t.meta.Timeline:
		return reject(fault.Precondition, "the user was signed out, or the cluster was restored")
	case t.count(tableSignInCount.key(t.scope)) >= MaxSignIns:
		return reject(fault.Quota, "the limit of %d sign-ins is reached; an administrator can end some with mcpraft auth sign-out", MaxSignIns)
	}
	if len(u.SignIns) >= record.MaxUserSignIns {
		t.endSignIn(u.SignIns[0])
		u.SignIns = u.SignIns[1:]
	}
	u.SignIns = append(u.SignIns, s.ID)
	users.put(t, nil, u)
	s.Previous, s.Salt, s.Created, s.Refreshed, s.Ended = record.Hash{}, record.ID{}, t.now, t.now, 0
	signIns.put(t, nil, &s)
	t.addCount(tableSignInCount.key(t.scope), 1)
	t.recordClientName(&s)
	return accept()
}

// isSignedIn reports whether u has authenticated at the identity provider since the last sign-out.
func (t *tx) isSignedIn(u *record.User) bool {
	if !t.hasUsers() {
		return true // a sign-out deletes the record
	}
	c := t.connection(record.IssuerKey(u.Principal))
	return c != nil && c.Created >= u.SignedOut
}

func (*PutSignIn) rejections() []rejection {
	return []rejection{
		{fault.Conflict, "it exists"},
		{fault.Precondition, "the user has no connection to the identity provider, or the timeline has changed"},
		{fault.Quota, "the limit is reached"},
	}
}

// AdvanceSignIn replaces the refresh token of a sign-in, if From is the hash of the current token.
type AdvanceSignIn struct {
	ID   record.ID   `cbor:"1,keyasint"`
	From record.Hash `cbor:"2,keyasint"`
	To   record.Hash `cbor:"3,keyasint"`
	Salt record.ID   `cbor:"4,keyasint"`
}

func (*AdvanceSignIn) kind() kind { return kindAdvanceSignIn }

func (c *AdvanceSignIn) validate() error {
	if c.To.IsZero() || c.To == c.From {
		return fault.New(fault.Invalid, "invalid refresh: must have the hash of a new token")
	}
	return nil
}

func (c *AdvanceSignIn) apply(t *tx) Outcome {
	s := t.signIn(c.ID)
	if s == nil || !s.Live(t.meta.Timeline, t.now) || s.Current != c.From {
		return reject(fault.Precondition, "sign-in %v has ended, or has another refresh token", c.ID)
	}
	s.Previous, s.Current, s.Salt, s.Refreshed = c.From, c.To, c.Salt, t.now
	signIns.put(t, nil, s)
	return accept()
}

func (*AdvanceSignIn) rejections() []rejection {
	return []rejection{{fault.Precondition, "it has ended, or has another refresh token"}}
}

// EndSignIns ends sign-ins. It skips those that are gone or have been ended.
type EndSignIns struct {
	IDs []record.ID `cbor:"1,keyasint"`
}

func (*EndSignIns) kind() kind { return kindEndSignIns }

func (c *EndSignIns) validate() error { return checkSignInBatch(len(c.IDs)) }

func checkSignInBatch(n int) error {
	if n == 0 || n > MaxSignInBatch {
		return fault.New(fault.Invalid, "invalid batch of %d sign-ins: must have 1 to %d", n, MaxSignInBatch)
	}
	return nil
}

func (c *EndSignIns) apply(t *tx) Outcome {
	for _, id := range c.IDs {
		if s := t.endSignIn(id); s != nil {
			t.unlistSignIn(s)
		}
	}
	return accept()
}

func (*EndSignIns) rejections() []rejection { return nil }

// PurgeSignIns deletes sign-ins. It skips those that are not obsolete.
type PurgeSignIns struct {
	IDs []record.ID `cbor:"1,keyasint"`
}

func (*PurgeSignIns) kind() kind { return kindPurgeSignIns }

func (c *PurgeSignIns) validate() error { return checkSignInBatch(len(c.IDs)) }

func (c *PurgeSignIns) apply(t *tx) Outcome {
	for _, id := range c.IDs {
		if s := t.signIn(id); s != nil && s.Obsolete(t.meta.Timeline, t.now) {
			t.unlistSignIn(s)
			signIns.remove(t, s)
			t.addCount(tableSignInCount.key(t.scope), -1)
		}
	}
	return accept()
}

func (*PurgeSignIns) rejections() []rejection { return nil }
