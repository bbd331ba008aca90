package admin

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// tokenFor returns the request that creates a token for a named user. header is empty, or starts with a newline.
func tokenFor(header, name, user, role string) string {
	return "POST /v1/tokens" + header + "\n\n" +
		`{"name":"` + name + `","user":{"issuer":"mcpraft","subject":"` + user + `"},"literal_user":true,"roles":[{"role":"` + role + `"}]}`
}

func checkAs(permission, field, value string) string {
	return "POST /v1/access/explain\n\n" + `{"permission":"` + permission + `","as":{"` + field + `":"` + value + `"}}`
}

func TestANamedUserIsListedAndShown(t *testing.T) {
	expect := usersFixture(t)
	expect(tokenFor("", "laptop", "bob", "user"), "201")
	expect(tokenFor("", "phone", "bob", "metrics"), "201")
	expect("POST /v1/tokens\n\n"+`{"name":"ci"}`, "201")

	const bob = `{"issuer":"mcpraft","subject":"bob"},"state":"active"`
	expect("GET /v1/users", bob, `!"ci"`)
	expect("GET /v1/users?q=BO", bob, "Bob Ünal", "!Alice")
	expect("GET /v1/users/search?q=bo", `"subject":"user:mcpraft#bob"`)
	for _, user := range []string{"bob", "mcpraft%23bob", "user:mcpraft%23bob", "token/bob", "token/phone"} {
		expect("GET /v1/users/profile?user="+user, bob, `"subject":"token/laptop"`, `"name":"phone"`)
	}
	expect("GET /v1/users/profile?user=token/ci", "400", "--for")
	expect("GET /v1/users/profile?user=mcpraft%23nobody", "404")

	for _, user := range []string{"bob", "mcpraft#bob", "user:mcpraft#bob"} {
		expect(checkAs("status", "user", user), `"allowed":true`)
		expect(checkAs("audit.read", "user", user), `"allowed":false`)
	}
	expect(checkAs("status", "token", "bob"), "404", "--as 'mcpraft#bob'")
	expect(checkAs("status", "user", "mcpraft#nobody"), `"allowed":false`, "has no valid API token")
}

func TestPagesOfUsersHaveEachNamedUserOnce(t *testing.T) {
	replica := solo.New(t)
	f := newFixture(t, replica)
	replica.Must(t, thisNode, &fsm.ObserveUsers{Observations: []fsm.Observation{seenAs("u1", "Bea", "bea@example.org"), seenAs("u2", "Dan", "dan@example.org")}})
	for _, name := range []string{"Eve", "cy", "al", "bea"} {
		f.send(t, tokenFor("", "of-"+strings.ToLower(name), name, "user"))
	}
	var listed []string
	for target := "/v1/users?limit=1"; ; {
		var page adminapi.Page[adminapi.User]
		if err := json.Unmarshal(f.do(t, "GET", target, "").Body.Bytes(), &page); err != nil {
			t.Fatal(err)
		}
		for _, u := range page.Items {
			listed = append(listed, u.User.Subject)
		}
		if page.Next == "" {
			break
		}
		target = "/v1/users?limit=1&after=" + page.Next
	}
	if want := []string{"al", "bea", "u1", "cy", "u2", "Eve"}; !slices.Equal(listed, want) {
		t.Errorf("got %v, want %v", listed, want)
	}
}

func TestOffboardingEndsEveryTokenOfANamedUser(t *testing.T) {
	expect := usersFixture(t)
	expect(tokenFor("", "laptop", "carol", "user"), "201")
	expect(tokenFor("", "phone", "carol", "user"), "201")
	expect(tokenFor("", "other", "dan", "user"), "201")
	expect("POST /v1/users/offboard\n\n"+`{"user":"mcpraft#carl"}`, "404")
	expect("POST /v1/users/offboard\n\n"+`{"user":"mcpraft#bootstrap","force":true}`, "400")
	expect("POST /v1/users/offboard\n\n"+`{"user":"carol"}`, `"tokens":["laptop","phone"]`, `"unfinished":[]`)
	expect("GET /v1/tokens", `"other"`, "!carol")
	expect("GET /v1/users?q=carol", `"state":"offboarded"`)
	expect("GET /v1/users/profile?user=carol", `"state":"offboarded"`)
}
