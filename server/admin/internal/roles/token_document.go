package roles

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// tokenDocument returns the spec with which an export declares t. The keyed hash of a token that a
// command created is of no use in another cluster, so it is omitted.
func tokenDocument(t *record.Token) any {
	shown := adminapi.TokenOf(t)
	spec := adminapi.TokenDocument{
		KeepSecret: !t.Declared,
		Expires:    shown.Expires,
		ClientID:   t.ClientID,
		Admin:      t.Admin && len(t.Roles) == 0, // roles replace it, and a document cannot have both
		Scopes:     t.Scopes,
		Roles:      shown.Roles,
		Sessions:   shown.Sessions,
	}
	if t.Declared {
		spec.Hash = adminapi.TokenHashPrefix + hex.EncodeToString(t.Hash)
	}
	if !t.HasOwnName() || fsm.IsNamedToken(t) {
		spec.User = &shown.User
	}
	return spec
}

// declaredToken returns the request that d stands for, and its hash, which is nil for keep_secret.
func declaredToken(d *objects.Document) (r *adminapi.CreateTokenRequest, hash []byte, err error) {
	spec := d.Value.(*adminapi.TokenDocument)
	r = &adminapi.CreateTokenRequest{
		Name: d.Name, User: spec.User, ClientID: spec.ClientID, Admin: spec.Admin, Scopes: spec.Scopes, Roles: spec.Roles, Sessions: spec.Sessions,
		HandOver: spec.HandOver, Home: spec.Home,
	}
	if r.LiteralUser = r.User == nil || r.User.Issuer != ""; !r.LiteralUser { // a bare name
		r.User = &adminapi.Principal{Issuer: record.TokenIssuer, Subject: r.User.Subject}
	}
	digits, prefixed := strings.CutPrefix(spec.Hash, adminapi.TokenHashPrefix)
	switch hash, err = hex.DecodeString(digits); {
	case spec.KeepSecret && spec.Hash != "":
		return nil, nil, fault.New(fault.Invalid, "only one of hash and keep_secret can be set")
	case spec.KeepSecret:
		return r, nil, nil
	case err != nil || !prefixed || len(hash) != record.TokenHashBytes:
		return nil, nil, fault.InvalidField("hash", "must be %s and 64 hexadecimal digits", adminapi.TokenHashPrefix).WithHint("%s", offlineTokenHint(d.Name))
	}
	return r, hash, nil
}

func offlineTokenHint(name string) string {
	return "to generate a token, run: mcpraft token create " + shell.Quote(name) + " --offline; copy only its hash, so that the document retains its roles and other settings"
}

func checkTokenDocument(d *objects.Document) error {
	r, _, err := declaredToken(d)
	if err != nil {
		return err
	}
	switch expires := d.Value.(*adminapi.TokenDocument).Expires; {
	case time.Until(expires.Time()) > adminapi.MaxTokenTTL.Duration():
		return fault.InvalidValue("expires", "%v: must be at most 366 days from now; API tokens always expire", expires)
	case expires == 0:
		return fault.New(fault.Invalid, "spec.expires is missing").WithHint("API tokens always expire; give a time such as %s", time.Now().AddDate(0, 3, 0).UTC().Format(time.DateOnly+"T00:00:00Z"))
	}
	t, err := tokenRecord(&r.TokenSpec, nil)
	t.Hash = make([]byte, record.TokenHashBytes)
	for i := 0; err == nil && i < len(r.Roles); i++ {
		held := record.HeldRole{Role: r.Roles[i].Role}
		held.On, err = lookup.ResolveEach(fmt.Sprintf("roles[%d].on", i), r.Roles[i].On, lookup.OfflinePattern)
		t.Roles = append(t.Roles, held)
	}
	return cmp.Or(err, t.Validate())
}

func (h *Handlers) putTokenDocument(p *objects.Planner, d *objects.Document, old *objects.Stored) error {
	r, hash, err := declaredToken(d)
	if err != nil {
		return err
	}
	revoked, err := p.View.HashIsRevoked(0, hash)
	if err != nil {
		return err
	}
	was, expires := objects.RecordOf[record.Token](old), d.Value.(*adminapi.TokenDocument).Expires
	switch {
	case old == nil && (revoked || hash == nil && p.Owners[d.ID()].Owner != ""):
		d.Inactive = true
		p.Warn("token %s was revoked and is not created again; remove its document, or replace its hash", d.Name)
		return nil
	case old != nil && p.Call.HasPassed(expires) && !p.Call.HasPassed(adminapi.TimeAt(was.Expires)) && p.Owners[d.ID()].DriftAt == 0:
		return fault.New(fault.Invalid, "expires is in the past, but the token is valid until %v", adminapi.TimeAt(was.Expires)).
			WithHint("correct the time; to end the token now, run: mcpraft token revoke %s", shell.Quote(d.Name))
	case p.SkipExpired(d, expires):
		return nil
	case old == nil && hash == nil:
		return fault.New(fault.Invalid, "keep_secret is set, but the cluster has no secret to keep").WithHint("%s", offlineTokenHint(d.Name))
	case revoked:
		hash = nil
		p.Warn("token %s keeps its current secret, because the hash in its document was revoked", d.Name)
	}
	r.WriteOptions = old.IfMatch()
	return p.RunWith(adminapi.OpCreateToken, r, func(ctx context.Context, c *operation.Call) error {
		return h.declareToken(ctx, c, r, hash, expires, was)
	})
}

// declareToken is createToken for a document. If hash is nil, the token keeps the secret of old.
func (h *Handlers) declareToken(ctx context.Context, c *operation.Call, r *adminapi.CreateTokenRequest, hash []byte, expires adminapi.Time, old *record.Token) error {
	t, err := tokenRecord(&r.TokenSpec, h.Names.Issuers)
	if err != nil {
		return err
	}
	// A document must not change its meaning when a user signs in, so its address is not resolved.
	warning, err := h.resolveTokenUser(ctx, c, &r.TokenSpec, &t, false)
	if err != nil {
		return err
	}
	t.Hash = hash
	t.Declared = true
	t.Expires = LogTime(expires)
	newSecret := hash != nil && !bytes.Equal(hash, old.Hash)
	if !newSecret {
		t.Hash = old.Hash
		t.KeyID = old.KeyID
		t.Declared = old.Declared
		t.Creators = old.Creators
	}
	var caveat string
	if !newSecret && t.Principal == old.Principal {
		t.Limited = old.Limited
		t.Owned = old.Owned
	} else {
		if caveat, err = h.tieToUser(ctx, c, &t, r.HandOver); err != nil {
			return err
		}
		// The holder of an old secret is not the new user.
		t.Owned = t.Owned && newSecret
	}
	switch limit := c.TokenExpiry(); {
	case !newSecret && adminapi.TimeAt(old.Expires) == expires:
	case !limit.IsZero() && expires.Time().After(limit): // a delegated token cannot extend its own access
		return fault.New(fault.Forbidden, "permission denied: the token would outlast your own token").WithHint("set expires to %v or earlier", adminapi.TimeOf(limit))
	}
	aboutFiles, err := h.prepareToken(ctx, c, r, &t, newSecret)
	if err != nil {
		return err
	}
	if warning := joinWarnings(cmp.Or(warning, caveat), aboutFiles); warning != "" {
		objects.PlanOf(c).Warn("token %s: %s", t.Name, warning)
	}
	_, _, err = c.Propose(ctx, r.WriteOptions, r, &fsm.PutToken{Token: t, IfRevision: r.IfMatch})
	return err
}
