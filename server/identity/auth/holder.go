package auth

import (
	"cmp"
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A proof holds what is known about genuine credentials that are rejected.
type proof struct {
	holder record.Principal // zero unless a signature, a seal or a hash proves it
	cause  string           // "" if the error implies it
}

// attach adds p to err for the audit log.
func (p proof) attach(err error) error {
	if p.cause != "" {
		err = callcause.With(p.cause, err)
	}
	return exchange.HeldBy(p.holder, err)
}

// ProvenHolder returns the user whom credentials prove, even if they are no longer valid, or else the zero
// value. It admits nobody, and does not count as an authentication.
func (a *Auth) ProvenHolder(ctx context.Context, credentials string) record.Principal {
	if credentials == "" || len(credentials) > MaxCredentials {
		return record.Principal{}
	}
	_, g, err := a.lookUp(ctx, credentials)
	if err != nil {
		return g.proof.holder
	}
	return g.caller.Principal
}

// proofOfUser returns the proof for credentials of user that admitUser has rejected with err.
func proofOfUser(user record.Principal, err error) proof {
	switch {
	case errors.Is(err, errAccountChanged): // the ID belongs to someone else
		return proof{}
	case fault.Of(err) == fault.Unauthenticated:
		return proof{user, callcause.TokenRevoked}
	}
	return proof{holder: user}
}

// proofOf returns the proof for a rejected JWT. signed is nil unless the signature is valid.
func (v *verifier) proofOf(signed claims, err error) (p proof) {
	if r := exchange.RejectionOf(err); r != nil && r.Reason == reasonExpired {
		p.cause = callcause.TokenExpired
	}
	subject, _ := signed.text(v.c.Subject)
	user := record.Principal{Issuer: v.c.PrincipalIssuer(), Subject: subject}
	if subject != "" && cmp.Or(user.Validate(), v.checkSubject(subject, signed.textAt(emailClaim), signed.emailStatus())) == nil {
		p.holder = user
	}
	return p
}

// userOfSignIn returns the user of a sign-in, or the zero value if this replica does not have the sign-in.
func (a *Auth) userOfSignIn(ctx context.Context, id record.ID) record.Principal {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.Principal{}
	}
	defer view.Close()
	s, _ := view.SignIn(0, id)
	return s.User
}
