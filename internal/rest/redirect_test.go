package rest

import (
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// redirector returns a function that returns the URL that a call requests after a redirect, or "".
func redirector(t *testing.T, request, arguments, call string) func(location string) string {
	t.Helper()
	o := operation(t, request, arguments)
	o.OtherRoutes = []string{"/users/me"}
	tool, err := Compile(o)
	if err != nil {
		t.Fatal(err)
	}
	r, err := tool.Request([]byte(call), credential)
	if err != nil {
		t.Fatal(err)
	}
	base := &url.URL{Path: "/v1", RawQuery: "v=1"}
	return func(location string) string {
		if to, err := url.Parse(location); err == nil {
			if next, _ := r.Redirect(base, r.URL(base), to); next != nil {
				return next.RequestURI()
			}
		}
		return ""
	}
}

func TestRedirectsCannotAvoidRoutesOrConstants(t *testing.T) {
	for _, c := range []struct {
		request, arguments, call string
		targets                  map[string]string
	}{
		{"GET /users/{name}", `{"name":{"in":"path"},"tenant":{"in":"query","value":"north"}}`, `{"name":"bob"}`, map[string]string{
			"/v1/users/7?v=1&s=%7e;&tenant=north": "/v1/users/7?v=1&s=%7e;&tenant=north",
			"/v1/users/7?page=1":                  "/v1/users/7?tenant=north&v=1&page=1",
			"/v1/users/me":                        "",
			"/v10/users/7":                        "",
			"/v1/users/7?Tenant=south":            "",
			"/v1/users/7?tenant[ne]=north":        "",
			"/v1/users/7?v=2":                     "",
			"/v1/users/7?API_KEY=mine":            "",
			"/v1/users/7?_method=DELETE":          "",
			"/v1/users/7?[tenant]x=south":         "",

			"/v1/users/7?" + strings.Repeat("&", 1000) + "tenant=north": "",
		}},
		{"GET /orgs/{org}/files", `{"org":{"in":"path","value":"north"}}`, `{}`, map[string]string{
			"/v1/orgs/north/blobs/1":  "/v1/orgs/north/blobs/1?v=1",
			"/v1/blobs/1":             "/v1/blobs/1?v=1",
			"/v1/orgs/south/files":    "",
			"/v1/ORGS//north.x/files": "",
			"/v1/orgs/northeast":      "",
		}},
		{"GET /a", `{"f":{"in":"query","content_type":"application/json","insert":{"/t":1}},"g":{"in":"query","value":{"u":2}}}`, `{}`, map[string]string{
			"/v1/b?page=1": "/v1/b?f=%7B%22t%22%3A1%7D&u=2&v=1&page=1",
			"/v1/b?f={}":   "",
		}},
	} {
		follow := redirector(t, c.request, c.arguments, c.call)
		for location, want := range c.targets {
			if got := follow(location); got != want {
				t.Errorf("%s: got %q, want %q", location, got, want)
			}
		}
	}
}

func TestRandomRedirectsRetainTheFixedParameters(t *testing.T) {
	follow := redirector(t, "GET /a?mode=1", `{"tenant":{"in":"query","value":"1"}}`, `{}`)
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	followed := 0
	for range 5000 {
		var location strings.Builder
		location.WriteString("/v1/b?")
		for range random.IntN(4) {
			location.WriteString(pick("tenant", "TENANT", "%74enant", "v", "mode", "q", "sig") + pick("=1", "=1", "=2", "=%", "") + pick("&", "&", ";", "#"))
		}
		_, query, ok := strings.Cut(follow(location.String()), "?")
		if !ok {
			continue
		}
		followed++
		for _, separators := range []string{"&", "&;"} {
			seen := url.Values{}
			for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
				key, value, _ := strings.Cut(pair, "=")
				seen.Add(strings.ToLower(strings.ReplaceAll(key, "%74", "t")), value)
			}
			for _, key := range []string{"tenant", "v", "mode"} {
				if !slices.Equal(slices.Compact(seen[key]), []string{"1"}) {
					t.Fatalf("%s is followed with the query %s", &location, query)
				}
			}
		}
	}
	if followed < 500 {
		t.Errorf("only %d redirects were followed", followed)
	}
}
