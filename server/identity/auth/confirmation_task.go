package auth

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// alarmUnconfirmed is raised while API tokens need a sign-in of their users.
const alarmUnconfirmed = "unconfirmed_tokens"

const (
	reviewPause    = 2 * time.Second // at least, between two reviews of the API tokens
	reviewInterval = time.Minute     // at most
	awaitPause     = 100 * time.Millisecond

	idleCheckAge    = 6 * time.Hour // after which the leader checks a user whose API tokens are idle
	maxReviewChecks = 64            // that one review starts
	maxNamedTokens  = 10            // in each part of the alarm
)

// Confirm is the leader task for term (see raftnode.Node.LeaderTask). It starts the first period for a
// confirmation, asks the identity provider about the people behind idle API tokens, and maintains alarmUnconfirmed.
func (a *Auth) Confirm(ctx context.Context, term raftnode.Term) error {
	defer a.node.Clear(alarmUnconfirmed)
	withAllUsers := true // once, for the groups that an earlier release has stored
	for wait.Sleep(ctx, reviewPause) == nil {
		r, err := a.reviewTokens(ctx, withAllUsers)
		if err != nil {
			return err
		}
		if r == nil {
			continue
		}
		withAllUsers = false
		if err := a.awaitConfirmations(ctx, term, r.awaited); err != nil {
			return err
		}
		if text := r.problem(); text != "" {
			a.node.Raise(alarmUnconfirmed, text)
		} else {
			a.node.Clear(alarmUnconfirmed)
		}
		if len(r.awaited) == 0 {
			_ = wait.Sleep(ctx, r.took*20) // thousands of tokens must not occupy the leader
			_ = wait.SleepOr(ctx, reviewInterval, a.reviewDue)
		}
	}
	return nil
}

// A tokenReview holds the results of one pass over the API tokens.
type tokenReview struct {
	awaited []record.Principal // users whose period has not started
	checks  int
	took    time.Duration

	expiring, expired []string  // names of tokens
	next              time.Time // the earliest end among expiring
}

// reviewTokens returns nil while the cluster version stores no confirmations.
func (a *Auth) reviewTokens(ctx context.Context, withAllUsers bool) (*tokenReview, error) {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if view.Meta().ClusterVersion < fsm.ConfirmationsSince {
		return nil, nil
	}
	r := new(tokenReview)
	began := time.Now()
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		if err := a.reviewToken(view, &t, r); err != nil {
			return nil, err
		}
	}
	r.took = time.Since(began)
	if !withAllUsers {
		return r, nil
	}
	for u, err := range view.Users(0) {
		if err != nil {
			return nil, err
		}
		if !u.Known() {
			continue
		}
		if err := r.await(view, u.Principal); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (a *Auth) reviewToken(view *fsm.View, t *record.Token, r *tokenReview) error {
	if a.hasExpired(t) {
		return nil
	}
	u, err := view.UserOrNew(0, t.Principal)
	if err != nil {
		return err
	}
	c := HolderOf(t)
	if err := a.binder.BindUser(view, &u, &c); err != nil {
		return err
	}
	if c.Standing == exchange.Unconfirmed {
		c.Standing = exchange.InGoodStanding
	}
	if IsRevoked(view, &u, t) || a.rules.IsBlocked(&c) { // a confirmation would not help
		return nil
	}
	if r.checks < maxReviewChecks {
		r.checks += a.startChecks(view, &c, idleCheckAge)
	}
	expiresFirst := t.Expires != 0 && t.Expires.Time().Before(c.Confirmation().Until)
	if a.mustSignIn(view, &c) && !expiresFirst {
		r.add(t.Name, c.Confirmation().Until)
	}
	if a.binder.Issuer(t.Principal.Issuer).hasLogin() || u.Known() {
		return r.await(view, t.Principal)
	}
	return nil
}

// await adds a user to r.awaited, unless the user's period has started.
func (r *tokenReview) await(view *fsm.View, user record.Principal) error {
	if Reserved(user.Issuer) {
		return nil
	}
	seen, err := view.Presence(0, user)
	if err != nil {
		return err
	}
	if seen.Confirmed == 0 && seen.Awaited == 0 {
		r.awaited = append(r.awaited, user)
	}
	return nil
}

// add records a token whose confirmation ends at the given time.
func (r *tokenReview) add(name string, until time.Time) {
	switch left := time.Until(until); {
	case left < -confirmationLifetime: // an abandoned token must not raise a permanent alarm
	case left <= 0:
		r.expired = append(r.expired, name)
	default:
		r.expiring = append(r.expiring, name)
		if r.next.IsZero() || until.Before(r.next) {
			r.next = until
		}
	}
}

// problem returns the text of alarmUnconfirmed, or "".
func (r *tokenReview) problem() string {
	var parts []string
	if len(r.expiring) > 0 {
		parts = append(parts, fmt.Sprintf("API tokens will lose access from %s (%s)", r.next.UTC().Format(time.RFC3339), listTokens(r.expiring)))
	}
	if len(r.expired) > 0 {
		parts = append(parts, fmt.Sprintf("API tokens have lost access (%s)", listTokens(r.expired)))
	}
	if len(parts) == 0 {
		return ""
	}
	return strings.Join(parts, ", and ") + ", because the identity provider has not confirmed their users: " +
		"ask each user to sign in to the portal, or to present a token from the provider; if a user has left, run mcpraft users offboard USER"
}

func listTokens(names []string) string {
	if len(names) > maxNamedTokens {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedTokens], ", "), len(names)-maxNamedTokens)
	}
	return strings.Join(names, ", ")
}

// awaitConfirmations starts the period of each user.
func (a *Auth) awaitConfirmations(ctx context.Context, term raftnode.Term, users []record.Principal) error {
	for batch := range slices.Chunk(users, fsm.MaxUserBatch) {
		request := raftnode.Request{Actor: a.c.Actor, Term: uint64(term), Command: &fsm.ObserveUsers{Awaited: batch}}
		if _, err := a.node.Propose(ctx, request); err != nil {
			return err
		}
		if err := wait.Sleep(ctx, awaitPause); err != nil { // leaves room for other writes
			return err
		}
	}
	return nil
}
