package auth

import (
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

// Whatever a stranger sends is refused in words, never accepted and never a
// panic; and what looks like an API token is one in exactly one way.
func FuzzAuthenticate(f *testing.F) {
	fixture := newFixture(f, corp(f), small())
	known := map[string]bool{bootstrap: true, "mcpraft_dev_ABCDEFGHIJKLMNOPQRSTUVWXYZ": true}
	for _, token := range forgeries(f) {
		if len(token) <= MaxCredentials {
			f.Add(token)
		}
	}
	for _, token := range []string{"", "mcpraft_", "mcpraft__", "mcpraft_a_" + strings.Repeat("A", keyring.SecretBytes), good().sign(f), goodSmall().sign(f), bootstrap} {
		f.Add(token)
	}
	f.Fuzz(func(t *testing.T, token string) {
		if name, secret, ok := keyring.ParseToken(token); ok && keyring.TokenPrefix+name+"_"+secret != token {
			t.Errorf("%q is taken apart into %q and %q", token, name, secret)
		}
		caller, err := fixture.Authenticate(t.Context(), "", token, "/mcp")
		switch {
		case err == nil && !known[token] && caller.Principal.Subject != "alice":
			t.Errorf("%q is accepted as %+v", token, caller)
		case err == nil && (caller.Principal.Issuer == "" || caller.Method == ""):
			t.Errorf("%q is accepted as nobody", token)
		case err != nil && fault.Of(err) != fault.Unauthenticated:
			t.Errorf("%q: %v", token, err)
		}
	})
}

func FuzzKeys(f *testing.F) {
	f.Add(corp(f).Keys)
	f.Add(publicPEM(f, testKeys().rsa.Public()))
	f.Add([]byte(`{"kty":"EC","crv":"P-256","x":"AA","y":"AA"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		keys, err := ParseKeys(text)
		if err == nil && len(keys) == 0 {
			t.Error("no keys and no error")
		}
		for _, k := range keys {
			if err := usable(k.Key()); err != nil {
				t.Error(err)
			}
		}
	})
}

// Whatever an issuer writes into a claim, its groups are names that a grant can have, and what
// it writes for one claim makes no group of another.
func FuzzGroups(f *testing.F) {
	for _, text := range []string{
		`{"groups":["a",1,null,"department=x"],"department":"b"}`, `{"a":{"b":[["c"]]}}`, `{"a":{"b":{"c":"d"}},"a.b":[]}`,
		`{"groups":{"a":{"1":"x"},"b":false},"department":"[\"c\"]"}`, `{"groups":[{"name":"a"},{"b":{}}],"a":[{"b":["c"]},null]}`,
		`{"_claim_names":{"groups":1}}`, `{"_claim_names":[],"hasgroups":{}}`, `{"groups":"\ud800\u0000"}`,
	} {
		f.Add(text, "groups")
		f.Add(text, "a.b.c")
	}
	f.Fuzz(func(t *testing.T, text, path string) {
		i := small()
		i.Groups, i.Claims = path, []string{"department"}
		var c claims
		if i.Validate() != nil || c.UnmarshalJSON([]byte(text)) != nil {
			return
		}
		v := verifier{c: i}
		groups, wrong, absent := v.groups(c)
		if !slices.IsSorted(groups) || len(wrong) > 3 || len(absent) > 2 {
			t.Errorf("%q, %q, %q", groups, wrong, absent)
		}
		departments, _, _ := c.texts("department", "")
		for _, group := range groups {
			if _, err := record.ParseSubject("group:iss#" + group); err != nil {
				t.Errorf("%q: %v", group, err)
			}
			if name, ok := strings.CutPrefix(group, "department="); ok && !slices.Contains(departments, name) {
				t.Errorf("%q is made by another claim than department", group)
			}
		}
	})
}
