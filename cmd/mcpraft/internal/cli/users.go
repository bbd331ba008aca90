package cli

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// LearnIssuerNames lets a table show issuers by name. If it fails, the table shows their URLs.
func (a *App) LearnIssuerNames(ctx context.Context, c *adminapi.Client) {
	if a.Flags.Output.HasTables() {
		me, _, _ := c.WhoAmI(ctx, &adminapi.WhoAmIRequest{Consistency: adminapi.Any})
		a.Issuers = me.Issuers
	}
}

// RemoveConnections removes the connections of user, or of all users if user is empty. Without
// aliases, it removes them at every upstream.
func RemoveConnections(ctx context.Context, c *adminapi.Client, aliases []string, user string) (total adminapi.RemovedConnections, err error) {
	if len(aliases) == 0 && user != "" {
		total, _, err = c.DisconnectUser(ctx, &adminapi.DisconnectUserRequest{User: user})
		if fault.Of(err) != fault.Forbidden { // a delegated administrator removes them at each upstream
			return total, err
		}
	}
	r := &adminapi.ConnectionsRequest{Consistency: adminapi.Linearizable, User: user, Limit: adminapi.MaxListLimit}
	for more := len(aliases) == 0; more; more = r.After != "" {
		page, _, err := c.Connections(ctx, r)
		if err != nil {
			return total, err
		}
		aliases, r.After = append(aliases, Map(page.Items, func(c adminapi.Connection) string { return c.Upstream })...), page.Next
	}
	for _, alias := range aliases {
		for more := true; more; {
			removed, _, err := c.RemoveConnections(ctx, &adminapi.RemoveConnectionsRequest{Alias: alias, User: user, All: user == ""})
			if err != nil {
				return total, err
			}
			total.Removed, total.Revoked, more = total.Removed+removed.Removed, total.Revoked+removed.Revoked, removed.Removed == adminapi.MaxListLimit
		}
	}
	return total, nil
}
