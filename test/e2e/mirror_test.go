package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// serveMirror is a legacy MCP server with events, whose results show what a node has sent. Its tools are:
//
//   - echo, which returns its arguments.
//   - headers, which returns the names of the request's headers that start with "X-". A node would mask the values.
//   - fail and the read-only fail_read, which respond with the HTTP status in the argument status.
func serveMirror(w http.ResponseWriter, r *http.Request) {
	var m struct {
		ID     json.RawMessage
		Method string
		Params struct {
			Name      string
			Arguments json.RawMessage
		}
	}
	if json.NewDecoder(r.Body).Decode(&m) != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	if m.ID == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	result := map[string]string{
		"initialize": `{"protocolVersion":"2025-11-25","serverInfo":{"name":"mirror","version":"1"},
			"capabilities":{"tools":{},"extensions":{"io.modelcontextprotocol/events":{}}}}`,
		"ping": `{}`,
		"tools/list": `{"tools":[{"name":"echo","inputSchema":{"type":"object"}},{"name":"headers","inputSchema":{"type":"object"}},
			{"name":"fail","inputSchema":{"type":"object"}},{"name":"fail_read","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}}]}`,
		"events/list":      `{"events":[{"name":"created","delivery":["poll","webhook"]}]}`,
		"events/poll":      `{"events":[{"eventId":"1","data":{"text":"hi"}}],"cursor":"1"}`,
		"events/subscribe": `{"id":"1"}`,
	}[m.Method]
	if m.Method == "tools/call" {
		text := string(m.Params.Arguments)
		switch m.Params.Name {
		case "headers":
			names := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Header)), func(name string) bool { return !strings.HasPrefix(name, "X-") })
			text = strings.Join(names, " ")
		case "fail", "fail_read":
			arguments := struct{ Status int }{http.StatusInternalServerError}
			_ = json.Unmarshal(m.Params.Arguments, &arguments) // the default applies
			http.Error(w, "failed on request", arguments.Status)
			return
		}
		result = fmt.Sprintf(`{"content":[{"type":"text","text":%q}]}`, "received "+text)
	}
	response := goclient.Object{"jsonrpc": "2.0", "id": m.ID}
	if result == "" {
		response["error"] = goclient.Object{"code": -32601, "message": "Method not found"}
	} else {
		response["result"] = json.RawMessage(result)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // fails only if the node has stopped
}

// sendHTTP sends a JSON object or a form, and returns the response. An empty token sends no Authorization header.
func sendHTTP(t *testing.T, method, url, token, body string) (status int, text string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	if strings.HasPrefix(body, "{") {
		request.Header.Set("Content-Type", "application/json")
	} else if body != "" {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	response, err := (&http.Client{Transport: goclient.Direct, Timeout: clustertest.Timeout}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, goclient.ReadBody(t, response)
}
