package mcpconn

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestALookupListsOnlyWhatItNeeds(t *testing.T) {
	for _, c := range []struct{ method, member, name, served string }{
		{mcp.ToolsList, "tools", "crm__search", "/mcp/only/crm__search"},
		{mcp.ToolsList, "tools", "crm__a,b?", "/mcp/only/crm"},
		{mcp.PromptsList, "prompts", "crm__draft", "/mcp/only/crm"},
		{mcp.ToolsList, "tools", "crm__search", "/mcp"}, // a node without selections
	} {
		var listed []string
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			m, err := mcp.Parse(body, mcp.Inbound)
			switch {
			case err != nil, r.URL.Path != c.served && r.URL.Path != "/mcp":
				http.NotFound(w, r)
				return
			case m.Kind() == mcp.KindNotification:
				w.WriteHeader(http.StatusAccepted)
				return
			case m.Method() == c.method:
				listed = append(listed, r.URL.Path)
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(mcp.Answer(m.ID(), []byte(`{"protocolVersion":"2025-11-25","`+c.member+`":[{"name":"`+c.name+`"}]}`)).Bytes())
		}))
		g, found := &Gateway{Bases: []string{node.URL}}, false
		err := g.WithNamed(t.Context(), mcpclient.Config{}, c.method, c.member, c.name, func(_ context.Context, m Match) error {
			found = m.Item != nil
			return nil
		})
		if node.Close(); err != nil || !found || !slices.Equal(listed, []string{c.served}) {
			t.Errorf("%s: found %t in the lists of %q, %v; want %s", c.name, found, listed, err, c.served)
		}
	}
}
