package roles

import (
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// This file keeps an API token from shedding the restrictions of its creators.

// checkCallerFacts denies a delegate a token that differs from its origin in a fact that a guardrail reads.
// The origin is the delegate, or the stored token if its secret remains. A delegate who changes whom an
// existing secret stands for becomes a creator of t.
func (h *Handlers) checkCallerFacts(ctx context.Context, c *operation.Call, t *record.Token, newSecret bool) error {
	if c.IsAdmin() {
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any) // authorizeToken has caught up
	if err != nil {
		return err
	}
	defer view.Close()
	own := record.Token{Principal: c.Caller.Principal, ClientID: c.Caller.ClientID, Scopes: c.Caller.Scopes}
	if !newSecret {
		if own, err = view.Token(0, t.Name); err != nil {
			return err
		}
		if own.Principal != t.Principal || own.ClientID != t.ClientID || !slices.Equal(own.Scopes, t.Scopes) {
			if t.Creators, err = h.creators(ctx, c, append(own.Creators, own.Principal)...); err != nil {
				return err
			}
		}
	}
	if err := checkUntainted(view, &own, t); err != nil {
		return err
	}
	// A condition can also restrict one client or scope, so omitting a token's is a choice too. A person's
	// client and scopes for the admin API say nothing about the person's calls.
	canOmit := newSecret && c.Caller.Method == auth.MethodJWT
	var chosen []string
	if t.ClientID != own.ClientID && (t.ClientID != "" || !canOmit) {
		chosen = append(chosen, "caller.client")
	}
	if !includesAll(own.Scopes, t.Scopes) || !canOmit && !includesAll(t.Scopes, own.Scopes) {
		chosen = append(chosen, "caller.scopes")
	}
	if chosen == nil {
		return nil
	}
	for o, err := range view.Objects(0, record.GuardrailKind, "") {
		if err != nil {
			return err
		}
		spec, err := o.Decode()
		if err != nil {
			return err
		}
		if g := spec.(*record.Guardrail); !g.Observe && (g.External() || condition.New(g.When).Reads(chosen...)) {
			hint := "create a token without a client and scopes"
			if !canOmit {
				hint = fmt.Sprintf("give it the client %q and the scopes %q", own.ClientID, own.Scopes)
			}
			return fault.New(fault.Forbidden, "permission denied: a guardrail reads the client or the scopes of its callers, so token %s could avoid it", t.Name).
				WithHint("%s, or ask an administrator", hint)
		}
	}
	return nil
}

func includesAll(list, items []string) bool {
	return !slices.ContainsFunc(items, func(item string) bool { return !slices.Contains(list, item) })
}

// checkUntainted returns an error if t would lack a taint of its origin.
func checkUntainted(view *fsm.View, origin, t *record.Token) error {
	if origin.Principal == t.Principal && origin.ClientID == t.ClientID {
		return nil
	}
	stored, err := view.Taints(0, record.TaintKey{User: origin.Principal, Client: origin.ClientID})
	if live := stored.Live(view.Meta().LogTime); len(live) > 0 {
		return fault.New(fault.Forbidden, "permission denied: token %s would avoid the taint %s of %s", t.Name, live[0].Name, origin.Principal).
			WithHint("try again after %v, or ask an administrator", adminapi.TimeAt(view.Date(live[0].Expires)))
	}
	return err
}

// shortenChain removes the newest creators that are only tokens, until chain fits. It retains both ends,
// every person, and every creator that a rule names.
func shortenChain(view *fsm.View, chain []record.Principal) ([]record.Principal, error) {
	retained := make(map[record.Principal]bool)
	subjects, err := view.RuleSubjects(0)
	if err != nil {
		return nil, err
	}
	for _, s := range subjects {
		retained[s.Principal()] = true
	}
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		if t.Principal.Subject != t.Name { // a person without an identity provider
			retained[t.Principal] = true
		}
	}
	for i := 1; i < len(chain)-1 && len(chain) > record.MaxTokenCreators; {
		if p := chain[i]; p.Issuer != record.TokenIssuer || retained[p] {
			i++
		} else {
			chain = slices.Delete(chain, i, i+1)
		}
	}
	return chain, nil
}
