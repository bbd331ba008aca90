package access

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestSplitPreservesEveryDecision(t *testing.T) {
	resources := []string{
		"*", "cluster", "upstream/a", "server/a", "server/ab", "server/a*", "server/desk", "tool/a/get", "tool/b/*", "tool/*/get", "tool/a*/*t",
		"tool/b__put", "prompt/b/get", "prompt/*/put", "resource/a/get*", "resource/*/put",
	}
	random := rand.New(rand.NewPCG(1, 2))
	some := func(least int) (list []string) {
		for _, i := range random.Perm(len(resources))[:least+random.IntN(3)] {
			list = append(list, resources[i])
		}
		return list
	}
	for range 2000 {
		var roles []record.Role
		var grants []record.Grant
		for i := range 1 + random.IntN(2) {
			r := record.Role{Name: fmt.Sprint("r", i), Permissions: []string{record.MayCallTools, record.MayGetPrompts, record.MayReadResources}, Resources: some(1)}
			if random.IntN(3) == 0 {
				r.Resources = append(r.Resources, "!"+resources[3+random.IntN(len(resources)-3)])
			}
			roles, grants = append(roles, r), append(grants, record.Grant{Subject: user("ann"), Role: r.Name, On: some(0)})
		}
		c := person("ann")
		if random.IntN(2) == 0 {
			c = limitedToken(c, record.HeldRole{Role: roles[0].Name, On: some(0)})
		}
		r := policyWith(t, roles, grants).Of(c)
		for _, via := range []string{"", "desk", "a"} {
			common, named := r.Split(via)
			if common == nil {
				common = new(Rights)
			}
			for _, server := range slices.DeleteFunc([]string{"a", "ab", "b", "c"}, func(s string) bool { return slices.Contains(named, s) }) {
				if r.Reaches(server, via) != common.Reaches(server, via) {
					t.Fatalf("Reaches differs for %s via %q under %+v and %+v", server, via, roles, grants)
				}
				for _, item := range []string{"tool/%s/get", "tool/%s/put", "prompt/%s/get", "prompt/%s/put", "resource/%s/get", "resource/%s/put"} {
					a := use(t, fmt.Sprintf(item, server))
					if a.Via = via; r.Sees(a) != common.Sees(a) {
						t.Fatalf("Sees differs for %v via %q under %+v and %+v", a.On, via, roles, grants)
					}
				}
			}
		}
	}
}

func TestManyUsersKeepTheirRightsAndShareTheirWildcards(t *testing.T) {
	const users = 10_000
	var grants []record.Grant
	for i := range users {
		grants = append(grants, record.Grant{Subject: user(fmt.Sprint(i)), Role: "user", On: []string{fmt.Sprint("server/s", i), "tool/*/search"}})
	}
	old := policyWith(t, nil, grants)
	var held []*Rights
	for i := range users {
		held = append(held, old.Of(person(fmt.Sprint(i))))
	}
	now := old.from(0)
	first, _ := held[0].Split("")
	for i, r := range held {
		if now.Of(person(fmt.Sprint(i))) != r {
			t.Fatalf("user %d has other Rights under the same rules", i)
		}
		if common, _ := r.Split(""); common != first {
			t.Fatalf("user %d does not share the wildcard", i)
		}
	}
}

func TestSharingDropsUnusedRights(t *testing.T) {
	s := new(sharing)
	for i := range 10 * minSweep {
		if i%(minSweep/2) == 0 {
			runtime.GC()
		}
		s.same(&Rights{roles: []heldRole{{role: &role{Name: fmt.Sprint(i)}}}})
	}
	if len(s.rights) > 2*minSweep {
		t.Errorf("%d entries remain", len(s.rights))
	}
}

func TestPermissionsAreLimitedInBytes(t *testing.T) {
	const callers, size = 200, 8 << 10
	for when, shared := range map[string]bool{`args.team in caller.groups`: false, fmt.Sprintf(`args.team == "%2000d"`, 0): true} {
		role := record.Role{Name: "team", Permissions: []string{record.MayCallTools}, Resources: []string{"*"}, When: when}
		if err := CheckCondition(when); err != nil {
			t.Fatal(err)
		}
		p := policyWith(t, []record.Role{role}, []record.Grant{{Subject: record.Anyone.String(), Role: "team"}})
		for i, n := 0, 0; n < callers; i++ {
			if c := person("ann", fmt.Sprintf("%*d", size, i)); c.Key()[0]%keyShards == 0 {
				p.Of(c)
				n++
			}
		}
		if s := &p.known[0]; shared && (len(s.rights) != callers || s.bytes > callers*callerBytes+size) || !shared && len(s.rights)*size > shardBytes {
			t.Errorf("shared %v: %d callers are cached in %d bytes", shared, len(s.rights), s.bytes)
		}
	}
}
