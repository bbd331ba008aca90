package auth

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	signOutWait = 5 * time.Second // outlasts an election
	catchUpWait = 500 * time.Millisecond
)

// SessionStart returns the text that the cookie of a new browser session must hold for CheckSession.
func (a *Auth) SessionStart(ctx context.Context) (start string, err error) {
	a.catchUp(ctx) // a sign-out at another node must not end the new session
	err = a.readUser(ctx, record.Principal{}, func(view *fsm.View, _ *record.User) error {
		start = fmt.Sprintf("%d %s", view.Meta().LogTime+1, view.Meta().Timeline)
		return nil
	})
	return start, err
}

// CheckSession returns fault.Unauthenticated if a sign-out, a block or a restore has ended a browser session
// of c. The token in the session's cookie can still be valid. A session without a start counts as older than
// every sign-out.
func (a *Auth) CheckSession(ctx context.Context, c *exchange.Caller, start string) error {
	at, timeline, _ := strings.Cut(start, " ")
	since, _ := strconv.ParseUint(at, 10, 64) // the cookie is sealed
	issued := issuance{at: record.LogTime(since), session: true}
	if timeline != "" {
		issued.timeline, _ = record.ParseTimeline(timeline)
	}
	ids := slices.Concat([]record.Principal{c.Principal}, c.Creators)
	if c.ClientID != "" {
		ids = append(ids, fsm.ClientCutoffID(c.Principal.Issuer, c.ClientID))
	}
	for _, id := range ids {
		issued.browser = id == c.Principal
		if err := a.readUser(ctx, id, issued.check); err != nil {
			return err
		}
	}
	return nil
}

// EndSession ends the browser session with these credentials and this start on every node, together with the
// other browser sessions of its user. It does nothing if the session has already ended, so that a copy of an
// old cookie cannot sign the user out.
func (a *Auth) EndSession(ctx context.Context, credentials, start string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), signOutWait) // the user can close the page
	defer cancel()
	_, g, err := a.lookUp(ctx, credentials)
	if err == nil {
		err = a.CheckSession(ctx, &g.caller, start)
	}
	if kind := fault.Of(err); kind == fault.Unauthenticated || kind == fault.Forbidden {
		return nil
	}
	if err == nil {
		err = a.signOutBrowsers(ctx, g.caller.Principal)
	}
	if err != nil {
		return fault.New(fault.Unavailable, "this browser is signed out, but a copy of its cookie can still be valid: %w", err).
			WithHint("when mcpraft status shows a leader, sign in and sign out again")
	}
	return nil
}

func (a *Auth) signOutBrowsers(ctx context.Context, user record.Principal) error {
	signOut := &fsm.SignOutUser{User: user, BrowserOnly: true}
	if _, err := a.node.Propose(ctx, raftnode.Request{Actor: user, Command: signOut}); err != nil {
		return err
	}
	a.catchUp(ctx)
	return nil
}

// catchUp waits briefly until this replica has every committed change. It gives up without a leader.
func (a *Auth) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	if view, err := a.newest.Read(ctx); err == nil {
		view.Close()
	}
}
