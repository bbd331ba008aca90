package record

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// A Holder distinguishes the people who act under one user ID. Together with the ID, it is the key of
// everything that is stored for one user. The zero value is the ID's own user, unless the ID has passed to
// somebody else since cluster version 9.
type Holder struct {
	Term     LogTime `cbor:"1,keyasint,omitempty" json:"term,omitempty" merge:"rewound"`     // when the ID passed to its user
	Delegate uint64  `cbor:"2,keyasint,omitempty" json:"delegate,omitempty" merge:"rewound"` // identifies a token that somebody else created for that user
}

// IsZero reports whether h is the zero value.
func (h Holder) IsZero() bool { return h == Holder{} }

// OfUser returns the holder who is the user of h, and not a delegate.
func (h Holder) OfUser() Holder { return Holder{Term: h.Term} }

// Suffix returns the text that h adds to a hashed key. It is empty for the zero value.
func (h Holder) Suffix() string {
	if h.IsZero() {
		return ""
	}
	return fmt.Sprintf("\x00holder %d %d", h.Term, h.Delegate)
}

// NewDelegate returns a delegate of the user of h, for the token that gets its secret at the given time.
func (h Holder) NewDelegate(token string, at LogTime) Holder {
	h.Delegate = hashOfDelegate("token", token, strconv.FormatUint(uint64(at), 10))
	return h
}

// ImpliedDelegate returns the holder of a delegated token that has no Holding.
func ImpliedDelegate(creators []Principal) Holder {
	return Holder{Delegate: hashOfDelegate("creators", creators)}
}

func hashOfDelegate(parts ...any) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// Values of Holding.SharesUntil.
const (
	SharesOldHomes   LogTime = 1              // the homes from before cluster version 9
	SharesEverything LogTime = math.MaxUint64 // also processes and upstream sessions; never stored
)

// A Holding states which stored things a credential reaches.
type Holding struct {
	Holder Holder `cbor:"1,keyasint,omitzero" merge:"rewound"`

	// Since excludes the earlier records of Holder. Below cluster version 9, all users of an ID had one Holder.
	Since LogTime `cbor:"2,keyasint,omitempty" merge:"rewound"`

	// SharesUntil lets a delegate use the user's homes whose Files.FirstUsed is earlier.
	SharesUntil LogTime `cbor:"3,keyasint,omitempty" merge:"rewound"`

	// Passed is when somebody else last got a secret of Holder. The processes from before that time stop.
	Passed LogTime `cbor:"4,keyasint,omitempty" merge:"rewound"`
}

// ReachesHome reports whether the credential uses a home of its user.
func (h *Holding) ReachesHome(home *Files) bool {
	if home.ID.Holder == h.Holder {
		return true
	}
	return home.ID.Holder == h.Holder.OfUser() && home.FirstUsed < h.SharesUntil
}

// HasOwnName reports whether t acts under its own name.
func (t *Token) HasOwnName() bool {
	return t.Principal == Principal{Issuer: TokenIssuer, Subject: t.Name}
}

// IsDelegated reports whether someone other than the user that t acts as had a part in creating it.
// A token that acts under its own name is that user, and so is an Owned token.
func (t *Token) IsDelegated() bool {
	if t.Owned || t.HasOwnName() {
		return false
	}
	isOther := func(creator Principal) bool { return creator != t.Principal }
	return len(t.Creators) == 0 || slices.ContainsFunc(t.Creators, isOther)
}

// Held returns t.Holding, or the holding that the other fields imply for a token without it.
func (t *Token) Held() Holding {
	switch {
	case t.Holding != nil:
		return *t.Holding
	case t.IsDelegated():
		return Holding{Holder: ImpliedDelegate(t.Creators), SharesUntil: SharesOldHomes}
	case t.HasOwnName():
		return Holding{Since: t.Created}
	}
	return Holding{}
}
