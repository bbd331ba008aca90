package auth

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestMetadataAndAudiencesHaveThePrefix(t *testing.T) {
	f := newFixture(t, small())
	for _, prefix := range []string{"/gateway", "/a/b", "/mcp", "/servers"} {
		public := "https://tools.example" + prefix
		c := f.c
		c.PublicURL, c.Registerer = public, nil
		a, err := newAuth(f.replica, c)
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/mcp", "/mcp/", "/mcp/find", "/servers/a/mcp", "/mcp/stateless", "/servers/a/mcp/stateless"} {
			for _, sent := range []string{path, prefix + path} {
				got := a.Challenge(httptest.NewRequest(http.MethodPost, sent, nil), fault.New(fault.Unauthenticated, "no"))
				if want := `resource_metadata="` + public + resourcePath + path + `"`; !strings.Contains(got, want) {
					t.Errorf("%s: challenge %s, want %s", sent, got, want)
				}
			}
			// The URL of the challenge, stripped and forwarded, and the URL of RFC 9728.
			for _, at := range []string{resourcePath + path, prefix + resourcePath + path, resourcePath + prefix + path} {
				if w := ask(a, http.MethodGet, at); !strings.Contains(w.Body.String(), `"resource":"`+public+path+`"`) {
					t.Errorf("%s: %d %s", at, w.Code, w.Body)
				}
			}
		}
		for aud, want := range map[string]bool{public: true, public + "/servers/a/mcp": true, public + "/mcp": false, "https://tools.example": false, "https://tools.example/servers/a/mcp": false} {
			token := small2JWT(t, func(f *forgery) { f.claims["aud"] = aud })
			if _, err := a.Authenticate(t.Context(), "", token, "/servers/a/mcp"); (err == nil) != want {
				t.Errorf("prefix %s, audience %s: %v", prefix, aud, err)
			}
		}
	}
}
