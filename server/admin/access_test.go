package admin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func rulesClient(t *testing.T, f *fixture) *adminapi.Client {
	t.Helper()
	server := httptest.NewServer(f.api)
	t.Cleanup(server.Close)
	client, err := adminapi.New(adminapi.Config{Addrs: []string{server.Listener.Addr().String()}, Token: secret})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func TestAdministratorsWhoChangeRulesAtOnceAllSucceed(t *testing.T) {
	client := rulesClient(t, newFixture(t, solo.New(t)))
	const many = 8
	var crew sync.WaitGroup
	for i := range many {
		crew.Go(func() {
			_, _, err := client.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{
				Add: true, Grants: []adminapi.GrantSpec{{Subject: "anyone", Role: "user", On: []string{fmt.Sprintf("server/s%d", i)}}},
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	crew.Wait()
	all, _, err := client.Access(t.Context(), &adminapi.AccessRequest{})
	if err != nil || len(all.Grants) != 1 || len(all.Grants[0].On) != many {
		t.Errorf("grants = %+v, %v", all.Grants, err)
	}
}

func TestRulesThatFillSeveralPagesAreReadWhole(t *testing.T) {
	f := newFixture(t, solo.New(t))
	client := rulesClient(t, f)
	change := new(adminapi.ChangeAccessRequest)
	const many = 3000
	for i := range many {
		change.Grants = append(change.Grants, adminapi.GrantSpec{Subject: fmt.Sprintf("user:corp#person-%05d", i), Role: "user"})
	}
	if _, _, err := client.ChangeAccess(t.Context(), change); err != nil {
		t.Fatal(err)
	}
	if first := f.do(t, http.MethodGet, "/v1/access", "").Body.String(); !strings.Contains(first, `"next":"`) {
		t.Error("all of it is on one page")
	}
	all, _, err := client.Access(t.Context(), &adminapi.AccessRequest{})
	if err != nil || len(all.Grants) != many || len(all.Roles) != 6 {
		t.Fatalf("%d grants, %d roles, %v", len(all.Grants), len(all.Roles), err)
	}
	for i, g := range all.Grants {
		if want := fmt.Sprintf("user:https://id.example.com#person-%05d", i); g.Subject != want {
			t.Fatalf("grant %d is of %s, want %s", i, g.Subject, want)
		}
	}
}

func TestTheLastAdministratorGoesOnlyByForce(t *testing.T) {
	f := newFixture(t, solo.New(t), func(c *Config, _ *History) { c.Standing = nil })
	client := rulesClient(t, f)
	change := func(c adminapi.AccessChange) error {
		_, _, err := client.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{AccessChange: c})
		return err
	}
	held := adminapi.HeldRole{Role: "admin"}
	alice := adminapi.GrantSpec{Subject: "user:corp#alice", HeldRole: held}
	narrow := adminapi.GrantSpec{Subject: "user:corp#alice", Role: "admin", On: []string{"server/crm"}}
	if err := change(adminapi.AccessChange{Grants: []adminapi.GrantSpec{alice}}); err != nil {
		t.Fatal(err)
	}
	removal := adminapi.AccessChange{Remove: adminapi.AccessRemoval{Grants: []adminapi.RemovedGrant{{Subject: alice.Subject, HeldRole: held}}}}
	for what, c := range map[string]adminapi.AccessChange{
		"a revocation": removal, "a narrower grant": {Grants: []adminapi.GrantSpec{narrow}}, "a block": {Blocks: []adminapi.BlockSpec{{Subject: alice.Subject}}},
	} {
		if err := change(c); fault.Of(err) != fault.Conflict || !strings.Contains(fault.As(err).Hint, "--force") {
			t.Errorf("%s of the last administrator: %v", what, err)
		}
	}
	if _, _, err := client.CreateToken(t.Context(), &adminapi.CreateTokenRequest{Name: "ops", Admin: true}); err != nil {
		t.Fatal(err)
	}
	if err := change(removal); err != nil {
		t.Errorf("with an API token that administers: %v", err)
	}
	if _, _, err := client.RevokeToken(t.Context(), &adminapi.RevokeTokenRequest{Name: "ops"}); err != nil {
		t.Fatal(err)
	}
	if err := change(adminapi.AccessChange{Grants: []adminapi.GrantSpec{alice}}); err != nil {
		t.Fatal(err)
	}
	removal.Force = true
	if err := change(removal); err != nil {
		t.Errorf("by force: %v", err)
	}
}

func TestATokenIsForThePersonWhomItsIssuerByNameMeans(t *testing.T) {
	f := newFixture(t, solo.New(t))
	client := rulesClient(t, f)
	if _, _, err := client.CreateToken(t.Context(), &adminapi.CreateTokenRequest{Name: "laptop", User: &adminapi.Principal{Issuer: "corp", Subject: "alice"}}); err != nil {
		t.Fatal(err)
	}
	token, _, err := client.Token(t.Context(), &adminapi.TokenRequest{Name: "laptop"})
	if err != nil || token.User.Issuer != "https://id.example.com" {
		t.Errorf("the token is for %+v, %v", token.User, err)
	}
}

// Refusals of all nodes are put together, and a node that is silent is named.
func TestTheReviewHasWhatOtherNodesRefused(t *testing.T) {
	f := newFixture(t, solo.New(t))
	alice := record.Principal{Issuer: "https://id.example.com", Subject: "alice"}
	f.refused = []Refusal{
		{Who: alice, Permission: "tools.call", On: "tool/crm/delete", Times: 2, Last: 5000, Passed: true},
		{Who: alice, Permission: "tools.call", On: "tool/crm/delete", Times: 3, Last: 4000, Passed: true},
	}
	for i, node := range []string{solo.Node, "away"} {
		id := record.ID{byte(i + 1)}
		f.replica.(*solo.Replica).Must(t, record.Principal{Issuer: record.NodeIssuer, Subject: node}, &fsm.PutMember{Member: record.Member{Node: node, Disk: id, Process: id, PeerAddr: node + ":1"}})
	}
	review, _, err := rulesClient(t, f).Review(t.Context(), &adminapi.ReviewRequest{})
	if err != nil || len(review.Items) != 2 || !slices.Equal(review.Silent, []string{"away"}) {
		t.Fatalf("review = %+v, %v", review, err)
	}
	if got := review.Items[1].Refused; len(got) != 1 || got[0].Times != 5 || got[0].Last != 5000 || !got[0].Passed {
		t.Errorf("refused = %+v", got)
	}
}

// What people type in place of a rule is answered with what they meant.
func TestAMistakeInARuleIsAnsweredWithWhatWasMeant(t *testing.T) {
	client := rulesClient(t, newFixture(t, solo.New(t)))
	for _, mistake := range []struct{ subject, on, hint string }{
		{"group:sales", "", "group:corp#sales?"},
		{"sales", "", "group:corp#sales?"},
		{"email:alice@example.org", "", "email:corp#alice@example.org?"},
		{"token/ci", "", "mcpraft token roles NAME --add ROLE"},
		{"anyone", "server/crm/search", "tool/crm/search?"},
	} {
		grant := adminapi.GrantSpec{Subject: mistake.subject, Role: "user"}
		if mistake.on != "" {
			grant.On = []string{mistake.on}
		}
		_, _, err := client.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{Grants: []adminapi.GrantSpec{grant}})
		if fault.Of(err) != fault.Invalid || !strings.HasSuffix(fault.As(err).Hint, mistake.hint) {
			t.Errorf("%s %s: %v, hint %q", mistake.subject, mistake.on, err, fault.As(err).Hint)
		}
	}
}

func TestWhoCanSaysOnWhatATokenHasItsRole(t *testing.T) {
	client := rulesClient(t, newFixture(t, solo.New(t)))
	on := []string{"server/crm"}
	if _, _, err := client.CreateToken(t.Context(), &adminapi.CreateTokenRequest{Name: "ci", Roles: []adminapi.HeldRole{{Role: "user", On: on}}}); err != nil {
		t.Fatal(err)
	}
	who, _, err := client.Who(t.Context(), &adminapi.WhoRequest{Permission: "tools.call", On: "server/crm"})
	if at := slices.IndexFunc(who.Items, func(h adminapi.Holder) bool { return h.Subject == "token/ci" }); at < 0 || !slices.Equal(who.Items[at].On, on) {
		t.Errorf("who = %+v, %v", who.Items, err)
	}
}

// People type that in place of a URL, and read it.
func TestWhoAmISaysWhatTheNodeCallsItsIssuers(t *testing.T) {
	me, _, err := rulesClient(t, newFixture(t, solo.New(t))).WhoAmI(t.Context(), &adminapi.WhoAmIRequest{})
	if err != nil || me.Issuers["corp"] != "https://id.example.com" {
		t.Errorf("issuers = %v, %v", me.Issuers, err)
	}
}

func TestARuleAboutNothingThatIsListedIsRemarkedOn(t *testing.T) {
	f := newFixture(t, solo.New(t))
	f.lists(t, "crm", []datadriven.CmdArg{{Key: "tools", Vals: []string{"search", "delete_account"}}})
	client := rulesClient(t, f)
	for resource, note := range map[string]string{
		"!crm__delete_acount": "did you mean delete_account?",
		"!crm__remove_*":      "check the spelling",
		"!crm__delete_*":      "",
		"server/crn":          "did you mean crm?",
	} {
		done, _, err := client.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{DryRun: true, Roles: []adminapi.RoleSpec{{
			Name: "reader", Permissions: []string{"tools.call"}, Resources: []string{"server/crm", resource},
		}}})
		if said := strings.Join(done.Notes, "\n"); err != nil || !strings.HasSuffix(said, note) || (note == "") != (said == "") {
			t.Errorf("%s: %q, %v; want %q", resource, said, err, note)
		}
	}
}

func TestCanITakesAGroupAsRulesNameIt(t *testing.T) {
	client := rulesClient(t, newFixture(t, solo.New(t)))
	if _, _, err := client.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{
		Grants: []adminapi.GrantSpec{{Subject: "group:corp#sales", Role: "user"}},
	}); err != nil {
		t.Fatal(err)
	}
	for _, group := range []string{"sales", "corp#sales", "group:corp#sales", "group:https://id.example.com#sales"} {
		answer, _, err := client.Explain(t.Context(), &adminapi.ExplainRequest{Permission: "tools.call", On: "server/crm", As: &adminapi.Somebody{User: "corp#alice", Groups: []string{group}}})
		if err != nil || !answer.Allowed {
			t.Errorf("%s: %+v, %v", group, answer, err)
		}
	}
}

func TestWhoCanReadsOnlyTheRolesThatTokensHold(t *testing.T) {
	client := rulesClient(t, newFixture(t, solo.New(t)))
	for i := range 50 {
		spec := adminapi.TokenSpec{Name: fmt.Sprint("app", i), Roles: []adminapi.HeldRole{{Role: "user", On: []string{"server/files"}}}}
		if _, _, err := client.CreateToken(t.Context(), &adminapi.CreateTokenRequest{TokenSpec: spec}); err != nil {
			t.Fatal(err)
		}
	}
	cost := func() float64 {
		return testing.AllocsPerRun(1, func() {
			if _, _, err := client.Who(t.Context(), &adminapi.WhoRequest{Permission: "tools.call", On: "server/crm"}); err != nil {
				t.Error(err)
			}
		})
	}
	few, change := cost(), adminapi.AccessChange{}
	for i := range 100 {
		change.Roles = append(change.Roles, adminapi.RoleSpec{Name: fmt.Sprint("role", i), Permissions: []string{"tools.call"}, Resources: []string{"server/crm"}})
	}
	if _, _, err := client.ChangeAccess(t.Context(), &adminapi.ChangeAccessRequest{AccessChange: change}); err != nil {
		t.Fatal(err)
	}
	if many := cost(); many > 1.5*few {
		t.Errorf("100 unused roles raise the allocations from %v to %v", few, many)
	}
}
