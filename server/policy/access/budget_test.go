package access

import (
	"fmt"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestCachedPlacesDoNotGrowWithUsersTimesUpstreams(t *testing.T) {
	const users, upstreams = 200, 500
	for everywhere, most := range map[string]int{"cluster": users, "tool/*/search": maxItemSetBytes / partBytes} {
		var grants []record.Grant
		for i := range users {
			grants = append(grants, record.Grant{Subject: user(fmt.Sprint(i)), Role: "user", On: []string{fmt.Sprint("server/s", i), everywhere}})
		}
		p := policyWith(t, nil, grants)
		for i := range users {
			r := p.Of(person(fmt.Sprint(i)))
			for s := range upstreams {
				if got := r.Reaches(fmt.Sprint("s", s), ""); got != (s == i || everywhere != "cluster") {
					t.Fatalf("with %s, user %d reaches s%d: %t", everywhere, i, s, got)
				}
			}
		}
		cached := 0
		for i := range users {
			r := p.Of(person(fmt.Sprint(i)))
			cached += len(r.newItemSets)
			if places := r.itemSets.Load(); places != nil {
				cached += len(*places)
			}
		}
		if cached > most {
			t.Errorf("with %s, %d places are cached, want at most %d", everywhere, cached, most)
		}
	}
}
