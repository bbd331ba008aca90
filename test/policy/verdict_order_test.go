package policy

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

// verdictOn returns the verdict on a tool for the API token agent.
func verdictOn(t *testing.T, c *clustertest.Cluster, tool string) (adminapi.Verdict, error) {
	t.Helper()
	request := &adminapi.ExplainRequest{Permission: "tools.call", On: tool, As: &adminapi.Somebody{Token: "agent"}}
	e, _, err := c.Client().Explain(t.Context(), request)
	if err != nil {
		return adminapi.Verdict{}, err
	}
	return *e.Verdict, nil
}

func TestAVerdictNamesTheObstacleThatStopsTheCall(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "order", 1)
		c.StartAll()
		_, address := fakes.ServeAt(t, func(string) *changingServer { return new(changingServer) })
		c.MustAll("upstreams add keyed "+address+" --personal-key X-Key", "upstreams add crm "+address,
			"limits put none --limit 0 --window 1m --on tool/*/get", "guardrails put stop --on tool/*/* --action block")
		token := strings.TrimSpace(c.Must("token", "create", "agent"))
		for _, want := range []struct{ tool, state, word string }{
			{"keyed__get", adminapi.ToolNeedsLogin, "account"},
			{"keyed__put", adminapi.ToolNeedsLogin, "account"},
			{"crm__get", adminapi.ToolBlocked, "rate limit none"},
			{"crm__put", adminapi.ToolBlocked, "stop"},
		} {
			response := post(t, token, c.MCPAddrs()[0]+"/mcp", "tools/call", want.tool)
			if !strings.Contains(response, want.word) {
				t.Errorf("the call of %s returns %s, want %q", want.tool, response, want.word)
			}
			v, err := verdictOn(t, c, want.tool)
			if err != nil || v.State != want.state || !strings.Contains(v.Why, want.word) {
				t.Errorf("%s has the verdict %+v and the error %v, want %s with %q", want.tool, v, err, want.state, want.word)
			}
		}
	})
}

// A promptlessServer is a changingServer that advertises prompts, but cannot list them.
type promptlessServer struct{ changingServer }

func (s *promptlessServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a short body is rejected as invalid
	if bytes.Contains(body, []byte(`"prompts/list"`)) {
		http.Error(w, "broken", http.StatusInternalServerError)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	s.changingServer.ServeHTTP(promptsAdvertiser{w}, r)
}

type promptsAdvertiser struct{ http.ResponseWriter }

func (w promptsAdvertiser) Write(body []byte) (int, error) {
	_, err := w.ResponseWriter.Write(bytes.Replace(body, []byte(`"capabilities":{`), []byte(`"capabilities":{"prompts":{},`), 1))
	return len(body), err
}

func TestAFailedListOfPromptsDoesNotExplainATool(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "partial", 1)
		c.StartAll()
		_, address := fakes.ServeAt(t, func(string) *promptlessServer { return new(promptlessServer) })
		c.Must("upstreams", "add", "crm", address)
		token := strings.TrimSpace(c.Must("token", "create", "agent"))
		c.Says(0, "upstreams show crm", "prompts/list")

		const outage = "could not be listed"
		response := post(t, token, c.MCPAddrs()[0]+"/mcp", "tools/call", "crm__gte")
		if strings.Contains(response, outage) {
			t.Errorf("the call of a misspelled tool returns %s", response)
		}
		if out, said, _ := c.Run("auth", "can-i", "tools.call", "crm__gte"); strings.Contains(out+said, outage) {
			t.Errorf("for a misspelled tool, can-i prints %s%s", out, said)
		}
		v, err := verdictOn(t, c, "crm__get")
		if err != nil || v.State != adminapi.ToolAvailable {
			t.Errorf("a listed tool has the verdict %+v and the error %v", v, err)
		}
	})
}
