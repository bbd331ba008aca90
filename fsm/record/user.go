package record

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
)

// Limits on users.
const (
	MaxUserName       = 128     // bytes
	MaxEmail          = 254     // bytes
	MaxUserAddresses  = 32      // that one user owns; further addresses match no grant
	MaxUserClients    = 16      // whose names are stored; the oldest is dropped
	MaxUserAccounts   = 32      // clients whose sub is compared; further clients are not compared
	MaxAddressHolders = 32      // stored besides the owner of an address; the oldest is dropped
	MaxOtherSubjects  = 16      // of one user; further subjects are ignored
	MaxLeftBytes      = 8 << 10 // of the groups that a user has left; the earliest are dropped
	MaxIssuerIDs      = 16      // stored for one issuer name; the oldest is dropped
)

// An EmailStatus is what an issuer reports about an email address.
type EmailStatus uint8

const (
	EmailUnknown    EmailStatus = 0 // the token has no claim about the verification
	EmailVerified   EmailStatus = 1
	EmailUnverified EmailStatus = 2
)

// An Identity holds the claims that describe a user to people. Any of them can be absent.
type Identity struct {
	Name     string      `cbor:"1,keyasint,omitempty" merge:"merged"`
	Username string      `cbor:"2,keyasint,omitempty" merge:"merged"`
	Email    string      `cbor:"3,keyasint,omitempty" merge:"merged"` // see FoldASCII
	Status   EmailStatus `cbor:"4,keyasint,omitempty" merge:"merged"`
	Issued   LogTime     `cbor:"5,keyasint,omitempty" merge:"merged"` // of the token that last changed a claim
	Account  Account     `cbor:"6,keyasint,omitzero" merge:"merged"`  // of a token whose subject is an address; see User.Accounts
}

// An Account identifies the provider's account behind a subject that can be reassigned. A provider
// can give each client another sub.
type Account struct {
	Client Hash `cbor:"1,keyasint" merge:"merged"`
	Sub    Hash `cbor:"2,keyasint" merge:"merged"`
}

// Undated is the Identity.Issued of a token without an iat claim. Such a token can have any age, so it
// counts as older than every other token and every cutoff.
const Undated LogTime = 1

// VerifiedEmail returns the address if it is verified, or "".
func (i *Identity) VerifiedEmail() string {
	if i.Status != EmailVerified {
		return ""
	}
	return i.Email
}

// Validate reports every error in i.
func (i *Identity) Validate() error {
	p := problems{noun: "identity"}
	p.text("name", i.Name, MaxUserName, false)
	p.text("username", i.Username, MaxUserName, false)
	if i.Email != "" && (!IsEmail(i.Email) || i.Email != FoldASCII(i.Email)) {
		p.add("email", "must be an address in lowercase")
	}
	if i.Status > EmailUnverified {
		p.add("status", "unknown value %d", i.Status)
	}
	return p.err()
}

// IsEmail reports whether text can be an email address.
func IsEmail(text string) bool {
	local, domain, _ := strings.Cut(text, "@")
	return local != "" && domain != "" && !strings.ContainsAny(text, " <>") && ValidText("email", text, MaxEmail) == nil
}

// FoldASCII converts ASCII letters to lowercase. Unicode folding would let a look-alike, such as the
// Kelvin sign, match another person's address.
func FoldASCII(text string) string {
	folded := []byte(text)
	for i, c := range folded {
		if 'A' <= c && c <= 'Z' {
			folded[i] += 'a' - 'A'
		}
	}
	return string(folded)
}

// AddressOf returns the hash that identifies a folded email address at an issuer.
func AddressOf(issuer, email string) Hash { return sha256.Sum256([]byte(issuer + "\x00" + email)) }

// A User holds everything that authentication needs to know about a user, so nodes watch only this
// record. Below cluster version 4, it exists only as long as the user's connection to the identity
// provider, and has only its first three fields.
type User struct {
	Principal Principal `cbor:"1,keyasint" merge:"rewound"`
	Profile   Profile   `cbor:"2,keyasint,omitzero" merge:"rewound"`  // only its groups, which authorize sign-ins
	SignIns   []ID      `cbor:"3,keyasint,omitempty" merge:"rewound"` // that have not been ended, oldest first

	Identity  Identity `cbor:"4,keyasint,omitzero" merge:"merged"`
	Addresses []Hash   `cbor:"5,keyasint,omitempty" merge:"rewound"` // that the user owns; see AddressOf
	FirstSeen LogTime  `cbor:"6,keyasint,omitempty" merge:"rewound"` // 0 if only a cutoff created the record

	// Each of these times affects the credentials that were issued at or before it.
	SignedOut LogTime `cbor:"7,keyasint,omitempty" merge:"rewound"` // ends sign-ins and browser sessions
	Revoked   LogTime `cbor:"8,keyasint,omitempty" merge:"merged"`  // also ends the provider's JWTs, and API tokens
	Rejected  LogTime `cbor:"9,keyasint,omitempty" merge:"merged"`  // by the provider; stops API tokens, and withholds personal accounts
	Erased    LogTime `cbor:"10,keyasint,omitempty" merge:"merged"` // their claims are ignored

	Accounts []Account `cbor:"11,keyasint,omitempty" merge:"merged"` // the first account that each client presented
	Released bool      `cbor:"12,keyasint,omitempty" merge:"merged"` // an address was taken from the user, so undated tokens claim no address

	ErasedAddress Hash `cbor:"13,keyasint,omitzero" merge:"merged"` // the verified address at the erasure, to detect the next rename

	// OtherSubjects identify the same person under earlier or later values of claims.subject. Only the SCIM
	// directory follows them.
	OtherSubjects []string `cbor:"14,keyasint,omitempty" merge:"merged"`

	// BrowserSignedOut ends the sessions of the console and the portal that began at or before it.
	BrowserSignedOut LogTime `cbor:"15,keyasint,omitempty" merge:"rewound"`

	// Term is the Holder.Term of a user of an identity provider. The release of the ID sets it.
	Term LogTime `cbor:"20,keyasint,omitempty" merge:"merged"`
}

// HeldSince returns the time up to which the ID of u may have belonged to another person, or 0. The
// release of an ID both erases the user and revokes the user's tokens.
func (u *User) HeldSince() LogTime { return min(u.Erased, u.Revoked) }

// IsOtherAccount reports whether the client of a has presented another account as this user.
func (u *User) IsOtherAccount(a Account) bool {
	return slices.ContainsFunc(u.Accounts, func(own Account) bool { return own.Client == a.Client && own.Sub != a.Sub })
}

// LacksAccount reports whether a must be added to u.Accounts.
func (u *User) LacksAccount(a Account) bool {
	return a != Account{} && len(u.Accounts) < MaxUserAccounts && !slices.ContainsFunc(u.Accounts, func(own Account) bool { return own.Client == a.Client })
}

// LacksSubject reports whether subject can be added to u.OtherSubjects.
func (u *User) LacksSubject(subject string) bool {
	return len(u.OtherSubjects) < MaxOtherSubjects && !slices.Contains(u.OtherSubjects, subject)
}

// Known reports whether the user has ever authenticated.
func (u *User) Known() bool { return u.FirstSeen != 0 || len(u.SignIns) > 0 }

// OwnsEmail reports whether the user's current address is verified and belongs to the user.
func (u *User) OwnsEmail() bool {
	return u.Identity.Status == EmailVerified && slices.Contains(u.Addresses, AddressOf(u.Principal.Issuer, u.Identity.Email))
}

// IdentityWith returns the user's identity after a token with the given claims. An older token only
// adds claims, and an absent claim erases nothing.
func (u *User) IdentityWith(claimed Identity) Identity {
	if claimed.Issued <= u.Erased {
		return u.Identity
	}
	newer, older := claimed, u.Identity
	if claimed.Issued < older.Issued {
		newer, older = older, newer
	}
	merged := newer
	merged.Name, merged.Username = cmp.Or(newer.Name, older.Name), cmp.Or(newer.Username, older.Username)
	if newer.Email == "" || newer.Email == older.Email {
		merged.Email, merged.Status = older.Email, cmp.Or(newer.Status, older.Status)
	}
	merged.Account = u.Identity.Account
	if merged.Issued = u.Identity.Issued; merged != u.Identity {
		merged.Issued = newer.Issued
	}
	return merged
}

// UndatedEmail returns the verified address of an undated token if it differs from the user's address,
// or "". Such a token cannot rename the user, but a block of its address must stop the user.
func (u *User) UndatedEmail(claimed Identity) string {
	if claimed.Issued != Undated || u.Erased != 0 || claimed.Email == u.Identity.Email {
		return ""
	}
	return claimed.VerifiedEmail()
}

// Validate reports every error in u.
func (u *User) Validate() error {
	p := problems{noun: "user"}
	p.principal("principal", u.Principal)
	p.atMost("sign_ins", len(u.SignIns), MaxUserSignIns)
	p.atMost("addresses", len(u.Addresses), MaxUserAddresses)
	p.atMost("accounts", len(u.Accounts), MaxUserAccounts)
	p.atMost("other_subjects", len(u.OtherSubjects), MaxOtherSubjects)
	return errors.Join(p.err(), u.Profile.Validate(), u.Identity.Validate())
}

// A Presence holds the facts about a user that change often. Nodes do not watch it, so they read it again
// every few seconds for the user's API tokens.
type Presence struct {
	LastSeen LogTime      `cbor:"1,keyasint,omitempty"` // up to an hour behind
	Groups   []string     `cbor:"2,keyasint,omitempty"` // of the newest token, sorted
	Issued   LogTime      `cbor:"3,keyasint,omitempty"` // of the token that Groups came from
	Clients  []ClientName `cbor:"4,keyasint,omitempty"` // that the user has signed in, oldest first
	Left     []string     `cbor:"5,keyasint,omitempty"` // former Groups, latest first, up to MaxLeftBytes

	// Confirmed is when the identity provider, or a valid token from it, last reported Groups. It is up to an
	// hour behind. Until the first confirmation, Awaited is when the cluster began to wait for it.
	Confirmed LogTime `cbor:"6,keyasint,omitempty"`
	Awaited   LogTime `cbor:"7,keyasint,omitempty"`
}

// SetLeft updates p.Left for a token with the given groups, before they replace p.Groups.
func (p *Presence) SetLeft(groups []string) {
	size := 0
	p.Left = slices.DeleteFunc(slices.Concat(p.Groups, p.Left), func(group string) bool {
		if slices.Contains(groups, group) {
			return true
		}
		size += len(group) + 1
		return size > MaxLeftBytes
	})
}

// A ClientName is the name that a client has chosen for itself.
type ClientName struct {
	ID   string `cbor:"1,keyasint"`
	Name string `cbor:"2,keyasint"`
}

// An Address records the owner of a verified email address.
type Address struct {
	Hash  Hash      `cbor:"1,keyasint" merge:"merged"` // see AddressOf
	Owner Principal `cbor:"2,keyasint" merge:"merged"`

	Others  []Principal `cbor:"3,keyasint,omitempty" merge:"merged"` // who have presented the address, oldest first
	Renamed []Principal `cbor:"4,keyasint,omitempty" merge:"merged"` // the Others who now have another address; the next new block removes them
}

// An IssuerHistory lists the IDs that nodes have configured under one issuer name, oldest first.
type IssuerHistory struct {
	Name string   `cbor:"1,keyasint" merge:"merged"`
	IDs  []string `cbor:"2,keyasint" merge:"merged"`

	Claims       []string `cbor:"3,keyasint,omitempty" merge:"merged"` // that have identified its users, oldest first
	ClaimChanged LogTime  `cbor:"4,keyasint,omitempty" merge:"merged"` // when the last of several Claims was recorded
}

// UnknownGroups is the entry with which a stored, sealed or forwarded list of groups states that it is
// incomplete. It is an entry instead of a field, so that every cluster version and release retains it.
const UnknownGroups = "mcpraft:unknown-groups"

// SplitGroups returns a list of groups without UnknownGroups, and reports whether it had that entry.
func SplitGroups(list []string) (known []string, unknown bool) {
	if !slices.Contains(list, UnknownGroups) {
		return list, false
	}
	return slices.DeleteFunc(slices.Clone(list), func(group string) bool { return group == UnknownGroups }), true
}

// JoinGroups is the inverse of SplitGroups. A sorted list remains sorted.
func JoinGroups(known []string, unknown bool) []string {
	if !unknown {
		return known
	}
	return slices.Compact(slices.Sorted(slices.Values(append(slices.Clip(known), UnknownGroups))))
}
