package serverentry

import (
	"strings"
	"testing"
)

func TestCredentialReplacesOnlyTheKeysOfAnEntry(t *testing.T) {
	e, err := Parse([]byte(`{"name": "com.example/crm", "version": "1.0.0", "remotes": [{"type": "sse", "url": "https://a.example", "headers": [
		{"name": "Authorization", "value": "Bearer {token}", "isRequired": true}, {"name": "X-Api-Key", "value": "YOUR_KEY"},
		{"name": "X-Gate", "isSecret": true, "isRequired": true}, {"name": "X-Site", "isRequired": true}, {"name": "X-Readonly", "value": "true"}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		inputs   map[string]string
		sent     string
		warnings int
	}{
		{nil, "X-Readonly", 4},
		{map[string]string{"X-Gate": "g", "X-Site": "north"}, "X-Gate X-Site X-Readonly", 2},
	} {
		p, err := e.Plan(Options{Variant: 1, Inputs: c.inputs, HasCredential: true, CredentialHeaders: []string{"authorization"}})
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, s := range p.Settings {
			names = append(names, s.Name)
		}
		if strings.Join(names, " ") != c.sent || len(p.Warnings) != c.warnings || len(p.Missing()) > 0 || p.Account(c.inputs) != nil {
			t.Errorf("%v: got %+v", c.inputs, p)
		}
		if p.options.Inputs = map[string]string{"token": "t"}; p.Account(p.options.Inputs) == nil {
			t.Error("an input for the credential's own header was accepted")
		}
	}
}
