package auth

import (
	"strings"
	"testing"
)

func TestClaimsForGroupsAndTheAdminAudienceAreChecked(t *testing.T) {
	ok := corp(t)
	ok.Groups, ok.Claims, ok.AdminAudience = "https://corp.example/claims/groups", []string{"department", "realm_access.roles"}, "mcpraft-admin"
	if err := ok.Validate(); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*Issuer){
		"invalid claim name":                func(i *Issuer) { i.Groups = "a\nb" },
		"must match the name in the tokens": func(i *Issuer) { i.Groups = " groups" },
		"limit is 16":                       func(i *Issuer) { i.Claims = strings.Split("abcdefghijklmnopq", "") },
		"is missing":                        func(i *Issuer) { i.Claims = []string{""} },
		"must not contain =":                func(i *Issuer) { i.Claims = []string{"a=b"} },
		"listed twice":                      func(i *Issuer) { i.Claims = []string{"a", "a"} },
		"is already the groups claim":       func(i *Issuer) { i.Groups, i.Claims = "groups", []string{"groups"} },
		"also an MCP audience":              func(i *Issuer) { i.AdminAudience = "gateway" },
		"MCP clients request tokens for":    func(i *Issuer) { i.AdminAudience = audience + "/servers/crm/mcp" },
	} {
		i := corp(t)
		change(&i)
		o := Options{Root: rootRing(t), Issuers: []Issuer{i}, PublicURL: audience}
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "corp") {
			t.Errorf("error = %v, want that it %s", err, want)
		}
	}
}
