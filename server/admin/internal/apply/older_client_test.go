package apply

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestPreservedGuardrailFieldsFitTheUpdate(t *testing.T) {
	const teams, qualified = `"action":"approve","notify_format":"teams","notify_url_credential":"url"`, `"authzen":"https://a.example","qualified_ids":true`
	for _, c := range []struct{ had, update, want string }{
		{teams, `"action":"approve"`, teams},
		{teams, `"action":"block"`, `"action":"block"`},
		{teams, `"action":"approve","notify":"https://b.example"`, `"action":"approve","notify":"https://b.example"`},
		{teams, `"action":"approve","notify_format":"slack","notify_credential":"s"`, `"action":"approve","notify_format":"slack","notify_credential":"s"`},
		{qualified, `"authzen":"https://a.example"`, qualified},
		{qualified, `"action":"block"`, `"action":"block"`},
	} {
		spec := func(fields string) (g *record.Guardrail) {
			if err := json.Unmarshal([]byte("{"+fields+"}"), &g); err != nil {
				t.Fatal(err)
			}
			return g
		}
		got := spec(c.update)
		if err := preserve(got, objects.NewStored("", 1, spec(c.had), nil), 3); err != nil || !reflect.DeepEqual(got, spec(c.want)) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestPreservedWeightsFollowTheirURLs(t *testing.T) {
	const a, b = "https://a.example/mcp", "https://b.example/mcp"
	had := &record.Upstream{Transport: record.TransportHTTP, URL: a, FallbackURLs: []string{b}, Balance: record.BalanceURLs, Weights: []uint32{0, 5}}
	for _, c := range []struct {
		urls []string
		want []uint32 // nil if the update is rejected
	}{
		{[]string{a, b}, []uint32{0, 5}},
		{[]string{b, a}, []uint32{5, 0}},
		{[]string{b}, []uint32{5}},
		{[]string{b, "https://c.example/mcp"}, nil},
	} {
		request := adminapi.UpstreamSpec{Transport: record.TransportHTTP, URL: c.urls[0], FallbackURLs: c.urls[1:]}
		declared := adminapi.UpstreamDocument{UpstreamSpec: request}
		for spec, got := range map[any]*[]uint32{&request: &request.Weights, &declared: &declared.Weights} {
			err := preserve(spec, objects.NewStored("", 1, adminapi.UpstreamOf(had).UpstreamSpec, had), 3)
			if (err != nil) != (c.want == nil) || err == nil && !slices.Equal(*got, c.want) {
				t.Errorf("%T with %v: got %v, %v", spec, c.urls, *got, err)
			}
		}
	}
}

func TestPreservedHeadersStayAtTheirOrigin(t *testing.T) {
	had := &record.Upstream{Transport: record.TransportHTTP, URL: "https://a.example/mcp", HeaderCredential: "tenant", EventWebhooks: true}
	for address, accepted := range map[string]bool{"https://a.example/v2": true, "https://b.example/mcp": false, "http://a.example/mcp": false} {
		next := adminapi.UpstreamSpec{Transport: record.TransportHTTP, URL: address}
		err := preserve(&next, objects.NewStored("", 1, adminapi.UpstreamOf(had).UpstreamSpec, had), 5)
		if (err == nil) != accepted || next.HeaderCredential != "tenant" || !next.EventWebhooks {
			t.Errorf("%s: got %+v, %v", address, next, err)
		}
	}
}

func TestOmittedResourceIsPreservedUnlessOneIsGiven(t *testing.T) {
	had := &record.Credential{Kind: record.CredentialLogin, Login: record.Login{OmitResource: true}}
	for resource, want := range map[string]bool{"": true, "https://a.example": false} {
		next := adminapi.CredentialSpec{Kind: record.CredentialLogin, Resource: resource, Login: new(adminapi.LoginSpec)}
		if err := preserve(&next, objects.NewStored("", 1, adminapi.CredentialOf(had).CredentialSpec, had), 5); err != nil || next.Login.OmitResource != want {
			t.Errorf("resource %q: got %+v, %v", resource, next.Login, err)
		}
	}
}

func TestNestedFieldsArePreserved(t *testing.T) {
	type spec struct {
		Old   string `json:"old"`
		New   string `json:"new" since:"5"`
		Inner *spec  `json:"inner"`
		Items []spec `json:"items"`
	}
	had := spec{"a", "1", &spec{Old: "b", New: "2"}, []spec{{Old: "c", New: "3"}, {Old: "d", New: "4"}}}
	got := spec{"x", "", &spec{Old: "y"}, []spec{{Old: "d"}, {Old: "z"}}}
	want := spec{"x", "1", &spec{Old: "y", New: "2"}, []spec{{Old: "d", New: "4"}, {Old: "z"}}}
	if err := preserve(&got, objects.NewStored("", 1, had, nil), 4); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if version := objects.VersionUsed(&got, json.RawMessage(`{"inner":{"items":[{"new":""}]}}`)); version != 5 {
		t.Errorf("objects.VersionUsed = %d, want 5", version)
	}
}
