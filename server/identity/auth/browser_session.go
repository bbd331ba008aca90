package auth

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// SessionStart returns the text that the cookie of a new browser session must hold for CheckSession.
func (a *Auth) SessionStart(ctx context.Context) (start string, err error) {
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
		if err := a.readUser(ctx, id, issued.check); err != nil {
			return err
		}
	}
	return nil
}
