package roles

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

func (h *Handlers) tokenKind() *objects.Kind {
	return objects.Collection[record.Token, adminapi.Token]{
		Pattern: record.PatternToken,
		Ops:     adminapi.ObjectOps{Put: adminapi.OpCreateToken, List: adminapi.OpTokens, Show: adminapi.OpToken, Remove: adminapi.OpRevokeToken},
		Get:     (*fsm.View).Token, All: (*fsm.View).Tokens, Size: tokenSize, Convert: adminapi.TokenOf,
		Identify: func(r *record.Token) (string, uint64) { return r.Name, r.Revision },
		Removal: func(name string, ifRevision uint64) fsm.Command {
			return &fsm.RevokeToken{Name: name, IfRevision: ifRevision}
		},
		Document: tokenDocument, GuardRemove: operation.Confined,
		Summarize: func(_ context.Context, c *operation.Call, view *fsm.View, items []adminapi.Token) (err error) {
			for i := 0; i < len(items) && err == nil; i++ {
				err = h.markDisabled(c, view, &items[i])
			}
			return err
		},
		Detail: func(_ context.Context, c *operation.Call, view *fsm.View, _ *record.Token, shown *adminapi.Token) error {
			return h.markDisabled(c, view, shown)
		},
		BeforeRemove: func(ctx context.Context, c *operation.Call, _ string) (func(uint64), error) {
			return func(index uint64) { c.AwaitIndex(ctx, index) }, nil
		},
	}.Declare(&objects.Kind{Check: checkTokenDocument, Put: h.putTokenDocument})
}

// markDisabled sets shown.Disabled and shown.Delegated.
func (h *Handlers) markDisabled(c *operation.Call, view *fsm.View, shown *adminapi.Token) error {
	t, err := view.Token(0, shown.Name)
	if err != nil {
		return err
	}
	holder := auth.HolderOf(&t)
	shown.Delegated = holder.Delegated
	u, err := view.UserOrNew(0, t.Principal)
	if err != nil {
		return err
	}
	if err := h.Names.Binder.BindUser(view, &u, &holder); err != nil {
		return err
	}
	lockout := holder.Lockout(nil)
	switch {
	case auth.IsRevoked(view, &u, &t):
		shown.Disabled = "revoked"
	case lockout.Standing == exchange.Unprovisioned:
		shown.Disabled = adminapi.UserUnprovisioned
	case lockout.Standing == exchange.Rejected:
		shown.Disabled = adminapi.UserRejected
	case lockout.Standing == exchange.Unconfirmed:
		shown.Disabled = "unconfirmed"
	case lockout.Denies():
		shown.Disabled = adminapi.UserDeactivated
	case c.Access.Now().StoredBlock(&holder) != nil:
		shown.Disabled = "blocked"
	}
	return nil
}

func (h *Handlers) createToken(ctx context.Context, c *operation.Call, r *adminapi.CreateTokenRequest) (none adminapi.CreatedToken, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, false, true, "the secret of a token is shown only once"); err != nil {
		return none, info, err
	}
	ttl := cmp.Or(r.TTL, adminapi.DefaultTokenTTL)
	if err := checkTokenTTL(ttl); err != nil {
		return none, info, err
	}
	token, err := tokenRecord(&r.TokenSpec, h.Names.Issuers)
	if err != nil {
		return none, info, err
	}
	warning, err := h.resolveTokenUser(ctx, c, &r.TokenSpec, &token, true)
	if err != nil {
		return none, info, err
	}
	caveat, err := h.tieToUser(ctx, c, &token, r.HandOver)
	if err != nil {
		return none, info, err
	}
	secret, err := h.Tokens.NewToken(r.Name)
	if err != nil {
		return none, info, operation.InvalidName(err)
	}
	token.Hash = secret.Hash
	token.KeyID = secret.KeyID
	token.Expires = record.LogTimeAt(c.Now()).Add(ttl.Duration())
	if expiry := c.TokenExpiry(); !expiry.IsZero() { // a delegated token cannot extend its own access
		token.Expires = min(token.Expires, record.LogTimeAt(expiry))
	}
	aboutFiles, err := h.prepareToken(ctx, c, r, &token, true)
	if err != nil {
		return none, info, err
	}
	outcome, info, err := c.Propose(ctx, r.WriteOptions, r, &fsm.PutToken{Token: token, IfRevision: r.IfMatch})
	if err != nil {
		return none, info, err
	}
	c.AwaitIndex(ctx, info.Index)
	return adminapi.CreatedToken{
		Name: r.Name, Token: secret.Text, Expires: adminapi.TimeOf(token.Expires.Time()), Revision: outcome.Revision,
		Warning: joinWarnings(cmp.Or(warning, caveat), aboutFiles),
	}, info, nil
}

func joinWarnings(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "; " + second
}

// tokenRecord converts spec, except for its roles and its lifetime. issuers is as in Config.
func tokenRecord(spec *adminapi.TokenSpec, issuers map[string]string) (t record.Token, err error) {
	t = record.Token{
		Name: spec.Name, Principal: record.Principal{Issuer: auth.TokenIssuer, Subject: spec.Name}, ClientID: spec.ClientID, Admin: spec.Admin, Scopes: spec.Scopes,
	}
	if t.Sessions, err = record.ParseBackend(spec.Sessions); err != nil {
		return t, err
	}
	if spec.Admin && len(spec.Roles) > 0 {
		return t, fault.New(fault.Invalid, "admin cannot be used with roles: the roles define all of a token's permissions").
			AtField("admin").
			WithHint("omit admin, or assign the admin role")
	}
	if spec.User != nil {
		if spec.User.Issuer == record.NodeIssuer {
			return t, fault.InvalidField("user", "the issuer \"node\" is reserved for cluster nodes")
		}
		t.Principal = record.Principal(*spec.User)
		if url, ok := issuers[spec.User.Issuer]; ok { // otherwise a block of the user would not match the token
			t.Principal.Issuer = url
		}
	}
	return t, nil
}

// prepareToken adds the roles of r, the creators and the holder to t, and authorizes t. A token whose secret is not
// new retains its creators, so that blocking them still disables it. The first result is a warning, or "".
func (h *Handlers) prepareToken(ctx context.Context, c *operation.Call, r *adminapi.CreateTokenRequest, t *record.Token, newSecret bool) (string, error) {
	if err := h.authorizeToken(ctx, c, t, r.Roles, r.IfMatch != 0); err != nil {
		return "", err
	}
	if err := h.checkCallerFacts(ctx, c, t, newSecret); err != nil {
		return "", err
	}
	grants := grantOptions{revision: r.IfMatch, forUser: r.User != nil, newSecret: newSecret, handOver: r.HandOver}
	if !newSecret {
		if _, err := tieToGrants(ctx, c, t, grants); err != nil {
			return "", err
		}
		return h.assignHolder(ctx, c, t, holderOptions{revision: r.IfMatch})
	}
	if err := h.checkRenewable(ctx, c, t); err != nil {
		return "", err
	}
	creators, err := h.creators(ctx, c)
	if err != nil {
		return "", err
	}
	t.Creators = creators
	warning, err := h.assignHolder(ctx, c, t, holderOptions{revision: r.IfMatch, newSecret: true, handOver: r.HandOver, home: r.Home})
	if err != nil {
		return "", err
	}
	aboutGrants, err := tieToGrants(ctx, c, t, grants)
	if err != nil {
		return "", err
	}
	if warning != "" && aboutGrants != "" {
		warning += "; "
	}
	return warning + aboutGrants, h.disconnectHolder(ctx, c, r.WriteOptions, t)
}

// checkRenewable returns an error if a new secret for t would not work. A token retains its creation
// time, which authentication compares with the revocation of its user.
func (h *Handlers) checkRenewable(ctx context.Context, c *operation.Call, t *record.Token) error {
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return err
	}
	return n.Read(func(view *fsm.View) error {
		old, err := view.Token(0, t.Name)
		if fault.Of(err) == fault.NotFound {
			return nil
		} else if err != nil {
			return err
		}
		u, err := view.UserOrNew(0, t.Principal)
		if err == nil && auth.IsRevoked(view, &u, &old) {
			return fault.New(fault.Conflict, "cannot issue a new secret for token %s: all tokens of its user were revoked", t.Name).
				WithHint("run mcpraft token revoke %s, and create the token again with the same --for, --role, --scope and --expires (see mcpraft token ls first)", t.Name)
		}
		return err
	})
}

func checkTokenTTL(ttl adminapi.Duration) error {
	if ttl < adminapi.DurationOf(time.Second) || ttl > adminapi.MaxTokenTTL {
		return fault.InvalidValue("ttl", "%v: must be between 1s and %v; API tokens always expire", ttl, adminapi.MaxTokenTTL)
	}
	return nil
}

// creators returns the creators of a token that the caller creates, followed by the earlier creators.
func (h *Handlers) creators(ctx context.Context, c *operation.Call, earlier ...record.Principal) ([]record.Principal, error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any) // authorizeToken has caught up
	if err != nil {
		return nil, err
	}
	defer view.Close()
	h.Names.FlushUsers(ctx, c) // the token inherits the caller's groups and addresses from the caller's record
	var chain []record.Principal
	for _, creator := range slices.Concat([]record.Principal{c.Caller.Principal}, c.Caller.Creators, earlier) {
		if !slices.Contains(chain, creator) {
			chain = append(chain, creator)
		}
	}
	if len(chain) > record.MaxTokenCreators && c.IsAdmin() { // tokens that replace each other
		if chain, err = shortenChain(view, chain); err != nil {
			return nil, err
		}
	}
	if len(chain) <= record.MaxTokenCreators {
		return chain, nil
	}
	return nil, fault.New(fault.Forbidden, "cannot create a token: a chain of tokens that create tokens has at most %d creators", record.MaxTokenCreators).
		WithHint("use a token that a person or the bootstrap token created")
}

// roleExists returns an error unless the role exists, or the current plan creates it.
func roleExists(n *lookup.Resolver, policy *access.Policy, role string) error {
	if record.IsBuiltIn(role) || policy.IsBuiltInApprover(role) || planDeclaresRole(n, role) {
		return nil
	}
	err := n.Read(func(view *fsm.View) error {
		_, err := view.Role(0, role)
		return err
	})
	if fault.Of(err) != fault.NotFound {
		return err
	}
	roles, _, _ := policy.Rules()
	return noRole(n.Call, role, roles)
}

func planDeclaresRole(n *lookup.Resolver, name string) bool {
	return objects.PlanOf(n.Call) != nil && objects.PlanOf(n.Call).Declared[record.ObjectID{Kind: record.KindRole, Name: name}] != nil
}

// authorizeToken adds roles to t. It returns an error unless the caller is allowed to give all
// roles of t and to create tokens for t's user. replaces is false if an existing token is a conflict.
func (h *Handlers) authorizeToken(ctx context.Context, c *operation.Call, t *record.Token, roles []adminapi.HeldRole, replaces bool) error {
	policy, _, err := c.Rules(ctx, adminapi.ReadOptions{})
	if err != nil {
		return err
	}
	c.Rights = policy.Of(&c.Caller)
	terms, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return err
	}
	added, err := resolveRoles(terms, roles)
	if err != nil {
		return err
	}
	for _, held := range added {
		held.BuiltIn = policy.IsBuiltInApprover(held.Role) && !planDeclaresRole(terms, held.Role)
		t.Roles = append(t.Roles, held)
	}
	if replaces {
		if err := checkStaysRestricted(ctx, c, t, roles); err != nil {
			return err
		}
	}
	for _, held := range tokenRoles(t) {
		if err := cmp.Or(mayGive(c, policy, held), roleExists(terms, policy, held.Role), mayGiveUntil(c, held.Role, t.Expires)); err != nil {
			return err
		}
	}
	if t.Principal == c.Caller.Principal || c.IsAdmin() {
		return nil
	}
	if t.Principal == (record.Principal{Issuer: auth.TokenIssuer, Subject: t.Name}) {
		// The name of a token is also a user name, which another team may already use.
		others, err := terms.Tokens(func(other *record.Token) bool {
			return other.Principal == t.Principal && !c.AllowedAny(operation.TokenNamed(other.Name), c.Route.Op.Op)
		})
		if err != nil || len(others) == 0 && !slices.Contains(h.Names.Standing, t.Principal) {
			return err
		}
	}
	backing := c.Rights.Backing(c.Act(c.Route.Op.Name, operation.TokenNamed(t.Name)))
	return c.Require(backing, c.Route.Op.Name, operation.SubjectNamed(record.UserOf(t.Principal).String()))
}

func (h *Handlers) putTokenRoles(ctx context.Context, c *operation.Call, r *adminapi.PutTokenRolesRequest) (adminapi.Receipt, adminapi.Info, error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	token, err := view.Token(0, r.Name)
	view.Close()
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	token.Roles = nil
	if err := h.authorizeToken(ctx, c, &token, r.Roles, true); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	put := &fsm.PutToken{Token: token, IfRevision: cmp.Or(r.IfMatch, token.Revision)}
	receipt, info, err := c.Write(ctx, r.WriteOptions, r, put)
	if err != nil {
		return adminapi.Receipt{}, info, err
	}
	c.AwaitIndex(ctx, info.Index)
	return receipt, info, nil
}

func tokenSize(t *record.Token) int {
	return 256 + 2*record.MaxPrincipal*len(t.Creators) + len(t.ClientID) + len(t.Principal.Issuer) + len(t.Principal.Subject) + len(t.Scopes)*record.MaxName + rolesSize(t.Roles)
}

func rolesSize(roles []record.HeldRole) (n int) {
	for _, h := range roles {
		n += 64 + len(h.Role)
		for _, on := range h.On {
			n += 8 + len(on)
		}
	}
	return n
}

// Tokens creates the secrets of API tokens, and stores nothing. *keyring.KeyRing implements it.
type Tokens interface {
	NewToken(name string) (keyring.Secret, error)
	// HashToken returns the stored form of a secret.
	HashToken(name, secret string) (keyring.Secret, error)
	// VerifyToken reports whether secret is the secret of t.
	VerifyToken(t *record.Token, secret string) (bool, error)
}

// disconnectHolder removes the connections of the user that the API token t is, unless that user
// made the request. Otherwise an administrator could reach them by replacing the token's secret.
// It does nothing if writing t at revision would fail.
func (h *Handlers) disconnectHolder(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, t *record.Token) error {
	if !DisconnectsHolder(c, t) {
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	old, err := operation.Optional(view.Token(0, t.Name))
	if view.Close(); err != nil || old.Revision != o.IfMatch {
		return err
	}
	if _, err := c.CheckOwners(ctx, o, &fsm.PutToken{Token: *t}); err != nil {
		return err
	}
	return objects.BeforeCommit(ctx, c, func(ctx context.Context, c *operation.Call) error {
		_, err := h.Connections.RemoveUser(ctx, t.Principal, c.Proposer(new(adminapi.Info)))
		return err
	})
}
