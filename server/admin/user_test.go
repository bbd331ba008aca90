package admin

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

var thisNode = record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}

func seenAs(subject, name, email string, groups ...string) fsm.Observation {
	return fsm.Observation{
		User: record.Principal{Issuer: "https://id.example.com", Subject: subject}, Groups: groups,
		Identity: record.Identity{Name: name, Email: email, Status: record.EmailVerified, Issued: record.LogTimeAt(time.Unix(1, 0))},
	}
}

// usersFixture returns a function that sends a request, and expects each text in the response. A text
// that starts with ! must be absent.
func usersFixture(t *testing.T, commands ...fsm.Command) func(request string, want ...string) {
	replica := solo.New(t)
	f := newFixture(t, replica)
	replica.Must(t, thisNode, &fsm.ObserveUsers{Observations: []fsm.Observation{
		seenAs("u1", "Alice Example", "alice@example.org", "sales"), seenAs("u2", "Alice <alice@example.org>", "alice@example.org"), seenAs("u3", "Bob Ünal", "bob@example.org"),
	}})
	for _, c := range commands {
		f.api.state.AwaitRules(t.Context(), replica.Must(t, thisNode, c).Index)
	}
	return func(request string, want ...string) {
		t.Helper()
		got := strings.NewReplacer(`\u003c`, "<", `\u003e`, ">").Replace(f.send(t, request))
		for _, text := range want {
			if text, absent := strings.CutPrefix(text, "!"); strings.Contains(got, text) == absent {
				t.Errorf("%s\ngot  %s\nwant %s (absent = %t)", request, got, text, absent)
			}
		}
	}
}

func TestUsersAreFoundAndShownByName(t *testing.T) {
	expect := usersFixture(t)
	expect("GET /v1/users?q=ALICE", `"Alice Example <alice@example.org>"`, `"Alice ‹alice@example.org› (corp#u2)"`, "!Bob")
	expect("GET /v1/users?q=%C3%BCnal", "Bob", "!Alice")
	expect("GET /v1/users?q=https", `"items":[]`)
	expect("GET /v1/users?limit=2", `"next"`, "!Bob")
	expect("GET /v1/users/profile?user=corp%23u2", `"email_owner":{"issuer":"https://id.example.com","subject":"u1"}`)
	expect("POST /v1/sessions\n\n"+`{"id":"SESSION-ONE","user":{"issuer":"https://id.example.com","subject":"u3"}}`, "201")
	for _, user := range []string{"bob", "BOB@example.org", "u3", "email:corp%23bob@example.org"} {
		expect("GET /v1/sessions?user="+user, "Bob Ünal <bob@example.org>")
	}
	expect("GET /v1/sessions?user=alice", "400", "several users")
	expect("DELETE /v1/sign-ins?user=bob", "400", "verified address")

	const viewer = "\n!as v viewer"
	expect("GET /v1/sessions"+viewer, `"u3"`, "!Bob")
	expect("GET /v1/users"+viewer, "403")
	expect("GET /v1/sessions?user=bob@example.org"+viewer, "403")
	expect("GET /v1/sessions?user=nobody@example.org"+viewer, "403")
	expect("GET /v1/me\n!as https://id.example.com#u3", "Bob Ünal")
}

func TestRulesByAddressApplyToItsOwner(t *testing.T) {
	expect := usersFixture(t)
	canI := func(user string, want ...string) {
		t.Helper()
		expect("POST /v1/access/explain\n\n"+`{"permission":"status","as":{"user":"`+user+`"}}`, want...)
	}
	const yes, no = `"allowed":true`, `"allowed":false`
	expect("POST /v1/access\n\n"+`{"grants":[{"subject":"Alice@example.org","role":"viewer"}]}`, "email:https://id.example.com#alice@example.org", "!warning")
	canI("corp#u1", yes)
	canI("corp#u2", no)
	canI("corp#bob", no, "no known user")
	expect("POST /v1/users/release\n\n"+`{"address":"alice@example.org"}`, `"to":{"issuer":"https://id.example.com","subject":"u2"}`, "grant viewer")
	canI("corp#u1", no)
	canI("corp#u2", yes)
	expect("POST /v1/access\n\n"+`{"grants":[{"subject":"group:corp#sales","role":"viewer"}]}`, "200")
	canI("corp#u1", yes)

	expect("POST /v1/access\n\n"+`{"blocks":[{"subject":"corp#bob"}]}`, "may block nobody", "email:corp#bob@example.org")
	expect("POST /v1/access\n\n"+`{"blocks":[{"subject":"bob@example.org"}]}`, "200", "!warning")
	expect("POST /v1/users/release\n\n"+`{"address":"bob@example.org"}`, "409", "it is blocked")
	expect("POST /v1/audit/erase\n\n"+`{"user":"bob@example.org"}`, "block email:")
	expect("GET /v1/users?q=u3", `"state":"blocked"`, "!Bob", "!bob@")
}

func TestOffboardingRemovesWhatAUserHolds(t *testing.T) {
	expect := usersFixture(t, renamed("u2", "other@example.org"))
	const asAlice, offboard = "\n!as https://id.example.com#u1", "POST /v1/users/offboard"
	expect("POST /v1/access\n\n"+`{"grants":[{"subject":"corp#u1","role":"admin"},{"subject":"alice@example.org","role":"user"},{"subject":"corp#u3","role":"user"}]}`, "200")
	expect("POST /v1/tokens\n\n"+`{"name":"laptop","user":{"issuer":"corp","subject":"u1"}}`, "201")
	expect("POST /v1/tokens"+asAlice+"\n\n"+`{"name":"ci"}`, "201")
	expect("POST /v1/sessions"+asAlice+"\n\n"+`{"id":"SESSION-ONE"}`, "201")
	expect(offboard+asAlice+"\n\n"+`{"user":"alice@example.org"}`, "409", "block yourself")
	expect(offboard+"\n\n"+`{"user":"corp#alice"}`, "404")
	expect(offboard+"\n\n"+`{"user":"token/ci"}`, "400")
	held := []string{`"sessions":1`, `"tokens":["laptop"]`, `"stopped_tokens":["ci"]`, "admin to user:", "user to email:", "!u3", `"unfinished":[]`}
	expect(offboard+"\n\n"+`{"user":"alice@example.org","dry_run":true}`, held...)
	expect(offboard+"\n\n"+`{"user":"alice@example.org","reason":"left"}`, held...)
	expect(offboard+"\n\n"+`{"user":"alice@example.org"}`, `"sessions":0`, `"tokens":[]`, `"grants":[]`)
	expect("GET /v1/users/profile?user=alice@example.org", `"state":"offboarded"`, `"reason":"left"`)
	expect("GET /v1/users/profile?user=corp%23u2", `"state":"active"`)
}

func renamed(subject, email string) fsm.Command {
	o := seenAs(subject, "", email)
	o.Identity.Issued++
	return &fsm.ObserveUsers{Observations: []fsm.Observation{o}}
}

func TestAChangeByARecycledAddressIsAmbiguous(t *testing.T) {
	expect := usersFixture(t, renamed("u1", "new@example.org"))
	expect("POST /v1/users/offboard\n\n"+`{"user":"alice@example.org"}`, "400", "corp#u1, corp#u2")
	expect("DELETE /v1/sign-ins?user=alice@example.org", "400", "corp#u1, corp#u2")
	expect("POST /v1/users/release\n\n"+`{"address":"alice@example.org"}`, "200")
	expect("POST /v1/users/offboard\n\n"+`{"user":"alice@example.org"}`, "200", `"u2"`)
}

func TestOffboardingCoversFormerIssuerIDs(t *testing.T) {
	expect := usersFixture(t, &fsm.RecordIssuer{Name: "corp", ID: "https://old.example"},
		&fsm.PutToken{Token: record.Token{Name: "laptop", Declared: true, Hash: make([]byte, 32), Principal: record.Principal{Issuer: "https://old.example", Subject: "u3"}}})
	expect("POST /v1/users/offboard\n\n"+`{"user":"bob@example.org"}`, `"tokens":["laptop"]`)
	expect("GET /v1/tokens/laptop", "404")
}

func TestARestrictionNamesTheIDUnderAnotherSubjectClaim(t *testing.T) {
	expect := usersFixture(t, &fsm.RecordIssuer{Name: "corp", ID: "https://id.example.com", Claim: "oid"})
	expect("POST /v1/access\n\n"+`{"blocks":[{"subject":"corp#u3"}]}`, "200", "!claims.subject")
	expect("POST /v1/users/offboard\n\n"+`{"user":"corp#u2"}`, "200", "also that of corp#u1")
	expect("POST /v1/access\n\n"+`{"blocks":[{"subject":"corp#u1"}]}`, "200", "!claims.subject")
	expect("POST /v1/access\n\n"+`{"blocks":[{"subject":"corp#u2"}]}`, "200", "!claims.subject")
}

func TestRevocationsCoverSpellingsThatWereNeverSeen(t *testing.T) {
	expect := usersFixture(t, renamed("Sam@example.org", "sam@example.org"),
		&fsm.PutToken{Token: record.Token{Name: "laptop", Admin: true, Declared: true, Hash: make([]byte, 32), Principal: seenAs("SAM@example.org", "", "").User}},
		&fsm.SignOutUser{User: seenAs("Sam@example.org", "", "").User, All: true})
	expect("POST /v1/access/explain\n\n"+`{"permission":"status","as":{"token":"laptop"}}`, `"allowed":false`, "revoked")
	expect("POST /v1/access\n\n"+`{"grants":[{"subject":"corp#sam@EXAMPLE.org","role":"viewer"}]}`, "200")
	expect("POST /v1/users/offboard\n\n"+`{"user":"corp#Sam@example.org"}`, `"tokens":["laptop"]`, "viewer to user:")
}

func TestAnExceptedUserCannotBeBlockedByAnotherName(t *testing.T) {
	expect := usersFixture(t)
	expect("POST /v1/access\n\n"+`{"roles":[{"name":"desk","permissions":["access.*"],"resources":["subject/*","!subject/corp#u3","!subject/corp#Sam@example.org"]}]}`, "200")
	for subject, status := range map[string]string{"corp#u1": "200", "corp#u3": "403", "email:corp#bob@example.org": "403", "corp#sam@example.org": "403"} {
		expect("POST /v1/access\n!as d desk\n\n"+`{"blocks":[{"subject":"`+subject+`"}]}`, status)
	}
}

func TestAnErasureCoversAQueuedObservation(t *testing.T) {
	late := seenAs("u4", "Zelda", "z@example.org")
	expect := usersFixture(t, &fsm.EraseAudit{Erasure: record.Erasure{Of: record.ErasureOf(record.UserOf(late.User).String())}},
		&fsm.ObserveUsers{Observations: []fsm.Observation{late}})
	expect("GET /v1/users?q=u4", `"u4"`, "!Zelda")
}

func TestAFormerIssuerIDNamesTheCurrentUser(t *testing.T) {
	expect := usersFixture(t, &fsm.RecordIssuer{Name: "corp", ID: "https://old.example"}, &fsm.RecordIssuer{Name: "corp", ID: "https://id.example.com"},
		&fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: "email:https://old.example#alice@example.org"}}})
	expect("POST /v1/users/release\n\n"+`{"address":"alice@example.org"}`, "409", "it is blocked")
	expect("POST /v1/tokens\n\n"+`{"name":"laptop","user":{"issuer":"https://id.example.com","subject":"u3"}}`, "201")
	expect("POST /v1/users/offboard\n\n"+`{"user":"https://old.example#u3"}`, `"tokens":["laptop"]`)
}

func TestATokenForAnAddressActsAsItsOwner(t *testing.T) {
	expect := usersFixture(t)
	create := func(name, issuer, subject string, want ...string) {
		t.Helper()
		expect("POST /v1/tokens\n\n"+fmt.Sprintf(`{"name":%q,"user":{"issuer":%q,"subject":%q}}`, name, issuer, subject), want...)
	}
	for name, issuer := range map[string]string{"bare": record.TokenIssuer, "full": "email:corp"} {
		create(name, issuer, "bob@example.org", "201", "!warning")
		expect("GET /v1/tokens/"+name, `"subject":"u3"`)
		create(name+"2", issuer, "nobody@example.org", "400", "no known user has that verified address")
		create(name+"3", issuer, "alice@example.org", "400", "several users")
	}
	create("literal", "corp", "bob@example.org", "201", "no known user")
}

func TestARevokedTokenIsNeitherAllowedNorRenewed(t *testing.T) {
	const canI = "POST /v1/access/explain\n\n" + `{"permission":"status","as":{"token":"laptop"}}`
	expect := usersFixture(t,
		&fsm.PutToken{Token: record.Token{Name: "laptop", Admin: true, Declared: true, Hash: make([]byte, 32), Principal: seenAs("u3", "", "").User}},
		&fsm.SignOutUser{User: seenAs("u3", "", "").User, All: true})
	expect(canI, `"allowed":false`, "revoked")
	expect("POST /v1/tokens/laptop/rotate\n\n"+`{"secret":"`+strings.Repeat("A", 26)+`"}`, "409", "token revoke laptop")
}

func TestAddressesOfAnIDRequireUsersRead(t *testing.T) {
	expect := usersFixture(t, &fsm.ChangeAccess{
		PutRoles:  []record.Role{{Name: "help", Permissions: []string{"access.explain", "users.offboard", "access.change"}, Resources: []string{"*"}}},
		PutGrants: []record.Grant{{Subject: "email:https://id.example.com#bob@example.org", Role: "viewer"}},
	})
	const helper = "\n!as h help\n\n"
	const canI = "POST /v1/access/explain" + helper + `{"permission":"status","as":{"user":"corp#u3"}}`
	expect(canI, `"allowed":true`, "!bob@")
	expect("POST /v1/users/offboard"+helper+`{"user":"corp#u3","dry_run":true}`, "200", "viewer", "!bob@")
	expect("POST /v1/access\n\n"+`{"blocks":[{"subject":"bob@example.org"}]}`, "200")
	expect(canI, "blocked", "!bob@")
}

// BenchmarkUserSearch searches 100,000 users for a name that only the last one has.
func BenchmarkUserSearch(b *testing.B) {
	replica := solo.New(b)
	f := newFixture(b, replica)
	for n := 0; n < 100_000; {
		c := new(fsm.ObserveUsers)
		for ; len(c.Observations) < 250; n++ {
			c.Observations = append(c.Observations, seenAs(fmt.Sprintf("%036d", n*7919), fmt.Sprintf("Zoë Number%d", n), fmt.Sprintf("user%d@example.org", n), "staff"))
		}
		replica.Must(b, thisNode, c)
	}
	for b.Loop() {
		if w := f.do(b, http.MethodGet, "/v1/users?q=number99999", ""); !strings.Contains(w.Body.String(), "user99999@") {
			b.Fatal(w.Body)
		}
	}
}
