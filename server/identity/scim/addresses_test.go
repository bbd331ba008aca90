package scim

import (
	"fmt"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
)

func TestALookupByAddressReadsOnlyItsUsers(t *testing.T) {
	w := newWorld(t)
	for i := range 100 {
		w.user(fmt.Sprint("u", i))
	}
	cost := func(filter string) float64 {
		return testing.AllocsPerRun(1, func() { w.expect(200, filtered("/Users", filter), "", `"totalResults":1}`) })
	}
	byName := cost(`userName eq "u7" and emails[type eq "work"].value co "u7@x.example"`)
	for _, filter := range []string{`emails[type eq "work"].value eq "U7@x.example"`, `emails.value eq "u7@x.example"`, `emails eq "u7@x.example"`} {
		if got := cost(filter); got > 1.2*byName {
			t.Errorf("%s: %v allocations, and %v by userName", filter, got, byName)
		}
	}
}

func TestALookupByAddressFollowsChanges(t *testing.T) {
	w := newWorld(t)
	find := func(address string, total int) {
		t.Helper()
		w.expect(200, filtered("/Users", `emails.value eq "`+address+`"`), "", fmt.Sprintf(`"totalResults":%d}`, total))
	}
	find("ann@x.example", 0)
	ann := w.user("ann")
	find("ann@x.example", 1)
	w.expect(201, "POST /Users", `{"userName":"unlinked","emails":[{"value":"Ann@x.example"},{"value":"ann@x.example"}]}`)
	find("ann@x.example", 2)
	w.expect(200, "PUT /Users/"+ann, `{"userName":"ann","externalId":"Ann@corp.example","emails":[{"value":"new@x.example"}]}`)
	find("ann@x.example", 1)
	find("new@x.example", 1)
	w.expect(204, "DELETE /Users/"+ann, "")
	find("new@x.example", 0)

	index := &w.server.directories["corp"].addresses
	w.user("bob")
	clear(index.pending) // a restore does not name the users
	w.server.Changed([]fsm.Change{{Kind: fsm.ChangedAll}})
	find("bob@x.example", 1)
}
