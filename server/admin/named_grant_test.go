package admin

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

const (
	allowedResult = `"allowed":true`
	deniedResult  = `"allowed":false`
)

func grantAuditor(subject string) string {
	return "POST /v1/access\n\n" + `{"add":true,"grants":[{"subject":"` + subject + `","role":"auditor","expires":"2099-01-01T00:00:00Z"}]}`
}

func readsAudit(token string) string { return checkAs("audit.read", "token", token) }

// oldToken returns the command with which a cluster below fsm.NamedUsersSince stored a token for a named user.
func oldToken(name, user, creator string) *fsm.PutToken {
	return &fsm.PutToken{Token: record.Token{
		Name:      name,
		Hash:      make([]byte, record.TokenHashBytes),
		Principal: record.Principal{Issuer: record.TokenIssuer, Subject: user},
		Roles:     []record.HeldRole{{Role: record.RoleUser}},
		Creators:  []record.Principal{{Issuer: record.TokenIssuer, Subject: creator}},
		Owned:     true,
	}}
}

func TestAGrantAddsToTheTokensOfANamedUser(t *testing.T) {
	expect := usersFixture(t, oldToken("old", "bob", "bootstrap"))
	expect(tokenFor("", "laptop", "bob", "user"), "201")
	expect(tokenFor("", "dana", "dana", "user"), "201")
	expect("POST /v1/tokens\n\n"+`{"name":"ci"}`, "201")
	expect(grantAuditor("anyone"), "200")
	expect(readsAudit("laptop"), deniedResult)

	for _, subject := range []string{"mcpraft#bob", "user:mcpraft#bob", "token/bob", "token/laptop"} {
		expect(grantAuditor(subject), "200")
		expect(readsAudit("old"), allowedResult, "user:mcpraft#bob")
		expect(readsAudit("laptop"), allowedResult)
		expect(checkAs("audit.read", "user", "bob"), allowedResult)
		expect(readsAudit("dana"), deniedResult)
		expect("GET /v1/access/who?permission=audit.read", `"user:mcpraft#bob"`, "!token/laptop")
		expect("POST /v1/access\n\n"+`{"remove":{"grants":[{"subject":"`+subject+`","role":"auditor"}]}}`, "200")
		expect(readsAudit("laptop"), deniedResult)
	}
	expect(grantAuditor("bob"), "400", "did you mean user:mcpraft#bob?")
	expect(grantAuditor("token/dana"), "200")
	expect(readsAudit("dana"), allowedResult)
	expect(grantAuditor("mcpraft#ci"), "400", "service token", "token roles ci --add")
	expect(grantAuditor("mcpraft#nobody"), "400", "--for 'mcpraft#nobody'")
	expect(grantAuditor("issuer:mcpraft"), "400")

	// A service token stays restricted, also if a named user has its name.
	expect(tokenFor("", "other", "ci", "user"), "201")
	expect(grantAuditor("mcpraft#ci"), "200")
	expect(readsAudit("ci"), deniedResult)
}

func TestADelegateGainsNoGrantsThroughAToken(t *testing.T) {
	issuer := record.Role{Name: "issuer", Permissions: []string{"tokens.*"}, Resources: []string{"*"}}
	expect := usersFixture(t, &fsm.ChangeAccess{PutRoles: []record.Role{issuer}}, oldToken("old", "cy", "desk"))
	const asDelegate = "\n!as desk issuer user"
	expect(tokenFor("", "laptop", "bob", "user"), "201")
	expect(tokenFor(asDelegate, "before", "bob", "user"), "201")
	expect(grantAuditor("mcpraft#bob"), "200", "does not add to the token before")
	expect(tokenFor(asDelegate, "after", "bob", "user"), "201")
	expect(readsAudit("before"), deniedResult)
	expect(readsAudit("after"), deniedResult)
	expect(readsAudit("laptop"), allowedResult)

	rotation := "\n\n" + `{"secret":"` + strings.Repeat("A", 26) + `"}`
	expect("POST /v1/tokens/laptop/rotate"+asDelegate+rotation, "200")
	expect(readsAudit("laptop"), deniedResult)
	expect("POST /v1/tokens/laptop/rotate"+rotation, "200")
	expect(readsAudit("laptop"), allowedResult)

	expect(grantAuditor("mcpraft#cy"), "409", "mcpraft token rotate old")
	expect("POST /v1/tokens/old/rotate"+rotation, "200")
	expect(grantAuditor("mcpraft#cy"), "200")
}

func TestAReusedNameInheritsNoGrants(t *testing.T) {
	expect := usersFixture(t)
	expect(tokenFor("", "first", "bob", "user"), "201")
	expect(grantAuditor("mcpraft#bob"), "200")
	expect(tokenFor("", "second", "bob", "user"), "201")
	expect("DELETE /v1/tokens/first", "200")
	expect(readsAudit("second"), allowedResult)
	expect("DELETE /v1/tokens/second", "200")
	expect(strings.Replace(tokenFor("", "handed", "bob", "user"), `{"name"`, `{"hand_over":true,"name"`, 1), "201")
	expect(readsAudit("handed"), allowedResult)

	expect("DELETE /v1/tokens/handed", "200")
	expect(tokenFor("", "next", "bob", "user"), "201", "were removed (roles: auditor)")
	expect(readsAudit("next"), deniedResult)
}

func TestGrantsToNamedUsersWaitForTheClusterVersion(t *testing.T) {
	replica := solo.NewAt(t, fsm.NamedUsersSince-1)
	f := newFixture(t, replica)
	f.send(t, tokenFor("", "laptop", "bob", "user"))
	view, _, err := replica.Read(t.Context(), raftnode.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	if stored, err := view.Token(0, "laptop"); err != nil || stored.Grants != record.GrantsUnchecked {
		t.Errorf("got %+v, %v", stored, err)
	}

	marked := oldToken("phone", "bob", "bootstrap")
	marked.Token.Grants = record.GrantsAdded
	grant := &fsm.ChangeAccess{PutGrants: []record.Grant{{Subject: "user:mcpraft#bob", Role: record.RoleUser}}}
	for _, command := range []fsm.Command{marked, grant} {
		if version, _ := fsm.Needs(&fsm.Proposal{Command: command}); version != fsm.NamedUsersSince {
			t.Errorf("%T needs cluster version %d", command, version)
		}
	}
}
