package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func documentListing(version, description string) string {
	return fmt.Sprintf(`{"document":{"version":%q,"name":"com.example/notes","description":%q,"remotes":[{"type":"sse","url":"https://notes.example"}]}}`, version, description)
}

func TestRegistryNamesAndVersionsAreUnique(t *testing.T) {
	c, team := newCluster(t), adminapi.ApplySpec{Owner: "team", Prune: true, AllowEmpty: true}
	first := documentListing("1.0.0", "Notes & <more>")
	c.fails(secret, applyRequest(team, doc("listing", "a", first), doc("listing", "b", first)), "a and b cannot both have")
	c.apply(team, doc("listing", "a", first))
	if again := c.apply(team, c.export("?owner=team")...); len(again.Changes) > 0 {
		t.Errorf("the export differs: %s", summary(again))
	}
	c.fails(secret, "PUT /v1/listings/b "+first, "a and b cannot both have")
	c.fails(secret, "PUT /v1/listings/b "+strings.Replace(first, "sse", "smtp", 1), "each remote must have")
	c.fails(secret, "PUT /v1/listings/b "+documentListing("latest", "Notes"), "one exact version")
	c.fails(secret, applyRequest(team, doc("listing", "a", documentListing("1.0.0", "Other"))), "cannot change version")
	c.apply(team, doc("listing", "a", documentListing("1.0.1", "Other")))
	c.apply(team, doc("listing", "renamed", first))
	c.fails(secret, applyRequest(team, doc("listing", "x", `{"server":"nope","description":"d"}`)), "does not exist")
}

func TestADelegatedAdministratorCannotPublish(t *testing.T) {
	c := newCluster(t)
	c.must(secret, `POST /v1/access {"roles":[{"name":"lister","permissions":["listings.*"],"resources":["listing/crm"]}]}`)
	c.must(secret, `PUT /v1/listings/hr {"server":"hr","description":"Payroll"}`)
	delegate := c.as("team lister")
	c.fails(delegate, `PUT /v1/listings/crm {"server":"hr","description":"d","public":true}`, "permission denied")
	if list := c.must(delegate, "GET /v1/listings"); strings.Contains(list, "Payroll") {
		t.Errorf("the delegate sees %s", list)
	}
}
