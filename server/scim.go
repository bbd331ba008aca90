package server

import (
	"net/http"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/oauth"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/front"
	"github.com/mcpraft/mcpraft/server/internal/identity/scim"
)

// scimEndpoints returns the handler for SCIM on the MCP port, or nil if no issuer provisions.
func (s *dataPlane) scimEndpoints() front.SCIMHandler {
	var issuers []scim.Issuer
	for _, i := range s.c.Auth.Issuers {
		if i.SCIM != nil {
			entra := oauth.IsEntraTenant(i.Issuer)
			issuers = append(issuers, required(scim.Issuer{
				Name: i.Name, ID: i.PrincipalIssuer(), Tokens: i.SCIM.Tokens, InvalidGroupReason: i.InvalidGroupReason, Entra: entra,
				SharedGroupNames: i.SCIM.Groups == auth.SCIMGroupsByExternalID || entra && i.SCIM.Groups == "", // the first synchronization precedes the setting
			}))
		}
	}
	if issuers == nil {
		return nil
	}
	server := scim.New(required(scim.Config{Replica: s.node, Issuers: issuers, PublicURL: s.publicURL(), Logger: s.log}))
	return func(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request, authenticated func(record.Principal)) int {
		return server.Serve(scim.Call{Writer: w, Request: r, Path: path, RequestID: q.ID, Origin: record.Origin{Address: q.Remote, Agent: q.Agent}, Authenticated: authenticated})
	}
}
