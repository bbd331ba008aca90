package cli

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestASignInIsNotSentToAnUnconfirmedAddress(t *testing.T) {
	hidden := httptest.NewServer(http.NotFoundHandler())
	defer hidden.Close()
	target := Target{renewal: &renewal{context: SavedContext{MCP: []string{"http://saved.example"}, SignIn: &SavedSignIn{URL: hidden.URL}}}}
	for address, allowed := range map[string]bool{hidden.URL: true, "http://saved.example": true, "http://other.example": false} {
		if err := target.CheckMCPURLs(t.Context(), address); (err == nil) != allowed {
			t.Errorf("%s: got %v", address, err)
		}
	}
}
