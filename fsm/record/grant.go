package record

import (
	"fmt"
	"math"
	"strings"
)

// MaxGrantScopes is the maximum number of OAuth scopes in one part of a Grant.
const MaxGrantScopes = 16

// MaxGrantScope is the maximum length of a scope in a Grant, in bytes. A full Entra ID scope name
// contains a URI. Below cluster version 3, the maximum is MaxName.
const MaxGrantScope = 255

// MaxGrantParts is the maximum number of parts of a Grant, including the first.
const MaxGrantParts = 64

// A Grant assigns a role to every caller that matches a subject. There is at most one grant for
// each subject and role. On, Scopes and Expires are its first part, so a reader that ignores Also
// allows less. Code that evaluates a stored grant visits Parts.
type Grant struct {
	Subject  string      `cbor:"1,keyasint" merge:"rewound"` // see Subject
	Role     string      `cbor:"2,keyasint" merge:"rewound"`
	On       []string    `cbor:"3,keyasint,omitempty" merge:"merged"`  // see HeldRole
	Scopes   []string    `cbor:"4,keyasint,omitempty" merge:"merged"`  // applies only to tokens that have all of these scopes
	Expires  LogTime     `cbor:"5,keyasint,omitempty" merge:"merged"`  // 0 means never
	By       Principal   `cbor:"6,keyasint" merge:"rewound"`           // set when applied
	At       LogTime     `cbor:"7,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision uint64      `cbor:"8,keyasint,omitempty" merge:"rewound"` // set when applied
	Also     []GrantPart `cbor:"9,keyasint,omitempty" merge:"merged"`
}

// A GrantPart is a further part of a Grant. Its fields have the same meanings, and it inherits none
// of them from the first part.
type GrantPart struct {
	On      []string `cbor:"3,keyasint,omitempty" merge:"merged"`
	Scopes  []string `cbor:"4,keyasint,omitempty" merge:"merged"`
	Expires LogTime  `cbor:"5,keyasint,omitempty" merge:"merged"`
}

// TokenGrants states whether the grants to a named user add to an API token of that user.
type TokenGrants uint8

const (
	// GrantsUnchecked is the value of all other tokens, and of a secret from before cluster version 9. For such a
	// secret, the proposer of each grant checks the token's creator.
	GrantsUnchecked TokenGrants = 0

	GrantsAdded    TokenGrants = 1 // a full administrator or the user issued the secret
	GrantsWithheld TokenGrants = 2 // a delegate issued the secret
)

// Parts returns each part of g as a grant without Also. g allows what any of them allows.
func (g *Grant) Parts() []Grant {
	part := *g
	part.Also = nil
	parts := append(make([]Grant, 0, 1+len(g.Also)), part)
	for _, more := range g.Also {
		part.On, part.Scopes, part.Expires = more.On, more.Scopes, more.Expires
		parts = append(parts, part)
	}
	return parts
}

// GrantOf is the inverse of Parts. parts must not be empty.
func GrantOf(parts []Grant) Grant {
	g := parts[0]
	for _, part := range parts[1:] {
		g.Also = append(g.Also, GrantPart{On: part.On, Scopes: part.Scopes, Expires: part.Expires})
	}
	return g
}

// Held returns the role assignment that the first part of g makes.
func (g *Grant) Held() HeldRole { return HeldRole{Role: g.Role, On: g.On} }

// Validate reports every error in g.
func (g *Grant) Validate() error {
	p := problems{noun: "grant"}
	s, err := ParseSubject(g.Subject)
	switch {
	case err != nil:
		p.add("subject", "%v", err)
	case s.Issuer == TokenIssuer && s.Kind == SubjectUser: // a named user
	case s.Issuer == TokenIssuer || s.Issuer == NodeIssuer:
		p.add("subject", "%.80q is an API token, whose roles are set when it is created: mcpraft token create NAME --role ROLE", g.Subject)
	}
	p.checkHeldRole("", new(g.Held()))
	p.checkScopes("scopes", g.Scopes)
	if len(g.Also) >= MaxGrantParts {
		p.add("also", "%d parts exceed the limit of %d: revoke a part, or create a role for the resources that end together", 1+len(g.Also), MaxGrantParts)
	} else if len(g.Also) > 0 {
		for i, part := range g.Also {
			field := fmt.Sprintf("also[%d].", i)
			p.checkOn(field+"on", part.On)
			p.checkScopes(field+"scopes", part.Scopes)
		}
		applied := *g
		applied.By = Principal{Issuer: strings.Repeat("x", MaxPrincipal), Subject: strings.Repeat("x", MaxPrincipal)}
		applied.At, applied.Revision = math.MaxUint64, math.MaxUint64
		p.size("also", &applied)
	}
	return p.err()
}

func (p *problems) checkScopes(field string, scopes []string) {
	if len(scopes) > MaxGrantScopes {
		p.add(field, "%d entries exceed the limit of %d", len(scopes), MaxGrantScopes)
	}
	for _, scope := range scopes {
		if len(scope) > MaxGrantScope {
			p.add(field, "%.80q must have at most %d bytes", scope, MaxGrantScope)
		} else if !IsScope(scope) {
			p.add(field, "%.80q must be one word of visible ASCII characters without quotes", scope)
		}
	}
}
