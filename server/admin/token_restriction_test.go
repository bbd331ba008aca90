package admin

import (
	"reflect"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestARemovalNeverWidensAToken(t *testing.T) {
	const (
		lastRole     = "keep at least one role"
		lastResource = "keep at least one resource"
		restrict     = `PUT /v1/tokens/bot/roles {"roles":[{"role":"user","on":["server/crm"]}]}`
	)
	expires := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	declare := func(fields string) string {
		return applyRequest(adminapi.ApplySpec{Adopt: true}, doc("token", "bot", `{"keep_secret":true,"expires":"`+expires+`"`+fields+`}`))
	}
	for _, admin := range []string{"false", "true"} {
		c := newCluster(t)
		restriction := c.change(addCRM, `POST /v1/tokens {"name":"bot","admin":`+admin+`}`, restrict)
		want := c.export("")
		for request, message := range map[string]string{
			`PUT /v1/tokens/bot/roles {"roles":[]}`:                        lastRole,
			`PUT /v1/tokens/bot/roles {}`:                                  lastRole,
			`PUT /v1/tokens/bot/roles {"roles":[{"role":"user","on":[]}]}`: lastResource,
			declare(`,"admin":` + admin):                                   lastRole,
			declare(`,"roles":[]`):                                         lastRole,
			declare(`,"roles":[{"role":"user","on":[]}]`):                  lastResource,
			revertOf(restriction):                                          lastRole,
		} {
			c.fails(secret, request, message)
		}
		if got := c.export(""); !reflect.DeepEqual(got, want) {
			t.Errorf("the export is %s, want %s", got, want)
		}
		c.apply(adminapi.ApplySpec{Adopt: true, DryRun: true}, want...)
		c.must(secret, `PUT /v1/tokens/bot/roles {"roles":[{"role":"user"}]}`)
	}
}

func TestARemovalNeverWidensAGrant(t *testing.T) {
	const grant = `POST /v1/access {"grants":[{"subject":"corp#al","role":"user"`
	c := newCluster(t)
	c.change(addCRM, grant+`,"on":["server/crm"]}]}`)
	c.fails(secret, grant+`,"on":[]}]}`, "keep at least one resource")
	emptied := doc("grant", "", `{"subject":"corp#al","role":"user","on":[]}`)
	c.fails(secret, applyRequest(adminapi.ApplySpec{Adopt: true}, emptied), "keep at least one resource")
	c.must(secret, grant+`}]}`)
}
