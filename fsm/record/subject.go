package record

import (
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// TokenIssuer is the default issuer of the principals that API tokens authenticate as.
const TokenIssuer = "mcpraft"

// A Subject identifies the callers that a rule applies to:
//
//	user:ISSUER#NAME     one user or service, as named in its token
//	email:ISSUER#ADDRESS the user with that verified email address
//	group:ISSUER#NAME    callers whose token from that issuer lists the group
//	client:ISSUER#ID     callers that use that OAuth client
//	issuer:ISSUER        callers authenticated by that issuer
//	anyone               all authenticated callers
type Subject struct {
	Kind   SubjectKind
	Issuer string // "" for SubjectAnyone
	Name   string // "" for SubjectAnyone and SubjectIssuer
}

// A SubjectKind is the first part of a Subject.
type SubjectKind string

const (
	SubjectUser   SubjectKind = "user"
	SubjectEmail  SubjectKind = "email"
	SubjectGroup  SubjectKind = "group"
	SubjectClient SubjectKind = "client"
	SubjectIssuer SubjectKind = "issuer"
	SubjectAnyone SubjectKind = "anyone"
)

// Anyone matches all authenticated callers.
var Anyone = Subject{Kind: SubjectAnyone}

// maxSubject is the maximum length of a Subject's text form.
const maxSubject = len("client:") + MaxPrincipal + len("#") + MaxPrincipal

// ParseSubject parses the text form of a Subject.
func ParseSubject(text string) (Subject, error) {
	if text == string(SubjectAnyone) {
		return Anyone, nil
	}
	if err := ValidText("subject", text, maxSubject); err != nil {
		return Subject{}, err
	}
	kind, rest, _ := strings.Cut(text, ":")
	issuer, name, named := strings.Cut(rest, "#")
	s := Subject{Kind: SubjectKind(kind), Issuer: issuer, Name: name}
	switch s.Kind {
	case SubjectIssuer:
		if issuer == "" || named {
			return Subject{}, fault.InvalidValue("subject", "%.80q: must be issuer:ISSUER", text)
		}
	case SubjectEmail:
		if s.Name = FoldASCII(name); issuer == "" || issuer == TokenIssuer || issuer == NodeIssuer || !IsEmail(name) {
			return Subject{}, fault.InvalidValue("subject", "%.80q: must be email:ISSUER#ADDRESS, where ISSUER is an identity provider", text)
		}
	case SubjectUser, SubjectGroup, SubjectClient:
		if issuer == "" || name == "" {
			return Subject{}, fault.InvalidValue("subject", "%.80q: a %s must be written as %s:ISSUER#NAME, where ISSUER is the token issuer", text, kind, kind)
		}
	default:
		return Subject{}, fault.InvalidValue("subject", "%.80q: must be user:ISSUER#NAME, email:ISSUER#ADDRESS, group:ISSUER#NAME, client:ISSUER#ID, issuer:ISSUER or anyone", text).
			WithReason(fault.ReasonNoSubject)
	}
	if len(issuer) > MaxPrincipal || len(name) > MaxPrincipal {
		return Subject{}, fault.InvalidValue("subject", "%.80q: the issuer and the name must each have at most %d bytes", text, MaxPrincipal)
	}
	return s, nil
}

func (s Subject) String() string {
	switch s.Kind {
	case SubjectAnyone:
		return string(s.Kind)
	case SubjectIssuer:
		return string(s.Kind) + ":" + s.Issuer
	default:
		return string(s.Kind) + ":" + s.Issuer + "#" + s.Name
	}
}

// Principal returns the user of a SubjectUser.
func (s Subject) Principal() Principal { return Principal{Issuer: s.Issuer, Subject: s.Name} }

// Address returns the hash of the address of a SubjectEmail.
func (s Subject) Address() Hash { return AddressOf(s.Issuer, s.Name) }

// UserOf returns the Subject that matches only p.
func UserOf(p Principal) Subject {
	return Subject{Kind: SubjectUser, Issuer: p.Issuer, Name: p.Subject}
}
