package policy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// TestEachPartOfAGrantEndsAtItsOwnTime grants and revokes at random. The model holds one end for each resource.
func TestEachPartOfAGrantEndsAtItsOwnTime(t *testing.T) {
	withoutGrants(t, func(t *testing.T, c *company) {
		seed, _ := seedRange(t)
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		calls := map[string]string{"crm__echo": "c crm__echo@", "crm__count": "c crm__count@", "server/wiki": "c wiki__echo@"}
		choices := []string{"crm__echo", "crm__count", "server/wiki", "crm__echo,crm__count", "crm__count,server/wiki"}
		ends := make(map[string]time.Time)
		c.tokens = map[string]string{"c": c.tokens["c"]}
		for range 20 {
			on := choices[random.IntN(len(choices))]
			lasts := []time.Duration{0, 15 * time.Second, 15 * time.Second, 45 * time.Second, 45 * time.Second, 75 * time.Second, 100 * time.Hour}[random.IntN(7)]
			command := "auth grant user corp#c --on " + on
			if lasts == 0 {
				on, _, _ = strings.Cut(on, ",")
				command = "auth revoke user corp#c --on " + on
			} else if lasts < time.Hour {
				command += " --for " + lasts.String()
			}
			end := time.Now().Add(lasts)
			_, stderr, code := c.Run(strings.Fields(command)...)
			if t.Log(command, code); code != 0 && lasts != 0 {
				t.Fatal(stderr)
			}
			for resource := range strings.SplitSeq(on, ",") {
				if code == 0 && (lasts == 0 || end.After(ends[resource])) {
					ends[resource] = end
				}
			}
			time.Sleep(10 * time.Second)
			allowed := c.callAll()
			for resource, call := range calls {
				if left := time.Until(ends[resource]); left.Abs() > 2*time.Second && slices.Contains(allowed, call) != (left > 0) {
					t.Fatalf("%s has %v left, but the allowed calls are %q", resource, left, allowed)
				}
			}
		}
	})
}

func TestPartsOfAGrantInFilesRevertsAndReviews(t *testing.T) {
	withoutGrants(t, func(t *testing.T, c *company) {
		soon := time.Now().Add(time.Minute).Format(time.RFC3339)
		file := companyFile + "\n" + `grant - {"role":"user","subject":"user:corp#p","on":["crm__echo"],"expires":"` + soon + `","also":[{"on":["crm__count"]},{"on":["wiki"],"expires":"` + soon + `"}]}`
		c.apply(file, "")
		c.Says(0, "auth can-i wiki__echo --as corp#p")
		c.Says(0, "auth review -o csv", "#p,user,server/wiki,", time.Now().Format(",2006-01-02T"))
		c.Says(0, "export --kind grant", "also:")
		time.Sleep(time.Minute + settlingTime)
		if plan, err := c.diff(c.admin, file); err != nil || len(plan.Changes) > 0 {
			t.Errorf("time has changed the plan: %v, %v", plan.Changes, err)
		}
		c.Must("auth", "revoke", "user", "corp#p", "--force")
		c.apply(file, "")
		c.Says(0, "auth can-i crm__count --as corp#p")
		c.Says(1, "auth can-i crm__echo --as corp#p")

		c.MustAll("auth grant user corp#q --on crm__echo --for 1m", "auth grant user corp#q --on crm__count --for 1h", "auth revoke user corp#q")
		time.Sleep(time.Minute + settlingTime)
		var events adminapi.AuditPage
		c.RunJSON(&events, "audit", "ls", "--changes", "--limit", "1")
		c.Says(0, "audit revert --yes "+events.Items[0].ID)
		c.Says(0, "auth can-i crm__count --as corp#q")
		c.Says(1, "auth can-i crm__echo --as corp#q")
		c.Says(0, "auth grant user corp#q --on crm__count --for 1m", "no changes", "retains that access")

		c.Says(0, "auth grant user corp#q --for 5m", "+ on all resources of the role until")
		var holders []string
		for r := (&adminapi.WhoRequest{Permission: "tools.call", On: "crm__count", Limit: 1}); r.After != "" || holders == nil; {
			page, _, err := c.admin.Who(c.ctx, r)
			c.check(err)
			holders, r.After = append(holders, page.Items[0].Subject), page.Next
		}
		if n := strings.Count(fmt.Sprint(holders), "#q"); n != 2 {
			t.Errorf("the pages of who-can have %d of 2 parts: %q", n, holders)
		}
		c.Says(0, "auth revoke user corp#q --on *")
		c.Says(0, "auth can-i crm__count --as corp#q")
		c.Says(1, "auth can-i wiki__echo --as corp#q")
	})
}

func TestADelegateNeedsEveryPartOfAGrant(t *testing.T) {
	withoutGrants(t, func(t *testing.T, c *company) {
		c.MustAll("auth roles put lead --permissions access.* --on role/user", "auth grant lead corp#a", "auth grant user corp#a --on server/crm",
			"auth grant user corp#a --on server/wiki --for 1h", "auth grant user corp#q --on server/crm", "auth grant user corp#q --on server/desk --for 1h")
		change := func(add bool, subject, on string) error {
			spec := adminapi.GrantSpec{Subject: subject, Role: "user", On: []string{"crm__echo"}}
			spec.Also = []adminapi.GrantPart{{On: []string{on}, Expires: adminapi.TimeOf(time.Now().Add(time.Minute))}}
			_, _, err := c.adminAs(c.sign("a", adminAudience)).ChangeAccess(c.ctx, &adminapi.ChangeAccessRequest{Add: add, Grants: []adminapi.GrantSpec{spec}})
			return err
		}
		c.check(change(false, "user:corp#p", "crm__count"))
		c.check(change(true, "user:corp#q", "crm__count"))
		if change(true, "user:corp#p", "server/wiki") == nil {
			t.Error("a delegate has passed on a temporary part")
		}
		if change(false, "user:corp#q", "crm__count") == nil {
			t.Error("a delegate has replaced a part that they cannot revoke")
		}
	})
}

func TestUsageOfOneGroup(t *testing.T) {
	withCompany(t, func(t *testing.T, c *company) {
		c.Must("audit", "settings", "--usage", "users")
		c.callAll()
		for _, group := range []string{"sales", "corp#sales", "group:" + issuer + "#sales"} {
			if out := c.Must("usage", "--group", group, "--by", "user,group", "-o", "csv"); strings.Count(out, "\n") != 2 || strings.Contains(out, "support") {
				t.Errorf("%s:\n%s", group, out)
			}
		}
		c.Says(0, "usage --group sails", "total: 0 calls", "No caller in this period had that group")
		c.Says(2, "usage --group sales --by day", "recorded by month")
	})
}
