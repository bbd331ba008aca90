package auth

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// saveWait limits how long the login of a browser waits for a leader. Administrators need the console most
// when there is none.
const saveWait = 2 * time.Second

// errNeedsPrompt makes RetrySignIn repeat a login with the issuer's consent page.
var errNeedsPrompt = errors.New("the issuer has sent no refresh token")

// FinishLogin exchanges an authorization code for user credentials that Authenticate and AuthenticateAdmin
// accept on every node. It stores the issuer's tokens, so that the gateway can check the user later. q is the
// request of the browser. Pass an error to RetrySignIn.
func (a *Auth) FinishLogin(ctx context.Context, b Begun, code string, q *exchange.Request) (credentials string, err error) {
	id, err := a.FinishSignIn(ctx, b, code)
	if err != nil || a.rules.IsBlocked(&id.Caller) { // the first use of the credentials reports a block
		a.DiscardTokens(ctx, b.Issuer, id)
		return id.Credentials, err
	}
	v, err := a.loginAt(b.Issuer)
	if err != nil {
		return "", err
	}
	if id.Tokens.Refresh == "" && !v.c.IsGitHub() {
		if a.hasRefreshToken(ctx, id.Caller.Principal) { // it must not be replaced
			return id.Credentials, nil
		}
		if b.Unprompted {
			return "", errNeedsPrompt
		}
	}
	if err := a.saveLogin(ctx, &id, q); err != nil {
		a.log.Warn("cannot store the identity provider's tokens; the user's next sign-in tries again", "user", id.Caller.Principal.String(), "error", err)
	}
	return id.Credentials, nil
}

func (a *Auth) hasRefreshToken(ctx context.Context, user record.Principal) bool {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return false
	}
	defer view.Close()
	c, err := view.Connection(0, record.IssuerKey(user))
	return err == nil && c.Tokens.Refreshable && !c.NeedsLogin
}

func (a *Auth) saveLogin(ctx context.Context, id *Identity, q *exchange.Request) error {
	ctx, cancel := context.WithTimeout(ctx, saveWait)
	defer cancel()
	if err := a.retainGroups(ctx, &id.Caller, &id.Profile); err != nil {
		return err
	}
	return a.users.SaveIdentity(ctx, id, func(ctx context.Context, c fsm.Command) error {
		origin := record.Origin{Address: q.Remote, Agent: q.Agent, Action: "signins.authenticate"}
		_, err := a.node.Propose(ctx, raftnode.Request{Actor: id.Caller.Principal, RequestID: q.ID, Origin: origin, Command: c})
		return err
	})
}

// retainGroups adds the retained groups to a profile without a groups claim. Some issuers list groups only in
// their JWTs, so the profile ends only the groups that the previous profile has listed.
func (a *Auth) retainGroups(ctx context.Context, c *exchange.Caller, profile *record.Profile) error {
	return a.readUser(ctx, c.Principal, func(view *fsm.View, u *record.User) error {
		seen, err := view.Presence(0, c.Principal)
		if err != nil {
			return err
		}
		seen.Groups = slices.DeleteFunc(seen.Groups, func(group string) bool {
			return !isMarker(group) && slices.Contains(u.Profile.Groups, group)
		})
		login := grant{caller: *c, issued: issuance{session: true}}
		profile.Groups = a.binder.groupsToStore(&login, u, &seen)
		if profile.Validate() != nil { // too many groups
			profile.Groups = record.JoinGroups(c.Claims(), true)
		}
		return nil
	})
}
