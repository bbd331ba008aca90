package credential

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestTokenResponseFormats(t *testing.T) {
	for _, c := range []struct{ contentType, body string }{
		{"application/json", `{"access_token":"t","token_type":"BEARER","expires_in":3600.0,"scope":["a"],"refresh_token":false,"error":null}`},
		{"application/json", "\xef\xbb\xbf" + `{"access_token":"t","token_type":"BearerToken"}`},
		{"text/plain", `{"access_token":"t"}`},
		{"application/x-www-form-urlencoded", "access_token=t&token_type=bearer"},
		{"text/html", "token_type=Bearer&access_token=t\n"},
	} {
		e := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", c.contentType)
			_, _ = io.WriteString(w, c.body)
		}))
		t.Cleanup(e.Close)
		replica := solo.New(t)
		credentials := node(replica, &sealer{key: "k1"}, "a")
		putOAuth(t, replica, credentials, e.URL)
		must(t, credentials, "Bearer t")
	}
}
