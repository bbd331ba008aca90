package authserver

import (
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// An Exchange is a completed request to redeem an ID-JAG.
type Exchange struct {
	Request *exchange.Request
	Caller  exchange.Caller // after a failure, only the ID that the client has claimed
	Began   time.Time
	Err     error // has an exchange.Rejection, unless the node could not decide
}

// exchangeIDJAG serves the JWT bearer grant (RFC 7523), and reports the result to Config.Exchanged. formErr is
// the error from call.form.
func (c *call) exchangeIDJAG(form url.Values, client string, formErr error) (any, error) {
	e, token := Exchange{Request: c.q, Began: time.Now()}, ""
	err := formErr
	if err == nil {
		token, e.Caller, err = c.redeemIDJAG(form, client)
	}
	if e.Err = err; err != nil {
		if e.Caller = (exchange.Caller{}); record.ValidText("client", client, record.MaxClientID) == nil {
			e.Caller.ClientID = client
		}
	}
	if failure, ok := errors.AsType[*Error](err); ok {
		why := exchange.Rejection{Reason: "request", Found: failure.Code + ": " + failure.Description}
		if failure.Code == invalidClient || failure.Code == unauthorizedClient {
			why.Reason = "client"
		}
		e.Err = &exchange.RejectedError{Err: fault.New(fault.Unauthenticated, "%s", failure.Description), Rejection: why}
	} else if why := exchange.RejectionOf(err); why != nil {
		code := invalidGrant
		if why.Reason == auth.ReasonResource {
			code = invalidTarget
		}
		err = oauthError(code, "cannot redeem the ID-JAG: %s; an administrator can find request %s in the audit log", fault.As(err).Message, c.q.ID)
	}
	if c.exchanged(&e); err != nil {
		return nil, err
	}
	return map[string]any{"access_token": token, "token_type": "Bearer", "expires_in": int64(c.c.TokenLifetime.Seconds()), "scope": strings.Join(e.Caller.Scopes, " ")}, nil
}

func (c *call) redeemIDJAG(form url.Values, client string) (token string, caller exchange.Caller, err error) {
	switch allowed := c.auth.AllowsIDJAGClient(client); {
	case !c.auth.OffersIDJAGs():
		return "", caller, oauthError(unsupportedGrant, "this gateway does not accept ID-JAGs; that needs auth.issuers.NAME.id_jag")
	case !allowed && (strings.HasPrefix(client, publicPrefix) || client == oauth.CLIClientID):
		return "", caller, oauthError(unauthorizedClient, "this client cannot redeem ID-JAGs; an administrator can declare a client in auth.sign_in.clients")
	case !allowed:
		return "", caller, oauthError(invalidClient, "the client is unknown; an administrator can declare it in auth.sign_in.clients")
	case form.Get("assertion") == "":
		return "", caller, oauthError(invalidRequest, "assertion is missing")
	}
	token, caller, err = c.auth.RedeemIDJAG(c.ctx, &auth.IDJAGRequest{
		Assertion: form.Get("assertion"), Client: client, Resources: form["resource"], Scopes: strings.Fields(form.Get("scope")), Expires: c.node.Now().Add(c.c.TokenLifetime),
	})
	if err != nil {
		return "", caller, err
	}
	// A metadata document must describe a public client. Only a valid ID-JAG makes the node fetch it.
	_, err = c.client(c.ctx, client)
	if e, ok := errors.AsType[*Error](err); ok && e.Code == unavailable {
		err = fault.New(fault.Unavailable, "%s", e.Description)
	}
	return token, caller, err
}
