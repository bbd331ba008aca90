package server

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const (
	// endedProcessesInterval finds a process that a call has started while its user's access ended.
	endedProcessesInterval = 15 * time.Second

	// pausePerProcess spaces the checks, so that their share of a core does not grow with the processes.
	pausePerProcess = time.Millisecond
)

// stopEndedProcesses stops this node's processes whose holders have lost access, until ctx is done. A process
// would otherwise continue its background work for hours.
func (s *dataPlane) stopEndedProcesses(ctx context.Context) error {
	tick := time.NewTicker(endedProcessesInterval)
	defer tick.Stop()
	for {
		select {
		case <-s.callersChanged:
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		processes := s.upstreams.UserProcesses()
		if len(processes) == 0 {
			continue
		}
		if err := s.stopEnded(ctx, processes); err != nil {
			s.log.Debug("cannot check the users of processes", "error", err)
		}
		if err := wait.Sleep(ctx, time.Duration(len(processes))*pausePerProcess); err != nil {
			return err
		}
	}
}

func (s *dataPlane) stopEnded(ctx context.Context, processes []upstream.UserProcess) error {
	var stopping supervise.Crew
	defer stopping.Wait()
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	var tokens map[record.Principal][]record.Token
	for _, p := range processes {
		reason, err := s.whyUserEnded(view, &p)
		if err != nil {
			return err
		}
		if reason == "" && s.needsToken(&p) {
			if tokens == nil {
				if tokens, err = tokensByUser(view); err != nil {
					return err
				}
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
func (s *dataPlane) whyUserEnded(view *fsm.View, p *upstream.UserProcess) (string, error) {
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
	if err := s.binder().BindStored(view, &user); err != nil {
		return "", err
	}
	if s.access.Now().Blocked(&user) != nil {
		return "its user is blocked", nil
	}
	return "", nil
}

// needsToken reports whether only a stored API token can reach a process.
func (s *dataPlane) needsToken(p *upstream.UserProcess) bool {
	if p.Holder.Delegate != 0 {
		return true
	}
	isStatic := slices.ContainsFunc(s.c.Auth.Static, func(static auth.Static) bool { return static.Name == p.User.Subject })
	return p.User.Issuer == record.TokenIssuer && !isStatic
}

// whyTokensEnded is like whyUserEnded, for a process that needs one of the given tokens of its user.
func (s *dataPlane) whyTokensEnded(view *fsm.View, p *upstream.UserProcess, tokens []record.Token) (string, error) {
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
		works, err := s.tokenWorks(view, &t)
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
