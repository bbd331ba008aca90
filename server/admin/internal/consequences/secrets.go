package consequences

import (
	"bytes"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (c *comparison) compareToken(object *change) error {
	before := objects.RecordOf[record.Token](object.before)
	after := objects.RecordOf[record.Token](object.after)
	newSecret := !bytes.Equal(before.Hash, after.Hash)
	switch {
	case object.before == nil:
	case object.after == nil:
		c.add(adminapi.EffectTokenRevoked, object.ObjectID, "token %s is revoked: its clients lose access, and it cannot be restored", object.Name)
	case newSecret:
		c.add(adminapi.EffectTokenRevoked, object.ObjectID, "the old secret of token %s stops working, and cannot be restored", object.Name)
	}
	if object.after == nil {
		return nil
	}
	if object.before != nil && object.readable {
		c.compareTokenRoles(object, before, after)
	}
	if newSecret && roles.DisconnectsHolder(c.Call, after) {
		return c.disconnectHolder(object, after.Principal)
	}
	return nil
}

func (c *comparison) compareCredential(object *change) error {
	before := objects.RecordOf[record.Credential](object.before)
	if len(before.Secret) > 0 && object.readable {
		c.compareSecret(object, "the secret of credential "+object.Name)
	}
	if !before.HasConnections() {
		return nil
	}
	after := objects.RecordOf[record.Credential](object.after)
	if after.HasConnections() && after.Login.Generation == before.Login.Generation {
		return nil
	}
	return c.disconnectAll(object, before)
}

// compareSecret adds the loss of the secret of an object that has one. what names the secret.
func (c *comparison) compareSecret(object *change, what string) {
	switch {
	case object.after == nil:
		c.add(adminapi.EffectSecretLost, object.ObjectID, "%s is deleted, and a revert cannot restore it", what)
	case c.changesSecret(object):
		c.add(adminapi.EffectSecretLost, object.ObjectID, "%s changes, and a revert cannot restore the old value", what)
	}
}

// changesSecret reports whether the plan changes the secret of an object. For documents it uses the plan's
// own comparison, which does not let a caller without write access test a guess.
func (c *comparison) changesSecret(object *change) bool {
	if c.Single {
		return object.kind.Secret(c.Planner, object.before) != object.kind.Secret(c.Planner, object.after)
	}
	return slices.ContainsFunc(c.Result.Changes, func(planned adminapi.PlannedChange) bool {
		return planned.SecretChanged && planned.Kind == object.Kind && planned.Name == object.Name
	})
}
