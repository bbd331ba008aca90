package auth

import (
	"context"
	"encoding/base64"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	idJAGTokenPrefix  = accessPrefix + "jag1."
	idJAGTokenPurpose = "id-jag access token" // sealing purpose (docs/format/sign-ins.md)
)

// An idJAGToken is the content of the access token for an ID-JAG. It has no record, because a sign-in needs
// tokens of the identity provider.
type idJAGToken struct {
	User      record.Principal `cbor:"1,keyasint"`
	Claim     string           `cbor:"2,keyasint"` // that held the subject
	Client    string           `cbor:"3,keyasint"`
	Issued    record.LogTime   `cbor:"4,keyasint"` // of the ID-JAG, so that a cutoff ends both
	Expires   int64            `cbor:"5,keyasint"` // Unix milliseconds
	Timeline  record.Timeline  `cbor:"6,keyasint"`
	Endpoints []string         `cbor:"7,keyasint,omitempty"` // nil means all
	Scopes    []string         `cbor:"8,keyasint,omitempty"`
	Groups    []string         `cbor:"9,keyasint,omitempty"`
	Identity  record.Identity  `cbor:"10,keyasint"`
	FormerIDs []string         `cbor:"11,keyasint,omitempty"`
}

// IsIDJAGToken reports whether text has the form of a token from RedeemIDJAG.
func IsIDJAGToken(text string) bool { return strings.HasPrefix(text, idJAGTokenPrefix) }

func (a *Auth) sealIDJAGToken(t *idJAGToken) (string, error) {
	plain, err := record.Encode(t)
	if err != nil {
		return "", err
	}
	sealed, err := a.keys.Seal(idJAGTokenPurpose, nil, plain)
	text := idJAGTokenPrefix + base64.RawURLEncoding.EncodeToString(sealed)
	if len(text) > MaxCredentials {
		return "", fault.New(fault.Unauthenticated, "it has too many groups for an access token of %d bytes", MaxCredentials)
	}
	return text, err
}

var errIDJAGTokenEnded = fault.New(fault.Unauthenticated, "invalid token: it has expired or was revoked, or belongs to another cluster").
	WithHint("redeem a new ID-JAG")

// checkIDJAGToken verifies a token from sealIDJAGToken.
func (a *Auth) checkIDJAGToken(ctx context.Context, text string) (grant, error) {
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(strings.TrimPrefix(text, idJAGTokenPrefix))
	if err != nil {
		return grant{}, errIDJAGTokenEnded
	}
	plain, err := a.keys.Open(idJAGTokenPurpose, nil, sealed)
	if fault.Of(err) == fault.Unavailable {
		return grant{}, err // this node has no keys yet
	}
	var t idJAGToken
	if err != nil || record.DecodeMessage(plain, &t) != nil {
		return grant{}, errIDJAGTokenEnded
	}
	if a.node.Now().UnixMilli() >= t.Expires {
		return grant{proof: proof{t.User, callcause.TokenExpired}}, errIDJAGTokenEnded
	}
	return a.idJAGGrant(ctx, &t)
}

// idJAGGrant returns the grant of t for admitUser, which checks the user's own record.
func (a *Auth) idJAGGrant(ctx context.Context, t *idJAGToken) (grant, error) {
	if v, ok := a.issuerNamed(t.User.Issuer); !ok || !v.acceptsIDJAGs() || v.c.Subject != t.Claim || !a.AllowsIDJAGClient(t.Client) {
		return grant{proof: proof{t.User, callcause.TokenRevoked}}, errIDJAGTokenEnded
	}
	g := grant{caller: t.caller(), endpoints: t.Endpoints, issued: issuance{at: t.Issued, session: true, idJAG: true, timeline: t.Timeline}}
	g.caller.Scopes = a.Approvable(t.Scopes)
	others := []record.Principal{fsm.ClientCutoffID(t.User.Issuer, t.Client), fsm.FoldedID(t.User)}
	for _, id := range t.FormerIDs {
		former := record.Principal{Issuer: t.User.Issuer, Subject: id}
		others, g.former = append(others, former), append(g.former, record.FoldASCII(fsm.UserKey(former)))
	}
	for _, id := range others {
		err := a.readUser(ctx, id, func(_ *fsm.View, u *record.User) error {
			g.issued.ended = g.issued.ended || t.Issued <= max(u.SignedOut, u.Revoked)
			return nil
		})
		if err != nil {
			return grant{}, err
		}
	}
	return g, nil
}

// caller returns the unbound caller of t. SignedIn excludes it from browser sessions.
func (t *idJAGToken) caller() exchange.Caller {
	return exchange.Caller{
		Principal: t.User, ClientID: t.Client, Method: MethodJWT, SignedIn: true, Expires: time.UnixMilli(t.Expires),
		ClaimedGroups: t.Groups, Identity: new(t.Identity), FormerIDs: t.FormerIDs,
	}
}

// isClientCutoff reports whether the key of a user record belongs to a fsm.ClientCutoffID.
func isClientCutoff(key string) bool {
	return strings.HasPrefix(key, fsm.UserKey(record.Principal{Issuer: string(record.SubjectClient)}))
}
