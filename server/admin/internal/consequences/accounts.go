package consequences

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// disconnectHolder adds the accounts of the user whose token gets a new secret.
func (c *comparison) disconnectHolder(object *change, user record.Principal) error {
	var servers items
	for credential, err := range c.Base.Credentials(0, "") {
		if err != nil {
			return err
		}
		if !credential.HasConnections() {
			continue
		}
		connection, err := operation.Optional(c.Base.Connection(0, record.ConnectionKey{Credential: credential.Name, User: user}))
		if err != nil {
			return err
		}
		if !connection.ValidFor(&credential) {
			continue
		}
		aliases, visible, err := c.accountsVisibleAt(credential.Name)
		if err != nil {
			return err
		}
		if visible {
			servers.addName(cmp.Or(operation.AbbreviateList(aliases), "credential "+credential.Name))
		}
	}
	holder := "the user of token " + object.Name
	if servers.count > 0 {
		c.addItems(adminapi.EffectAccountsDisconnected, object.ObjectID, servers, "%s loses %s, which only a new sign-in restores", holder, servers.counted("connected account"))
	}
	if object.before != nil && !c.Call.AllowedAny(operation.AllUpstreams, adminapi.OpConnections) {
		// This must not depend on whether such accounts exist.
		c.add(adminapi.EffectOther, object.ObjectID, "%s also loses any connected accounts that you are not allowed to see", holder)
	}
	return nil
}

// disconnectAll adds the accounts of a credential that is removed or gets another destination.
func (c *comparison) disconnectAll(object *change, credential *record.Credential) error {
	var accounts items
	for connection, err := range c.Base.Connections(0, credential.Name, nil) {
		switch {
		case err != nil:
			return err
		case !connection.ValidFor(credential):
		case accounts.isFull():
			accounts.count++
		default:
			accounts.add(c.userItem(connection.Key.User, "the shared account"))
		}
	}
	if accounts.count == 0 {
		return nil
	}
	aliases, visible, err := c.accountsVisibleAt(credential.Name)
	if err != nil {
		return err
	}
	if !visible {
		// A caller who can change a credential also learns this from the rejection of an unconfirmed change.
		c.add(adminapi.EffectAccountsDisconnected, object.ObjectID, "credential %s loses its connected accounts, which only a new sign-in restores", object.Name)
		return nil
	}
	where := cmp.Or(operation.AbbreviateList(aliases), "credential "+object.Name)
	c.addItems(adminapi.EffectAccountsDisconnected, object.ObjectID, accounts, "this disconnects %s at %s, which only a new sign-in restores", accounts.counted("account"), where)
	return nil
}

// accountsVisibleAt reports whether the caller is allowed to list the accounts of a credential, and returns the
// upstreams at which it can.
func (c *comparison) accountsVisibleAt(credential string) (aliases []string, visible bool, err error) {
	users, err := c.Base.Referrers(record.ObjectID{Kind: record.KindCredential, Name: credential})
	if err != nil {
		return nil, false, err
	}
	for _, user := range users {
		if user.Kind == record.KindUpstream && c.Call.AllowedAny(operation.UpstreamNamed(user.Name), adminapi.OpConnections) {
			aliases = append(aliases, user.Name)
		}
	}
	return aliases, len(aliases) > 0 || c.Call.AllowedAny(operation.AllUpstreams, adminapi.OpConnections), nil
}
