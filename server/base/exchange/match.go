package exchange

import (
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Match reports whether the subject of a rule includes a caller. A rule that gives access or exempts
// needs Yes. A rule that restricts applies unless the result is No.
type Match uint8

// The results of matching, from the weakest to the strongest.
const (
	No      Match = iota
	Unknown       // a fact is uncertain, or the subject matches only a former address or a creator
	Yes
)

// methodJWT equals auth.MethodJWT.
const methodJWT = "jwt"

// Match returns the strongest result among the subjects, or No if there are none. It does not allocate
// for a caller without addresses.
func (c *Caller) Match(subjects ...record.Subject) (best Match) {
	for _, s := range subjects {
		if best = max(best, c.matchOwn(s)); best == Yes {
			return Yes
		}
	}
	if best == No && c.Restricted(subjects...) != nil {
		return Unknown
	}
	return best
}

// Restricted returns c if a restriction on the subjects applies to c itself, or else the first entry
// of c.Inherited that it applies to, or nil.
func (c *Caller) Restricted(subjects ...record.Subject) *Caller {
	for _, s := range subjects {
		if c.matchOwn(s) != No {
			return c
		}
	}
	for i := range c.Inherited {
		for _, s := range subjects {
			if c.Inherited[i].matchOwn(s) != No {
				return &c.Inherited[i]
			}
		}
	}
	return nil
}

// matchOwn ignores the creators. Groups and clients match only the users of identity providers, because
// the creator of an API token chooses its client.
func (c *Caller) matchOwn(s record.Subject) Match {
	var yes, unknown bool
	switch isUser := c.Method == methodJWT; {
	case s.Kind == record.SubjectAnyone:
		yes, unknown = !c.OpenIssuer, true
	case s.Issuer != c.Principal.Issuer:
	case s.Kind == record.SubjectIssuer:
		yes = true
	case s.Kind == record.SubjectUser:
		yes = s.Name == c.Principal.Subject
	case s.Kind == record.SubjectClient:
		yes = isUser && s == c.Client()
	case s.Kind == record.SubjectGroup:
		yes, unknown = isUser && InGroup(c.Groups, s.Name), c.GroupsUnknown
	case s.Kind == record.SubjectEmail:
		if yes = s.Name == c.Email; !yes && len(c.Addresses)+len(c.Unverified) > 0 {
			address := s.Address()
			unknown = slices.Contains(c.Addresses, address) || slices.Contains(c.Unverified, address)
		}
	}
	switch {
	case yes:
		return Yes
	case unknown:
		return Unknown
	}
	return No
}

// Client returns the subject for the client of c. Its name is empty if c has no client.
func (c *Caller) Client() record.Subject {
	return record.Subject{Kind: record.SubjectClient, Issuer: c.Principal.Issuer, Name: c.ClientID}
}

// Subjects iterates over the subjects for which Match returns Yes, with the groups last. It serves rules
// that are indexed by subject.
func (c *Caller) Subjects() iter.Seq[record.Subject] {
	return func(yield func(record.Subject) bool) {
		of := func(kind record.SubjectKind, name string) record.Subject {
			return record.Subject{Kind: kind, Issuer: c.Principal.Issuer, Name: name}
		}
		for _, s := range [...]record.Subject{record.Anyone, record.UserOf(c.Principal), of(record.SubjectIssuer, ""), c.Client(), of(record.SubjectEmail, c.Email)} {
			absent := s.Name == "" && (s.Kind == record.SubjectClient || s.Kind == record.SubjectEmail)
			if !absent && c.matchOwn(s) == Yes && !yield(s) {
				return
			}
		}
		paths := PathsOf(c.Groups)
		for i := range paths {
			paths[i] += Subgroups
		}
		for _, group := range append(slices.Clip(c.Groups), paths...) {
			if c.Method != methodJWT || !yield(of(record.SubjectGroup, group)) {
				return
			}
		}
	}
}

// GroupsDoubt explains Caller.GroupsUnknown in denials.
const GroupsDoubt = "the caller's groups are unknown, because the identity provider did not report all of them"

// Doubt explains a result of Unknown. It returns "" for other results, and for a verified address.
func (c *Caller) Doubt(subjects ...record.Subject) string {
	if c.Match(subjects...) != Unknown {
		return ""
	}
	who := c.Restricted(subjects...)
	s := subjects[slices.IndexFunc(subjects, func(s record.Subject) bool { return who.matchOwn(s) != No })]
	switch {
	case who != c && who.Principal == c.Principal:
		return c.UserDoubt(who)
	case who != c && s.Kind == record.SubjectGroup && who.matchOwn(s) == Unknown:
		return "the groups of the API token's creator are unknown"
	case who != c:
		return "the rule applies to a creator of the API token"
	case s.Kind == record.SubjectGroup:
		return GroupsDoubt
	case s.Kind == record.SubjectAnyone:
		return "anyone does not include an issuer that is open to the world, until its setting require narrows it"
	case slices.Contains(c.Unverified, s.Address()):
		return "the owner of the caller's email address is unknown, because the identity provider has not verified it"
	}
	return ""
}

// UserDoubt explains a restriction that applies because of user, an entry of c.Inherited with the principal of c.
func (c *Caller) UserDoubt(user *Caller) string {
	switch {
	case c.Method == methodJWT:
		return "restrictions apply to every group that the user's token, an earlier token or the SCIM directory lists, and to its parent groups"
	case user.GroupsUnknown:
		return "the groups of the API token's user are unknown, and restrictions on that user apply"
	}
	return "the rule applies to the user of the API token"
}

// DetailAdvice is the detail of a fault that holds a result of Caller.Advice.
const DetailAdvice = "advice"

// Advice states whose restriction an API token has inherited, and how to end that. from is the result of
// Restricted. Advice returns "" unless from is a creator, or a user whose groups are unknown.
func (c *Caller) Advice(from *Caller) string {
	switch {
	case from == nil || c.Token == "" || from.Principal == c.Principal && !from.GroupsUnknown:
		return ""
	case from.Principal == c.Principal:
		return "to record the groups of " + c.Principal.String() + ", that user must authenticate once; a service needs a token that is created without --for"
	}
	return "API token " + c.Token + " shares the rate limits and guardrails of its creator " + from.Principal.String() +
		"; to end that without a new secret, an administrator can run this with the bootstrap token: mcpraft token adopt " + c.Token
}
