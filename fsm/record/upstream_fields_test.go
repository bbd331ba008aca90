package record

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestEveryUpstreamFieldHasOneClass(t *testing.T) {
	for field := range reflect.TypeFor[Upstream]().Fields() {
		if fieldClasses[field.Tag.Get("class")] == 0 {
			t.Errorf("Upstream.%s has no valid class tag; give it a key of fieldClasses", field.Name)
		}
		if inPlace := field.Tag.Get("inplace"); !slices.Contains([]string{"", "always", "balanced", "stdio"}, inPlace) {
			t.Errorf("Upstream.%s has the inplace tag %q; use always, balanced or stdio, or omit the tag", field.Name, inPlace)
		}
	}
}

func TestCompareReportsAddedAndRemovedAddresses(t *testing.T) {
	at := func(balance string, urls ...string) *Upstream {
		return &Upstream{Transport: TransportHTTP, Balance: balance, URL: urls[0], FallbackURLs: urls[1:]}
	}
	renamed := at("", "a", "b")
	renamed.ServerName = "other"
	for name, test := range map[string]struct {
		old, next      *Upstream
		added, removed []string
		classes        FieldClass
		inPlace        bool
	}{
		"empty and nil":     {at("", "a"), &Upstream{Transport: TransportHTTP, URL: "a", Metadata: map[string]string{}}, nil, nil, 0, true},
		"added fallback":    {at("", "a"), at("", "a", "b"), []string{"b"}, nil, ClassAddress, false},
		"replaced fallback": {at("", "a", "b"), at("", "a", "c"), []string{"c"}, []string{"b"}, ClassAddress, false},
		"reordered":         {at("", "a", "b"), at("", "b", "a"), nil, nil, ClassAddress, false},
		"TLS name":          {at("", "a", "b"), renamed, []string{"a", "b"}, []string{"a", "b"}, ClassAddress, false},
		"balanced":          {at("", "a", "b"), at(BalanceURLs, "a", "b"), nil, nil, ClassRoute, false},
		"one replica":       {at(BalanceURLs, "a", "b"), at(BalanceURLs, "c", "b"), []string{"c"}, []string{"a"}, ClassAddress, true},
		"all replicas":      {at(BalanceURLs, "a"), at(BalanceURLs, "b"), []string{"b"}, []string{"a"}, ClassAddress, false},
	} {
		hasURL := func(a UpstreamAddress, url string) bool { return a.URL == url }
		got := test.old.Compare(test.next)
		if !slices.EqualFunc(got.Added, test.added, hasURL) || !slices.EqualFunc(got.Removed, test.removed, hasURL) || got.Classes != test.classes || got.InPlace != test.inPlace {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestStdioUpstreamHasOneAddress(t *testing.T) {
	u := Upstream{Transport: TransportStdio, Command: "files"}
	if got := u.Addresses(); !slices.Equal(got, []UpstreamAddress{{Transport: TransportStdio, Command: "files"}}) {
		t.Errorf("got %+v", got)
	}
}

func TestClientUpstreamRejectsFieldsThatWouldHaveNoEffect(t *testing.T) {
	for field, u := range map[string]Upstream{
		"":                {RequestTimeout: 1000, Disabled: true, Pin: PinOff, Metadata: map[string]string{"team": "a"}},
		"url":             {URL: "https://a.example/mcp"},
		"command":         {Command: "files"},
		"pin":             {Pin: PinChanges},
		"session_mode":    {SessionMode: ModeShared},
		"require_sandbox": {RequireSandbox: "shield"},
		"cache":           {Cache: []CacheRule{{What: CacheTool, Name: "read", TTL: 1000}}},
	} {
		u.Alias, u.Transport = "files", TransportClient
		if err := u.Validate(); (err == nil) != (field == "") || err != nil && !strings.Contains(err.Error(), field+": cannot be used with transport client") {
			t.Errorf("%s: got %v", field, err)
		}
	}
}

func TestAPinnedProcessDoesNotStartOnDemand(t *testing.T) {
	for pin, want := range map[string]bool{PinOff: true, PinReport: true, PinChanges: false, PinEverything: false} {
		if u := (Upstream{Transport: TransportStdio, Pool: Pool{KeepAlive: 1}, Pin: pin}); u.StartsOnDemand() != want {
			t.Errorf("pin %q: want %v", pin, want)
		}
	}
}
