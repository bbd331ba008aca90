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

// SessionStart returns the text that the cookie of a new browser session must hold for CheckSession. It
// returns "" while the cluster has members that cannot read such a cookie.
func (a *Auth) SessionStart(ctx context.Context) (start string, err error) {
	err = a.readUser(ctx, record.Principal{}, func(view *fsm.View, _ *record.User) error {
		if meta := view.Meta(); meta.ClusterVersion >= fsm.OffboardingSince {
			start = fmt.Sprintf("%d %s", meta.LogTime+1, meta.Timeline)
		}
		return nil
	})
	return start, err
}

// CheckSession returns fault.Unauthenticated if a sign-out, a block or a restore has ended a browser session
// of c. The token in the session's cookie can still be valid. A session without a start counts as older than
// every sign-out, once new sessions have one.
func (a *Auth) CheckSession(ctx context.Context, c *exchange.Caller, start string) error {
	if start == "" {
		if now, err := a.SessionStart(ctx); now == "" {
			return err
		}
	}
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
