package fsm

import (
	"cmp"
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on connections.
const (
	MaxConnections     = 200_000 // in a scope
	MaxConnectionBatch = 256     // in one command
)

var connections = table[record.Connection]{
	key: func(scope record.Scope, c *record.Connection) []byte { return connectionKey(scope, c.Key) },
	redact: func(c *record.Connection) string {
		*c = record.Connection{Key: c.Key, Scopes: c.Scopes, Created: c.Created, Upstream: c.Upstream}
		if c.Key.Credential == record.IssuerCredential {
			return onUser(c.Key.User)
		}
		return "upstream/" + c.Upstream
	},
}

func connectionKey(scope record.Scope, k record.ConnectionKey) []byte {
	return tableConnection.textKey(scope, k.Encode())
}

func (t *tx) connection(k record.ConnectionKey) *record.Connection {
	return connections.get(t, connectionKey(t.scope, k))
}

// Connection returns the connection with the given key. The caller must check Connection.ValidFor.
func (v *View) Connection(scope record.Scope, k record.ConnectionKey) (record.Connection, error) {
	return viewRecord[record.Connection](v, "a connection for credential "+quote(k.Credential), connectionKey(scope, k))
}

// Connections lists the connections of a credential, or of all credentials if it is empty, in the
// order of their keys. If behind is not nil, the list starts after that key.
func (v *View) Connections(scope record.Scope, credential string, behind *record.ConnectionKey) iter.Seq2[record.Connection, error] {
	lower := tableConnection.key(scope)
	if credential != "" {
		lower = appendPart(lower, credential)
	}
	upper := prefixEnd(lower)
	if behind != nil {
		lower = after(connectionKey(scope, *behind))
	}
	return viewRecords[record.Connection](v, lower, upper)
}

// PutConnection stores the result of a login.
type PutConnection struct {
	Connection record.Connection `cbor:"1,keyasint"`
	Catalog    bool              `cbor:"2,keyasint,omitempty"` // list the credential's upstreams with this connection
	Profile    *record.Profile   `cbor:"3,keyasint,omitempty"` // required for record.IssuerCredential
}

func (*PutConnection) kind() kind { return kindPutConnection }

func (c *PutConnection) validate() error {
	if (c.Profile != nil) != (c.Connection.Key.Credential == record.IssuerCredential) {
		return fault.New(fault.Invalid, "invalid connection: only a connection to the identity provider has a profile, and requires it")
	}
	return cmp.Or(c.Connection.Validate(), c.Profile.Validate())
}

func (c *PutConnection) apply(t *tx) Outcome {
	given := &c.Connection
	of, _ := t.credential(given.Key.Credential)
	fits := of != nil && of.Kind != record.CredentialExchange && given.ValidFor(of) && of.Login.Personal != (given.Key.User == record.Principal{})
	if !fits && c.Profile == nil {
		return reject(fault.Precondition, "credential %s has changed since the login began; log in again", quote(given.Key.Credential))
	}
	old := t.connection(given.Key)
	if old == nil {
		if t.count(tableConnectionCount.key(t.scope)) >= MaxConnections {
			return reject(fault.Quota, "the limit of %d connections is reached; an administrator can remove some with mcpraft connections rm", MaxConnections)
		}
		t.addCount(tableConnectionCount.key(t.scope), 1)
	}
	stored := &record.Connection{
		Key: given.Key, Generation: given.Generation, Tokens: given.Tokens, Scopes: given.Scopes, Upstream: given.Upstream,
		Login: t.revision, Version: t.revision, Created: t.now, Used: t.now,
	}
	if given.Key.User == (record.Principal{}) && t.meta.ClusterVersion >= OffboardingSince {
		stored.By = t.actor
	}
	t.applyProfile(stored, c.Profile)
	if connections.put(t, old, stored); of == nil {
		return accept()
	}
	now := *of
	now.Login.ClientRejected = 0
	if c.Catalog {
		now.Login.Catalog = given.Key.User
	}
	if now.Login.Catalog == given.Key.User { // both are zero for a shared connection
		now.Updated = t.now // makes the leader list the upstreams again
	}
	t.updateCredential(of, &now)
	return accept()
}

func (*PutConnection) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "the credential is gone, has another generation, or is not of this user's kind"},
		{fault.Quota, "the limit is reached"},
	}
}

// updateCredential stores the state that logins and refreshes keep in a credential. Only a new
// catalog account is audited, and changes the revision.
func (t *tx) updateCredential(old, now *record.Credential) {
	switch {
	case now.Login.Catalog != old.Login.Catalog:
		now.Revision = t.revision
		credentials.put(t, old, now)
	case now.Updated != old.Updated, now.Login.ClientRejected != old.Login.ClientRejected:
		t.put(credentials.key(t.scope, now), t.encode(now))
	}
}

// A ConnectionAt names a connection as it was at one login.
type ConnectionAt struct {
	Key   record.ConnectionKey `cbor:"1,keyasint"`
	Login uint64               `cbor:"2,keyasint"`
}

// RemoveConnections removes connections. It skips those that are gone or have a newer login.
// Removing a user's connection to the identity provider ends the user's sign-ins.
type RemoveConnections struct {
	Connections []ConnectionAt `cbor:"1,keyasint"`
}

func (*RemoveConnections) kind() kind { return kindRemoveConnections }

func (c *RemoveConnections) validate() error {
	for _, at := range c.Connections {
		if err := at.Key.Validate(); err != nil {
			return err
		}
	}
	return checkConnectionBatch(len(c.Connections))
}

func checkConnectionBatch(n int) error {
	if n == 0 || n > MaxConnectionBatch {
		return fault.New(fault.Invalid, "invalid batch of %d connections: must have 1 to %d", n, MaxConnectionBatch)
	}
	return nil
}

func (c *RemoveConnections) apply(t *tx) Outcome {
	for _, at := range c.Connections {
		if old := t.connection(at.Key); old != nil && old.Login == at.Login {
			connections.remove(t, old)
			t.addCount(tableConnectionCount.key(t.scope), -1)
			if at.Key.Credential == record.IssuerCredential {
				t.removeUser(at.Key.User)
			}
		}
	}
	return accept()
}

func (*RemoveConnections) rejections() []rejection { return nil }

// A ConnectionUpdate is a change to a connection that does not replace its tokens.
type ConnectionUpdate struct {
	Key          record.ConnectionKey `cbor:"1,keyasint"`
	Used         bool                 `cbor:"2,keyasint,omitempty"`
	WantedScopes []string             `cbor:"3,keyasint,omitempty"` // nil leaves them unchanged

	// Resealed holds the tokens of Version under a newer key. It is ignored at another version.
	Resealed []byte `cbor:"4,keyasint,omitempty"`
	Version  uint64 `cbor:"5,keyasint,omitempty"`
}

// UpdateConnections applies updates, and skips connections that are gone. It does not change
// Connection.Version, so a refresh in flight still succeeds.
type UpdateConnections struct {
	Updates []ConnectionUpdate `cbor:"1,keyasint"`
}

func (*UpdateConnections) kind() kind { return kindUpdateConnections }

func (c *UpdateConnections) validate() error {
	for _, u := range c.Updates {
		result := record.Connection{Key: u.Key, WantedScopes: u.WantedScopes, Tokens: record.Tokens{Sealed: orPlaceholder(u.Resealed)}}
		if err := result.Validate(); err != nil {
			return err
		}
	}
	return checkConnectionBatch(len(c.Updates))
}

// orPlaceholder lets Connection.Validate check a change that leaves the tokens as they are.
func orPlaceholder(sealed []byte) []byte {
	if len(sealed) == 0 {
		return []byte{0}
	}
	return sealed
}

func (c *UpdateConnections) apply(t *tx) Outcome {
	for _, u := range c.Updates {
		old := t.connection(u.Key)
		if old == nil {
			continue
		}
		now := *old
		if u.Used {
			now.Used = t.now
		}
		if len(u.WantedScopes) > 0 {
			now.WantedScopes = u.WantedScopes
		}
		if len(u.Resealed) > 0 && u.Version == old.Version {
			now.Tokens.Sealed = u.Resealed
		}
		connections.put(t, old, &now)
	}
	return accept()
}

func (*UpdateConnections) rejections() []rejection { return nil }
