package stdiobridge

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestDeprecatedBridgeForwardsWithItsToken(t *testing.T) {
	n := newNode(t, "s1", func(_ http.ResponseWriter, r *http.Request, _ *mcp.Message) bool {
		if got := r.Header.Get("Authorization"); got != "Bearer secret" {
			t.Errorf("Authorization = %q", got)
		}
		return false
	})
	b := New(Config{Token: "secret", Find: func(context.Context) ([]string, error) { return []string{n.URL}, nil }})
	var out strings.Builder
	if err := b.Run(t.Context(), strings.NewReader(hello+"\n"), &out); err != nil || !strings.Contains(out.String(), `"result"`) {
		t.Errorf("Run = %v, and wrote %s", err, &out)
	}
}
