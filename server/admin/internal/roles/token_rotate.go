package roles

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// rotateToken replaces the secret of a token. The caller knows the new secret, so the caller needs
// the roles that creating the token would require, and becomes the token's creator.
func (h *Handlers) rotateToken(ctx context.Context, c *operation.Call, r *adminapi.RotateTokenRequest) (adminapi.Token, adminapi.Info, error) {
	if err := operation.RejectOptions(r.WriteOptions, false, true, operation.Idempotent); err != nil {
		return adminapi.Token{}, adminapi.Info{}, err
	}
	token, renewal, err := h.rotatedToken(ctx, c, r)
	if err != nil {
		return adminapi.Token{}, adminapi.Info{}, err
	}
	revision := cmp.Or(r.IfMatch, token.Revision)
	change := holderOptions{revision: revision, newSecret: !renewal, handOver: r.HandOver, home: r.Home}
	if _, err := h.assignHolder(ctx, c, &token, change); err != nil {
		return adminapi.Token{}, adminapi.Info{}, err
	}
	if _, err := tieToGrants(ctx, c, &token, grantOptions{revision: revision, newSecret: !renewal}); err != nil {
		return adminapi.Token{}, adminapi.Info{}, err
	}
	if !renewal {
		options := adminapi.WriteOptions{IfMatch: revision, Override: r.Override}
		if err := h.disconnectHolder(ctx, c, options, &token); err != nil {
			return adminapi.Token{}, adminapi.Info{}, err
		}
	}
	outcome, info, err := c.Propose(ctx, r.WriteOptions, r, &fsm.PutToken{Token: token, IfRevision: revision})
	if err != nil {
		return adminapi.Token{}, info, err
	}
	c.AwaitIndex(ctx, info.Index)
	token.Revision = outcome.Revision
	return adminapi.TokenOf(&token), info, nil
}

// rotatedToken authorizes r and returns the record to store, at the token's current revision. renewal is true
// if the token retains its secret, so that the caller can already reach everything of its holder.
func (h *Handlers) rotatedToken(ctx context.Context, c *operation.Call, r *adminapi.RotateTokenRequest) (t record.Token, renewal bool, err error) {
	secret, err := h.Tokens.HashToken(r.Name, r.Secret)
	if err != nil {
		return t, false, err
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return t, false, err
	}
	t, err = view.Token(0, r.Name)
	view.Close()
	now := record.LogTimeAt(c.Now())
	switch {
	case fault.Of(err) == fault.NotFound:
		return t, false, fault.As(err).
			WithStep(fault.StepReplaceToken).
			WithHint("to list the API tokens, run: mcpraft token ls; to replace the bootstrap token, change auth.bootstrap_token_file on each node")
	case err != nil:
		return t, false, err
	case r.TTL != 0:
		if err := checkTokenTTL(r.TTL); err != nil {
			return t, false, err
		}
		t.Expires = now.Add(r.TTL.Duration())
	case t.Expires != 0 && t.Expires <= now:
		return t, false, fault.New(fault.Invalid, "cannot rotate token %s: it has expired", r.Name).
			WithHint("to renew it, add --expires with the lifetime that it needs (in the API: ttl)")
	}
	if expiry := c.TokenExpiry(); !expiry.IsZero() { // a delegated token cannot extend its own access
		limit := record.LogTimeAt(expiry)
		t.Expires = min(cmp.Or(t.Expires, limit), limit)
	}
	// A secret that cannot be verified counts as new.
	renewal, _ = h.Tokens.VerifyToken(&t, r.Secret)
	t.Hash = secret.Hash
	t.KeyID = secret.KeyID
	t.Declared = false
	if err := h.authorizeToken(ctx, c, &t, nil, true); err != nil {
		return t, false, err
	}
	if err := h.checkCallerFacts(ctx, c, &t, true); err != nil {
		return t, false, err
	}
	if err := h.checkRenewable(ctx, c, &t); err != nil {
		return t, false, err
	}
	if _, err := h.tieToUser(ctx, c, &t, r.HandOver); err != nil {
		return t, false, err
	}
	t.Creators, err = h.creators(ctx, c)
	return t, renewal, err
}

// DisconnectsHolder reports whether a new secret for t from this caller removes the accounts of the token's user.
func DisconnectsHolder(c *operation.Call, t *record.Token) bool {
	isUser := t.Owned || t.HasOwnName()
	isCaller := t.Principal == c.Caller.Principal && !c.Caller.Delegated
	return isUser && !isCaller
}
