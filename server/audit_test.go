package server

import (
	"bytes"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// rowsOf are the rows of a chain, as texts: who did what to what, and how it ended.
func rowsOf(t *testing.T, dir, chain string) (list []string, rows []auditstore.Row) {
	t.Helper()
	for b, err := range auditstore.Plain.Blocks(filepath.Join(dir, "audit", chain), nil) {
		if err != nil {
			t.Fatal(err)
		}
		for row, err := range b.Read(nil) {
			if err != nil {
				t.Fatal(err)
			}
			rows = append(rows, row)
			list = append(list, strings.Join([]string{row.User, row.Action, row.Type + "/" + row.Resource, row.Details.Outcome, string(row.Details.Arguments)}, " "))
		}
	}
	return list, rows
}

func TestEveryCallHasARow(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := startGateway(t, nil, func(c *Config) {
		c.Node.Dir = dir
		c.Seed = &Seed{Sessions: record.DefaultSessionSettings(), Audit: record.AuditSettings{Calls: true}}
	})
	client := p.mcpClient("fake", secret, nil)
	if _, err := client.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, err := client.Call(t.Context(), mcp.ToolsCall, []byte(`{"name":"say","arguments":{"x":1.50,"key":"k"},"_meta":{"progressToken":"mine"}}`))
	if err != nil {
		t.Fatal(err)
	}
	for range 200 {
		if _, err := p.mcpClient("fake", "wrong-token-of-32-characters-for-test", nil).Open(t.Context()); err == nil {
			t.Fatal("a wrong token is taken")
		}
	}
	if _, _, err := p.client(t, false).Sessions(t.Context(), &adminapi.SessionsRequest{}); err != nil {
		t.Fatal(err)
	}
	p.end(t)
	list, rows := rowsOf(t, dir, "n1")
	want := []string{
		"user:mcpraft#test sessions.open server/fake ok ",
		`user:mcpraft#test tools.call tool/fake/say ok ["x","key"]`,
		"user:mcpraft#test sessions.list session/* ok ",
	}
	refused, refusals := 0, uint64(0)
	for i, l := range slices.Backward(list) {
		denied := l == " auth.refused server/fake refused "
		if denied {
			refused, refusals = refused+1, refusals+max(rows[i].Details.Times, 1)
		}
		if denied || len(rows[i].Details.Change) > 0 { // the node copies changes to its chain after a delay
			list, rows = slices.Delete(list, i, i+1), slices.Delete(rows, i, i+1)
		}
	}
	if !slices.Equal(list, want) {
		t.Fatalf("rows:\n%s\nwant:\n%s", strings.Join(list, "\n"), strings.Join(want, "\n"))
	}
	if refused > 150 || refusals != 200 {
		t.Errorf("%d rows stand for %d refusals, want 100 and then one a second for 200", refused, refusals)
	}
	if d := rows[1].Details; d.Endpoint != "/servers/fake/mcp" || len(d.Session) != 32 || d.RequestID == "" || d.Bytes == 0 || rows[1].Address != "127.0.0.1" {
		t.Errorf("the row of the call has %+v", d)
	}
}

func TestACallWhoseSessionEndsIsAuditedAsLost(t *testing.T) {
	t.Parallel()
	dir, received := t.TempDir(), make(chan struct{})
	crm := new(recordingUpstream)
	p, _ := startMatrixNode(t, dir, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if bytes.Contains(body, []byte(mcp.ToolsCall)) {
			close(received)
			<-r.Context().Done()
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		crm.ServeHTTP(w, r)
	}))
	client := p.mcpClient("crm", secret, nil)
	if _, err := client.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	var calling sync.WaitGroup
	calling.Go(func() { _, _ = client.Call(t.Context(), mcp.ToolsCall, []byte(`{"name":"allowed"}`)) })
	<-received
	admin := p.client(t, false)
	sessions, _, err := admin.Sessions(t.Context(), &adminapi.SessionsRequest{})
	if err != nil || len(sessions.Items) != 1 {
		t.Fatalf("sessions: %+v, %v", sessions, err)
	}
	if _, _, err := admin.KillSession(t.Context(), &adminapi.KillSessionRequest{ID: sessions.Items[0].ID}); err != nil {
		t.Fatal(err)
	}
	calling.Wait()
	p.end(t)
	if events, _ := rowsOf(t, dir, "n1"); !slices.Contains(events, "user:mcpraft#test tools.call tool/crm/allowed lost ") {
		t.Errorf("events:\n%s", strings.Join(events, "\n"))
	}
}
