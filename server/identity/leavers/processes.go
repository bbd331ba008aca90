// Package leavers stops the processes of users who have lost access. Such a process would otherwise continue its
// background work for hours.
package leavers

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const (
	// checkInterval finds a process that a call has started while its user's access ended.
	checkInterval = 15 * time.Second

	// pausePerProcess spaces the checks, so that their share of a core does not grow with the processes.
	pausePerProcess = time.Millisecond
)

// A Process is a process on this node that serves one user.
type Process struct {
	User       record.Principal
	Holder     record.Holder  // not set if PerSession is
	PerSession bool           // the process serves one session of the user
	Acquired   record.LogTime // when this node got its claim

	// Stop stops the process without waiting for its calls, and releases its claim. Its home remains.
	Stop func(ctx context.Context, reason string)
}

// Config holds the dependencies of a Stopper.
type Config struct {
	Processes  func() []Process // those on this node
	Binder     auth.Binder
	Static     []auth.Static
	IsBlocked  func(*exchange.Caller) bool
	TokenWorks func(*fsm.View, *record.Token) (bool, error)
	Logger     *slog.Logger
}

// A Stopper follows the users of one node's processes.
type Stopper struct {
	node    raftnode.Replica
	c       Config
	changed chan struct{} // capacity 1
}

// New returns a Stopper. Call Run, and pass Recheck to auth.Auth.Watch.
func New(node raftnode.Replica, c Config) *Stopper {
	return &Stopper{node: node, c: c, changed: make(chan struct{}, 1)}
}

// Recheck requests a check of all processes. It does not block.
func (s *Stopper) Recheck() { wait.Wake(s.changed) }

// Run stops the processes whose holders have lost access, until ctx is done.
func (s *Stopper) Run(ctx context.Context) error {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.changed:
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		processes := s.c.Processes()
		if len(processes) == 0 {
			continue
		}
		if err := s.stopEnded(ctx, processes); err != nil {
			s.c.Logger.Debug("cannot check the users of processes", "error", err)
		}
		if err := wait.Sleep(ctx, time.Duration(len(processes))*pausePerProcess); err != nil {
			return err
		}
	}
}

func (s *Stopper) stopEnded(ctx context.Context, processes []Process) error {
	var stopping supervise.Crew
	defer stopping.Wait()
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	allTokens := sync.OnceValues(func() (map[record.Principal][]record.Token, error) { return tokensByUser(view) })
	for _, p := range processes {
		reason, err := s.whyUserEnded(view, &p)
		if err != nil {
			return err
		}
		if reason == "" && s.needsToken(&p) {
			tokens, err := allTokens()
			if err != nil {
				return err
			}
			if reason, err = s.whyTokensEnded(view, &p, tokens[p.User]); err != nil {
				return err
			}
		}
		if reason != "" {
			stopping.Go(func() { p.Stop(ctx, reason) })
		}
	}
	return nil
}

// whyUserEnded returns the reason why no credential of the process's user can use it again, or "".
func (s *Stopper) whyUserEnded(view *fsm.View, p *Process) (string, error) {
	if auth.Reserved(p.User.Issuer) {
		// Its tokens decide.
		return "", nil
	}
	u, err := view.UserOrNew(0, p.User)
	if err != nil {
		return "", err
	}
	if p.Acquired <= max(u.Revoked, u.Rejected) {
		return "the credentials of its user have ended", nil
	}
	user := exchange.Caller{Principal: p.User}
	if u.Known() {
		user.Method = auth.MethodJWT
	}
	if err := s.c.Binder.BindStored(view, &user); err != nil {
		return "", err
	}
	if s.c.IsBlocked(&user) {
		return "its user is blocked", nil
	}
	return "", nil
}

// needsToken reports whether only a stored API token can reach a process.
func (s *Stopper) needsToken(p *Process) bool {
	if p.Holder.Delegate != 0 {
		return true
	}
	isStatic := slices.ContainsFunc(s.c.Static, func(static auth.Static) bool { return static.Name == p.User.Subject })
	return p.User.Issuer == record.TokenIssuer && !isStatic
}

// whyTokensEnded is like whyUserEnded, for a process that needs one of the given tokens of its user.
func (s *Stopper) whyTokensEnded(view *fsm.View, p *Process, tokens []record.Token) (string, error) {
	reason := "no working token belongs to its holder"
	for _, t := range tokens {
		held := t.Held()
		shares := held.SharesUntil != 0 && held.Holder.OfUser() == p.Holder
		if held.Holder != p.Holder && !shares && !p.PerSession {
			continue
		}
		if p.Acquired <= held.Passed {
			return "somebody else has received a secret of its holder", nil
		}
		works, err := s.c.TokenWorks(view, &t)
		if err != nil {
			return "", err
		}
		if works {
			reason = ""
		}
	}
	return reason, nil
}

func tokensByUser(view *fsm.View) (map[record.Principal][]record.Token, error) {
	tokens := make(map[record.Principal][]record.Token)
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		tokens[t.Principal] = append(tokens[t.Principal], t)
	}
	return tokens, nil
}
