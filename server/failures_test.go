package server

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestEveryErrorCanBeLookedUpByItsRequestID(t *testing.T) {
	t.Parallel()
	n := startFailingNode(t, dialWithoutDNS)
	n.add(record.Upstream{Alias: "down", URL: "http://down.invalid/mcp"})
	const (
		user       = "user:mcpraft#test"
		initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18"}}`
		list       = `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`
	)
	modern := func(method, version string) (string, http.Header) {
		body := fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":%q,"params":{"_meta":{%q:%q,%q:{}}}}`, method, mcp.MetaProtocolVersion, version, mcp.MetaClientCapabilities)
		return body, http.Header{"Mcp-Protocol-Version": {version}, "Mcp-Method": {method}}
	}
	future, futureHeader := modern(mcp.ToolsList, "2099-01-01")
	discover, discoverHeader := modern(mcp.Discover, "2026-07-28")
	tests := map[string]struct {
		method, path, body string
		header             http.Header
		user, want         string // want is part of "NAME: SUMMARY"
	}{
		"no-token":     {body: initialize, header: http.Header{"Authorization": nil}, want: "request: The request had no valid token"},
		"wrong-secret": {body: initialize, header: http.Header{"Authorization": {"Bearer mcpraft_test_" + strings.Repeat("A", 26)}}, want: "API token is revoked"},
		"origin":       {body: initialize, header: http.Header{"Origin": {"https://other.example"}}, want: "origin is not allowed"},
		"path":         {path: "/v1", body: initialize, want: "nothing at this path"},
		"sse":          {method: http.MethodGet, path: "/sse", want: "nothing at this path"},
		"get":          {method: http.MethodGet, user: user, want: "stream: The endpoint does not offer"},
		"oversized":    {body: strings.Repeat(" ", mcp.MaxInbound+1), user: user, want: "size limit"},
		"malformed":    {body: "{", user: user, want: "not valid JSON"},
		"content-type": {body: list, header: http.Header{"Content-Type": {"application/xml"}}, user: user, want: "content type"},
		"session":      {body: list, header: http.Header{"Mcp-Session-Id": {"unknown"}}, user: user, want: "tools/list: The session has ended"},
		"batch":        {body: "[" + list + "]", header: http.Header{"Mcp-Session-Id": {"unknown"}}, user: user, want: "The session has ended"},
		"no-session":   {body: list, user: user, want: "needs a session"},
		"no-version":   {body: strings.Replace(initialize, "protocolVersion", "version", 1), user: user, want: "protocol version"},
		"version":      {body: future, header: futureHeader, user: user, want: "protocol version"},
		"server":       {path: "/servers/none/mcp", body: initialize, user: user, want: "has this name"},
		"initialize":   {path: "/servers/down/mcp", body: initialize, user: user, want: "initialize at down: The host name of down"},
		"discover":     {path: "/servers/down/mcp", body: discover, header: discoverHeader, user: user, want: "server/discover at down: The host name of down"},
	}
	search := func(filter adminapi.AuditFilter) []adminapi.AuditRow {
		page, info, err := n.admin.Audit(t.Context(), &adminapi.AuditRequest{AuditFilter: filter})
		n.must(nil, info, err)
		return page.Items
	}
	for id, test := range tests {
		r, _ := http.NewRequestWithContext(t.Context(), cmp.Or(test.method, http.MethodPost), "http://"+n.mcp+cmp.Or(test.path, "/mcp"), strings.NewReader(test.body))
		r.Close, r.Header = true, http.Header{"Authorization": {"Bearer " + secret}, "Content-Type": {"application/json"}, "Mcpraft-Request-Id": {id}}
		maps.Copy(r.Header, test.header)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(id, err)
		}
		text, _ := io.ReadAll(response.Body)
		if response.Body.Close(); !strings.Contains(string(text), `"request_id":"`+id+`"`) {
			t.Fatalf("%s: the response is %s", id, text)
		}
		var rows []adminapi.AuditRow
		n.eventually(id+" is found", func() bool {
			rows = search(adminapi.AuditFilter{Calls: true, Failures: true, RequestID: id})
			return len(rows) > 0
		})
		if c := rows[0].Call; len(rows) != 1 || rows[0].User != test.user || !strings.Contains(c.Name+": "+c.Summary, test.want) || c.NextStep == "" {
			t.Errorf("%s: %d events by %q with %+v, want one by %q with %q", id, len(rows), rows[0].User, c, test.user, test.want)
		}
	}
	var listed []string
	for _, row := range search(adminapi.AuditFilter{Calls: true, Failures: true, Outcome: "tool_error,failed,refused,lost,began"}) {
		listed = append(listed, row.Details.RequestID)
	}
	if slices.Sort(listed); !slices.Equal(listed, slices.Sorted(maps.Keys(tests))) {
		t.Errorf("the failures are %v", listed)
	}
	if calls := search(adminapi.AuditFilter{Calls: true}); len(calls) > 0 {
		t.Errorf("without Failures, the list has %+v", calls)
	}
}
