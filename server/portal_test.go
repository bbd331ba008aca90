package server

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestBrowsersGetThePortalAndProgramsTheHealthCheck(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	c.Auth.PublicURL = "https://tools.example/gateway"
	p := start(t, c)
	const page = "text/html,application/xhtml+xml,*/*;q=0.8"
	for _, test := range []struct {
		request, want string
		headers       []string
	}{
		{"GET /gateway", "303 /gateway/connections", []string{"Accept", page, "Sec-Fetch-Mode", "navigate"}},
		{"GET /", "303 /gateway/connections", []string{"Accept", page, "Upgrade-Insecure-Requests", "1"}},
		{"GET /gateway/portal", "303 /gateway/connections", nil},
		{"GET /", `200 {"status":"ok"}`, nil},
		{"GET /", `200 {"status":"ok"}`, []string{"Accept", page}},
		{"GET /readyz", `200 {"status":"ok"}`, []string{"Accept", page, "Sec-Fetch-Mode", "navigate"}},
		{"GET /gateway/v0.1/servers", `200 *{"servers":[]`, []string{"Origin", "vscode-file://vscode-app"}},
		{"OPTIONS /v0.1/servers", "204 *", []string{"Origin", "https://other.example"}},
		{"GET /v0.1/servers", "401 *", []string{"Authorization", "Bearer wrong"}},
		{"DELETE /v0.1/servers/a%2Fb/versions/1", "405 *", nil},
	} {
		method, path, _ := strings.Cut(test.request, " ")
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, "https://tools.example"+path, nil)
		for pair := range slices.Chunk(test.headers, 2) {
			r.Header.Set(pair[0], pair[1])
		}
		p.server.front.ServeHTTP(w, r)
		got := fmt.Sprintf("%d %s%s%s", w.Code, w.Header().Get("Location"), w.Header().Get("Access-Control-Allow-Origin"), w.Body)
		if !strings.HasPrefix(got, test.want) {
			t.Errorf("%s %q: got %s, want %s", test.request, test.headers, got, test.want)
		}
	}
}

func TestOversizedFormNamesTheLimit(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	c.Auth.PublicURL = "https://tools.example"
	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", c.Auth.PublicURL+"/connections/-/signin", strings.NewReader("token="+strings.Repeat("a", 65<<10)))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if start(t, c).server.front.ServeHTTP(w, r); w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), "64 KiB") {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

// BenchmarkListings measures requests over loopback HTTP to a node with 2,000 listings.
func BenchmarkListings(b *testing.B) {
	c := testConfig(b, b.TempDir())
	c.Logger = slog.New(slog.DiscardHandler)
	p := start(b, c)
	spec := adminapi.ApplySpec{Owner: "bench", Force: true} // the servers do not exist
	for i := range 2000 {
		name := fmt.Sprintf("server-%04d", i)
		text := fmt.Sprintf(`{"server":%q,"description":"Issues, sprints and releases","contact":"IT <it@example.org>","public":true}`, name)
		spec.Documents = append(spec.Documents, adminapi.Document{Kind: "listing", Name: name, Spec: json.RawMessage(text)})
	}
	if _, _, err := p.client(b, false).Apply(b.Context(), &adminapi.ApplyRequest{ApplySpec: spec}); err != nil {
		b.Fatal(err)
	}
	jar, _ := cookiejar.New(nil) // never fails
	browser := &http.Client{Jar: jar}
	res, err := browser.PostForm("http://"+p.mcp+"/connections/-/signin", url.Values{"token": {secret}})
	if err != nil {
		b.Fatal(err)
	}
	res.Body.Close()
	for _, request := range []struct{ name, path, want string }{
		{"api-page", "/v0.1/servers?limit=100", "server-0099"},
		{"api-search", "/v0.1/servers?limit=100&search=server-19", "server-1999"},
		{"portal", "/connections", "Page 1 of 34"},
		{"portal-search", "/connections?q=sprints+server-19", "server-1959"},
	} {
		b.Run(request.name, func(b *testing.B) {
			for b.Loop() {
				res, err := browser.Get("http://" + p.mcp + request.path)
				if err != nil {
					b.Fatal(err)
				}
				body, err := io.ReadAll(res.Body)
				if res.Body.Close(); err != nil || !strings.Contains(string(body), request.want) {
					b.Fatalf("%s lacks %s: %v", res.Status, request.want, err)
				}
			}
		})
	}
}
