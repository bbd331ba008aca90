package fsm

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// UsersSince is the cluster version from which users have names and cutoffs, and rules can name
// email addresses.
const UsersSince = 4

// LeftGroupsSince is the cluster version from which record.Presence.Left is stored.
const LeftGroupsSince = 8

// Limits on users.
const (
	MaxUsers     = 200_000 // observed in a scope; see Observation.Exempt
	MaxUserBatch = 256     // in one command

	// PresenceInterval is how often a user's Presence.LastSeen is updated.
	PresenceInterval = time.Hour
)

var (
	users = table[record.User]{
		key: func(scope record.Scope, u *record.User) []byte { return tableUser.textKey(scope, UserKey(u.Principal)) },
	}
	addresses = table[record.Address]{
		key: func(scope record.Scope, a *record.Address) []byte { return addressKey(scope, a.Hash) },
	}
)

// onUser returns the resource under which the audit log lists the changes to a user.
func onUser(p record.Principal) string { return "subject/user:" + p.Issuer + "#" + p.Subject }

// UserKey returns the Change.Key of a user's record.
func UserKey(p record.Principal) string { return p.Issuer + "\x00" + p.Subject }

// FoldedID returns p, in lowercase if its subject is an email address. The record of that ID holds the
// User.Revoked of all spellings, including those that were never seen.
func FoldedID(p record.Principal) record.Principal {
	if record.IsEmail(p.Subject) {
		p.Subject = record.FoldASCII(p.Subject)
	}
	return p
}

// ClientCutoffID returns the ID of the record whose User.SignedOut holds the latest block of a client.
func ClientCutoffID(issuer, client string) record.Principal {
	return record.Principal{Issuer: string(record.SubjectClient), Subject: record.AddressOf(issuer, client).String()}
}

func addressKey(scope record.Scope, h record.Hash) []byte {
	return append(tableAddress.key(scope), h[:]...)
}

func presenceKey(scope record.Scope, p record.Principal) []byte {
	return tablePresence.textKey(scope, UserKey(p))
}

// userNameKey returns the index key that sorts a user by name. It holds all that a search reads.
func userNameKey(scope record.Scope, u *record.User) []byte {
	i := &u.Identity
	name := cmp.Or(i.Name, i.Username, i.Email, u.Principal.Subject)
	return textIndex(tableUserByName, scope, UserKey(u.Principal), record.FoldASCII(name), record.FoldASCII(i.Username), i.Email)
}

func (t *tx) hasUsers() bool { return t.meta.ClusterVersion >= UsersSince }

func (t *tx) user(p record.Principal) *record.User {
	return users.get(t, tableUser.textKey(t.scope, UserKey(p)))
}

func (t *tx) userOrNew(p record.Principal) *record.User {
	return cmp.Or(t.user(p), &record.User{Principal: p})
}

func (t *tx) address(h record.Hash) *record.Address { return addresses.get(t, addressKey(t.scope, h)) }

func (t *tx) presence(p record.Principal) *record.Presence {
	key := presenceKey(t.scope, p)
	return cmp.Or(decodeRecord[record.Presence](t, key, t.get(key)), new(record.Presence))
}

// saveUser stores u, and maintains the index and the count of the users who were seen.
func (t *tx) saveUser(u *record.User) {
	old := t.userOrNew(u.Principal)
	switch was, is := userNameKey(t.scope, old), userNameKey(t.scope, u); {
	case u.FirstSeen == 0:
	case old.FirstSeen == 0:
		t.putIndex(is)
		t.addCount(tableUserCount.key(t.scope), 1)
	case !bytes.Equal(was, is):
		t.removeIndex(was)
		t.putIndex(is)
	}
	users.put(t, nil, u)
}

// observe records a token of a user. It changes the watched record only if the token has news.
func (t *tx) observe(o *Observation) {
	u := t.userOrNew(o.User)
	if u.IsOtherAccount(o.Identity.Account) {
		return
	}
	if u.FirstSeen == 0 { // the erasure can precede the record
		if e := erasures.get(t, erasureKey(t.scope, record.ErasureOf(record.UserOf(o.User).String()))); e != nil {
			u.Erased = max(u.Erased, e.At)
		}
	}
	if u.LacksAccount(o.Identity.Account) && o.Identity.Issued > u.Revoked {
		u.Accounts = append(u.Accounts, o.Identity.Account)
	}
	former := u.Identity.VerifiedEmail()
	u.Identity, u.FirstSeen = u.IdentityWith(o.Identity), cmp.Or(u.FirstSeen, t.now)
	email := u.Identity.VerifiedEmail()
	if former != email && former != "" {
		t.markRenamed(o.User, record.AddressOf(o.User.Issuer, former))
	}
	if email != "" {
		if u.ErasedAddress != (record.Hash{}) { // addHolder reverses this if the address is the same
			t.markRenamed(o.User, u.ErasedAddress)
			u.ErasedAddress = record.Hash{}
		}
		h := record.AddressOf(o.User.Issuer, email)
		t.claimAddress(u, h)
		t.addHolder(o.User, h)
	}
	if email := u.UndatedEmail(o.Identity); email != "" {
		h := record.AddressOf(o.User.Issuer, email)
		if !u.Released {
			t.claimAddress(u, h)
		}
		t.addHolder(o.User, h)
	}
	if o.Identity.Issued > u.Rejected {
		u.Rejected = 0
	}
	t.saveUser(u)

	seen := t.presence(o.User)
	if o.Identity.Issued >= seen.Issued && o.Identity.Issued > u.Erased && !slices.Equal(seen.Groups, o.Groups) {
		if t.meta.ClusterVersion >= LeftGroupsSince {
			seen.SetLeft(o.Groups)
		}
		seen.Groups, seen.Issued = o.Groups, o.Identity.Issued
	}
	if t.meta.ClusterVersion >= ConfirmationsSince && slices.Equal(seen.Groups, o.Groups) {
		seen.Confirmed = t.now
		seen.Awaited = 0
	}
	if t.now.Sub(seen.LastSeen) >= PresenceInterval/2 { // tolerates the clock of the node that observed it
		seen.LastSeen = t.now
	}
	t.put(presenceKey(t.scope, o.User), t.encode(seen))
}

func (t *tx) addOtherSubjects(p record.Principal, subjects ...string) {
	u := t.userOrNew(p)
	for _, subject := range subjects {
		if u.LacksSubject(subject) {
			u.OtherSubjects = append(u.OtherSubjects, subject)
			t.saveUser(u)
		}
	}
}

// recordClientName stores the name of a client that a user has signed in.
func (t *tx) recordClientName(s *record.SignIn) {
	if !t.hasUsers() || s.ClientName == "" {
		return
	}
	seen := t.presence(s.User)
	others := slices.DeleteFunc(seen.Clients, func(c record.ClientName) bool { return c.ID == s.Client })
	seen.Clients = append(others[max(0, len(others)+1-record.MaxUserClients):], record.ClientName{ID: s.Client, Name: s.ClientName})
	t.put(presenceKey(t.scope, s.User), t.encode(seen))
}

// A cutoff selects the credentials that signOut ends.
type cutoff uint8

const (
	cutoffSignedOut cutoff = iota
	cutoffRejected
	cutoffRevoked
)

// signOut ends a user's sign-ins, and sets the cutoffs that end other credentials.
func (t *tx) signOut(p record.Principal, how cutoff) {
	if t.endUserSignIns(p); !t.hasUsers() {
		return
	}
	u := t.userOrNew(p)
	switch u.SignedOut = t.now; how {
	case cutoffRejected:
		u.Rejected = t.now
	case cutoffRevoked:
		u.Revoked = t.now
	}
	t.saveUser(u)
	if id := FoldedID(p); how == cutoffRevoked && id != p {
		u = t.userOrNew(id)
		u.Revoked = t.now
		t.saveUser(u)
	}
}

// signOutBlocked signs out the user of a block, so that no session survives until the block is lifted.
func (t *tx) signOutBlocked(subject string) {
	switch s, _ := record.ParseSubject(subject); {
	case !t.hasUsers(), t.meta.ClusterVersion < OffboardingSince && (s.Issuer == record.TokenIssuer || s.Kind == record.SubjectClient):
	case s.Kind == record.SubjectClient:
		t.signOut(ClientCutoffID(s.Issuer, s.Name), cutoffSignedOut)
	case s.Kind == record.SubjectUser:
		t.signOut(s.Principal(), cutoffSignedOut)
	case s.Kind == record.SubjectEmail:
		if a := t.address(s.Address()); a != nil {
			for _, p := range append(a.Others, a.Owner) {
				t.signOut(p, cutoffSignedOut)
			}
		}
	}
}

// eraseUser removes what describes a person, and retains what restricts access.
func (t *tx) eraseUser(p record.Principal, at record.LogTime) {
	t.eraseUsage(erasureOf(p))
	if u := t.user(p); u != nil {
		if email := u.Identity.VerifiedEmail(); email != "" && !u.OwnsEmail() {
			u.ErasedAddress = record.AddressOf(p.Issuer, email)
		}
		u.Identity, u.Erased = record.Identity{}, at
		t.saveUser(u)
		seen := t.presence(p)
		times := record.Presence{LastSeen: seen.LastSeen, Confirmed: seen.Confirmed, Awaited: seen.Awaited}
		t.put(presenceKey(t.scope, p), t.encode(&times))
	}
}

// User returns the record of a user.
func (v *View) User(scope record.Scope, p record.Principal) (record.User, error) {
	return viewRecord[record.User](v, "user "+quote(p.String()), tableUser.textKey(scope, UserKey(p)))
}

// UserOrNew is like User, but returns an empty record for a user who has none.
func (v *View) UserOrNew(scope record.Scope, p record.Principal) (u record.User, err error) {
	u.Principal = p
	_, err = v.read(tableUser.textKey(scope, UserKey(p)), &u)
	return u, err
}

// maxSpellings limits the result of UserSpellings.
const maxSpellings = 32

// UserSpellings returns the stored users whose ID is the same email address as the ID of p, in any case.
// Its cost depends on the length of the address, and not on the number of users.
func (v *View) UserSpellings(scope record.Scope, p record.Principal) (found []record.Principal, err error) {
	if !record.IsEmail(p.Subject) {
		return nil, nil
	}
	found = []record.Principal{{Issuer: p.Issuer}} // the prefixes that some user has
	for _, c := range []byte(record.FoldASCII(p.Subject)) {
		cases := []byte{c}
		if 'a' <= c && c <= 'z' {
			cases = append(cases, c-'a'+'A')
		}
		var longer []record.Principal
		for _, prefix := range found {
			for i := range cases {
				next := record.Principal{Issuer: p.Issuer, Subject: prefix.Subject + string(cases[i:i+1])}
				key := tableUser.textKey(scope, UserKey(next))
				for kv, err := range v.scan(key, prefixEnd(key)) {
					if err != nil {
						return nil, err
					}
					if len(next.Subject) < len(p.Subject) || bytes.Equal(kv.key, key) {
						longer = append(longer, next)
					}
					break
				}
			}
		}
		found = longer[:min(len(longer), maxSpellings)]
	}
	return found, nil
}

// Users lists the records of all users, including users who were never seen.
func (v *View) Users(scope record.Scope) iter.Seq2[record.User, error] {
	return viewRecords[record.User](v, tableUser.key(scope), prefixEnd(tableUser.key(scope)))
}

// UserCount returns the number of users who were seen.
func (v *View) UserCount(scope record.Scope) (uint64, error) {
	return v.count(tableUserCount.key(scope))
}

// Presence returns when a user was last seen, or the zero value.
func (v *View) Presence(scope record.Scope, p record.Principal) (seen record.Presence, err error) {
	_, err = v.read(presenceKey(scope, p), &seen)
	return seen, err
}

// AddressOwner returns the owner of an address, or the zero Principal.
func (v *View) AddressOwner(scope record.Scope, h record.Hash) (record.Principal, error) {
	var a record.Address
	_, err := v.read(addressKey(scope, h), &a)
	return a.Owner, err
}

// AddressHolders returns the owner of an address, followed by the other users who present it.
func (v *View) AddressHolders(scope record.Scope, h record.Hash) ([]record.Principal, error) {
	var a record.Address
	if _, err := v.read(addressKey(scope, h), &a); err != nil || a.Owner.Subject == "" {
		return nil, err
	}
	return append([]record.Principal{a.Owner}, a.Others...), nil
}

// A UserMatch is a result of SearchUsers. The case of its names is folded as by record.FoldASCII.
type UserMatch struct {
	User                  record.Principal
	Name, Username, Email string // Name falls back to the other fields, and then to the subject
	Cursor                string
}

// SearchUsers lists the users who were seen and whose name, username, address or subject contains
// each word of query, in any case. The list is sorted by name, and starts after the cursor behind.
func (v *View) SearchUsers(scope record.Scope, query, behind string) iter.Seq2[UserMatch, error] {
	words := bytes.Fields(bytes.ToLower([]byte(query)))
	prefix := tableUserByName.key(scope)
	lower, upper := page(prefix, behind)
	return func(yield func(UserMatch, error) bool) {
		var text []byte
		for kv, err := range v.scan(lower, upper) {
			if err != nil {
				yield(UserMatch{}, err)
				return
			}
			key := kv.key[len(prefix):]
			subject := bytes.LastIndexByte(key, 0)
			issuer := bytes.LastIndexByte(key[:max(subject, 0)], 0)
			if bytes.Count(key, []byte{0}) != 4 {
				yield(UserMatch{}, decodeFault(kv.key, fault.New(fault.Integrity, "invalid index key")))
				return
			}
			text = append(append(text[:0], key[:issuer]...), key[subject:]...)
			if !containsWords(text, words) {
				continue
			}
			cursor := string(key)
			part := strings.Split(cursor, "\x00")
			if !yield(UserMatch{record.Principal{Issuer: part[3], Subject: part[4]}, part[0], part[1], part[2], cursor}, nil) {
				return
			}
		}
	}
}

// containsWords reports whether text contains each lowercase word. It modifies text.
func containsWords(text []byte, words [][]byte) bool {
	var bits byte
	for i, c := range text {
		if bits |= c; 'A' <= c && c <= 'Z' {
			text[i] += 'a' - 'A'
		}
	}
	if bits >= 0x80 {
		text = bytes.ToLower(text)
	}
	return !slices.ContainsFunc(words, func(word []byte) bool { return !bytes.Contains(text, word) })
}
