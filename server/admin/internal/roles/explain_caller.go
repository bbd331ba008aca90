package roles

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// isRevoked reports whether a revocation of its user has ended an API token. So does an error.
func isRevoked(n *lookup.Resolver, t *record.Token) (revoked bool) {
	return n.Read(func(view *fsm.View) error {
		u, err := view.UserOrNew(0, t.Principal)
		revoked = auth.IsRevoked(view, &u, t)
		return err
	}) != nil || revoked
}

// callerNamed returns the name of a caller in the notation of rules.
func callerNamed(c *exchange.Caller) string {
	if c.Method != auth.MethodJWT && c.Principal.Issuer == record.TokenIssuer {
		return operation.TokenNamed(c.Principal.Subject).String()
	}
	return record.UserOf(c.Principal).String()
}

// resolveCaller returns the name of the identity that s describes, and a Caller that simulates it.
func resolveCaller(n *lookup.Resolver, s *adminapi.Somebody) (who string, caller exchange.Caller, err error) {
	if s.Token != "" {
		if s.User != "" || s.Client != "" || len(s.Groups)+len(s.Scopes) > 0 {
			return "", caller, fault.New(fault.Invalid, "as.token cannot be used with user, client, groups or scopes: the API token determines them")
		}
		err = n.Read(func(view *fsm.View) error {
			t, err := view.Token(0, s.Token)
			if fault.Of(err) == fault.NotFound && n.IsNamedUser(s.Token) {
				return fault.As(err).WithHint("to check the user %s, pass --as %s", s.Token, shell.Quote(lookup.NamedID(s.Token).String()))
			}
			if err != nil {
				return err
			}
			caller = auth.HolderOf(&t)
			u, err := view.UserOrNew(0, t.Principal)
			return cmp.Or(err, n.Names.Binder.BindUser(view, &u, &caller))
		})
		return operation.TokenNamed(s.Token).String(), caller, err
	}
	text := s.User
	if text == "" && len(s.Groups) > 0 { // any member of the groups
		if text = strings.TrimPrefix(s.Groups[0], "group:"); !strings.Contains(text, "#") && len(n.Names.Issuers) == 1 {
			text = slices.Collect(maps.Keys(n.Names.Issuers))[0] + "#" + text
		}
		if text = "group:" + text; !strings.Contains(text, "#") {
			return "", caller, fault.New(fault.Invalid, "invalid group %.80q: must name its identity provider", s.Groups[0]).WithHint("write it as ISSUER#NAME, or also name a user")
		}
	}
	if text != string(record.SubjectAnyone) && n.MeansNamedUser(text) {
		text = lookup.TokenUser(text)
	}
	if !strings.Contains(text, ":") && text != string(record.SubjectAnyone) && n.FindsUser(text) {
		user, err := n.FindUser(text)
		if err == nil {
			text = record.UserOf(user).String()
		} else if !lookup.IsBareAddress(text) || fault.Of(err) == fault.Invalid {
			return "", caller, err
		}
	}
	if kind, _, ok := strings.Cut(text, ":"); !ok && text != string(record.SubjectAnyone) && !lookup.IsBareAddress(text) || strings.Contains(kind, "#") || kind == "https" || kind == "http" {
		text = "user:" + text
	}
	if who, err = n.Subject("as.user", text); err != nil {
		return "", caller, err
	}
	subject, _ := record.ParseSubject(who)
	if subject.Kind == record.SubjectUser && subject.Issuer == record.TokenIssuer {
		if s.Client != "" || len(s.Groups)+len(s.Scopes) > 0 {
			return "", caller, fault.New(fault.Invalid, "cannot check %s with a client, groups or scopes: the user's API tokens determine them", subject.Principal())
		}
		caller, err = simulateTokens(n, subject.Principal())
		return who, caller, err
	}
	caller = exchange.Caller{Principal: record.Principal{Issuer: subject.Issuer}, ClientID: s.Client, Method: auth.MethodJWT, Scopes: s.Scopes}
	for _, group := range s.Groups {
		if g, err := n.Subject("", "group:"+strings.TrimPrefix(group, "group:")); err == nil { // also accept the notation of rules
			group = strings.TrimPrefix(g, "group:"+subject.Issuer+"#")
		}
		caller.Groups = append(caller.Groups, group)
	}
	switch subject.Kind {
	case record.SubjectUser:
		caller.Principal.Subject = subject.Name
	case record.SubjectClient:
		caller.ClientID = subject.Name
	case record.SubjectGroup:
		caller.Groups = append(slices.Clip(caller.Groups), subject.Name)
	}
	err = n.Simulate(subject, &caller)
	return who, caller, err
}
