package fsm

import (
	"bytes"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var tokens = newCollection(record.KindToken, collection[record.Token]{
	noun: "token", keyOf: tableToken.textKey, countKey: tableTokenCount.key, max: MaxTokens,
	full: "the limit of %d tokens is reached; revoke unused tokens",
	fields: func(r *record.Token) commonFields {
		return commonFields{r.Name, &r.Created, new(record.LogTime), &r.Revision}
	},
}, func(k *record.Token) { k.Hash, k.KeyID = nil, 0 })

// MaxTokens is the maximum number of API tokens in a scope.
const MaxTokens = 10_000

// PassesRestrictions reports whether an API token inherits the restrictions of creator. The tokens in the
// configuration of a node, and its state directory, pass on none.
func PassesRestrictions(creator record.Principal) bool {
	isStatic := creator.Issuer == record.TokenIssuer && (creator.Subject == "bootstrap" || creator.Subject == "dev")
	return !isStatic && creator != record.DirectoryActor
}

// PutToken creates an API token, or replaces it if it is at IfRevision.
type PutToken struct {
	Token      record.Token `cbor:"1,keyasint"`
	IfRevision uint64       `cbor:"2,keyasint,omitempty"` // 0 to create
}

func (*PutToken) kind() kind { return kindPutToken }

func (c *PutToken) validate() error { return c.Token.Validate() }

func (c *PutToken) apply(t *tx) Outcome {
	k := &c.Token
	return tokens.save(t, k, c.IfRevision, func(old *record.Token) Outcome {
		if k.Expires != 0 && k.Expires <= t.date() {
			return reject(fault.Invalid, "the expiration time of token %s is in the past", quote(k.Name))
		}
		if old != nil { // it can predate the records of holders
			t.retainHolders(new(*old))
		} else if t.count(tableTokenCount.key(t.scope)) >= MaxTokens {
			return accept() // save rejects it, so nothing must be written
		}
		if t.retainHolders(k); old != nil && !bytes.Equal(old.Hash, k.Hash) {
			t.rememberRevoked(old)
		}
		return accept()
	})
}

func (*PutToken) rejections() []rejection { return saveRejections }

// RevokeToken removes an API token.
type RevokeToken struct {
	Name       string `cbor:"1,keyasint"`
	IfRevision uint64 `cbor:"2,keyasint,omitempty"` // 0 matches any
}

func (*RevokeToken) kind() kind { return kindRevokeToken }

func (c *RevokeToken) validate() error { return record.ValidTokenName(c.Name) }

func (c *RevokeToken) apply(t *tx) Outcome {
	old, _ := tokens.find(t, c.Name)
	o := tokens.delete(t, c.Name, c.IfRevision)
	if o.Kind == 0 {
		t.retainHolders(old)
		t.rememberRevoked(old)
		t.remove(tableTokenUsage.textKey(t.scope, c.Name))
	}
	return o
}

// maxRevokedHashes is the number of revoked secrets of declared tokens that a scope remembers.
const maxRevokedHashes = 1_000_000

func revokedHashKey(scope record.Scope, hash []byte) []byte {
	return append(tableRevokedHash.key(scope), hash...)
}

// rememberRevoked records that a command has revoked the secret of a declared token, so that files
// that still have its hash do not bring it back. A plan can remove a token and add it again.
func (t *tx) rememberRevoked(k *record.Token) {
	key, count := revokedHashKey(t.scope, k.Hash), tableRevokedHashCount.key(t.scope)
	if k.Declared && !t.inPlan && t.get(key) == nil && t.count(count) < maxRevokedHashes {
		t.put(key, t.encode(t.now))
		t.addCount(count, 1)
	}
}

// TokenUsers returns the users of all API tokens, and of the former tokens that change events name.
func (v *View) TokenUsers(scope record.Scope) (users map[record.Principal]bool, err error) {
	users = make(map[record.Principal]bool)
	each(v.Tokens(scope, ""), &err, func(t record.Token) { users[t.Principal] = true })
	each(v.Changes(scope, 0), &err, func(event record.ChangeRow) {
		var former record.Token
		if tableID(event.Table) == tableToken && record.Decode(event.Before, &former) == nil {
			users[former.Principal] = true
		}
	})
	return users, err
}

// HashIsRevoked reports whether a command has revoked or replaced the declared token with this hash.
func (v *View) HashIsRevoked(scope record.Scope, hash []byte) (bool, error) {
	return v.read(revokedHashKey(scope, hash), new(record.LogTime))
}

func (*RevokeToken) rejections() []rejection { return deleteRejections }

var keyRings = table[record.KeyRing]{
	key: func(scope record.Scope, _ *record.KeyRing) []byte { return tableKeyRing.key(scope) },
	redact: func(r *record.KeyRing) string {
		r.Sealed = nil
		return onCluster
	},
}

// PutKeyRing stores or replaces the cluster's key ring.
type PutKeyRing struct {
	Ring       record.KeyRing `cbor:"1,keyasint"`
	IfRevision uint64         `cbor:"2,keyasint,omitempty"` // 0 if no key ring is stored yet
}

func (*PutKeyRing) kind() kind { return kindPutKeyRing }

func (c *PutKeyRing) validate() error { return c.Ring.Validate() }

func (c *PutKeyRing) apply(t *tx) Outcome {
	old := keyRings.get(t, tableKeyRing.key(t.scope))
	var revision uint64
	if old != nil {
		revision = old.Revision
	}
	if o, ok := compare(old != nil, "the key ring", revision, c.IfRevision); !ok {
		return o
	}
	c.Ring.Updated, c.Ring.Revision = t.now, t.revision
	keyRings.put(t, old, &c.Ring)
	return accept()
}

func (*PutKeyRing) rejections() []rejection {
	return []rejection{
		{fault.Conflict, "it exists and IfRevision is 0"},
		{fault.NotFound, "it does not exist and IfRevision is not 0"},
		{fault.Precondition, "it is at another revision"},
	}
}
