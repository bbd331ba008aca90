package listings

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	apiv0 "github.com/modelcontextprotocol/registry/pkg/api/v0"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A fixture is an Index and its replica.
type fixture struct {
	*solo.Replica
	t       *testing.T
	index   *Index
	caller  exchange.Caller
	confirm func() error // if not nil, runs before each linearizable read
}

var node = record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Replica: solo.New(t), t: t}
	f.index = New(f, func() error { return nil }, Gateway{PublicURL: "https://example.org/gw", Namespace: "org"})
	f.Watch(f.index.Changed)
	return f
}

func (f *fixture) Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	if o.Mode == raftnode.Linearizable && f.confirm != nil {
		if err := f.confirm(); err != nil {
			return nil, raftnode.ReadInfo{}, err
		}
	}
	return f.Replica.Read(ctx, o)
}

func (f *fixture) put(name string, l record.Listing, ifRevision uint64) (revision uint64) {
	if l.Document == "" {
		l.Server, l.Description = "crm", "Deals"
	}
	spec, _ := record.Encode(&l)
	return f.Must(f.t, node, &fsm.PutObject{Object: record.Object{Kind: record.ListingKind.ID, Name: name, Spec: spec}, IfRevision: ifRevision}).Revision
}

func (f *fixture) get(rest string, status int) string {
	f.t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v0.1/servers"+rest, nil)
	if f.index.Serve(w, r, r.URL.Path, &exchange.Request{Caller: f.caller}); w.Code != status {
		f.t.Errorf("%s: %d %s, want %d", rest, w.Code, w.Body, status)
	}
	return w.Body.String()
}

func (f *fixture) wantList(rest, want string) (list apiv0.ServerListResponse) {
	f.t.Helper()
	err := json.Unmarshal([]byte(f.get(rest, http.StatusOK)), &list)
	var names []string
	for _, s := range list.Servers {
		names = append(names, strings.TrimPrefix(s.Server.Name, "org/"))
	}
	if got := strings.Join(names, " "); err != nil || got != want || list.Metadata.Count != len(names) {
		f.t.Fatalf("%s: got %q, %+v, %v; want %q", rest, got, list.Metadata, err, want)
	}
	return list
}

func TestCallersSeeOnlyTheirListings(t *testing.T) {
	f := newFixture(t)
	f.wantList("", "")
	revision := f.put("open", record.Listing{Public: true, Contact: "it@example.org"}, 0)
	f.put("staff", record.Listing{}, 0)
	f.put("team", record.Listing{VisibleTo: []string{"group:corp#hr", "email:corp#ann@example.org"}}, 0)
	if f.wantList("?limit=1", "open").Metadata.NextCursor != "" || strings.Contains(f.get("", http.StatusOK), "it@") {
		t.Error("an anonymous caller learns of a hidden listing or a contact")
	}
	if f.get("/org%2Fstaff/versions", http.StatusNotFound) != f.get("/org%2Fnone/versions", http.StatusNotFound) {
		t.Error("a hidden name differs from an unknown name")
	}
	f.put("open", record.Listing{}, revision)
	f.wantList("", "")

	address, _ := record.ParseSubject("email:corp#ann@example.org")
	f.caller = exchange.Caller{Principal: record.Principal{Issuer: "corp", Subject: "1"}, Method: "jwt", Addresses: []record.Hash{address.Address()}}
	f.wantList("", "open staff") // presents the address, but does not own it
	f.caller.Email = address.Name
	f.wantList("", "open staff team")
	f.caller.Email, f.caller.Groups = "", []string{"hr"}
	f.wantList("", "open staff team")
	f.caller.Principal.Issuer = "other"
	f.wantList("", "open staff")
}

func TestQueriesFilterAndPage(t *testing.T) {
	f := newFixture(t)
	f.put("a", record.Listing{Public: true}, 0)
	f.put("b", record.Listing{Public: true, Status: record.ListingDeleted}, 0)
	f.put("c", record.Listing{Public: true, Title: "Tracker"}, 0)
	f.put("d", record.Listing{Public: true, Document: `{"name":"org/a","version":"9"}`}, 0) // lost a race for the name
	first := f.wantList("?limit=1", "a")
	a := first.Servers[0].Server
	if remote := a.Remotes[0]; remote.URL != "https://example.org/gw/servers/crm/mcp" || !remote.Headers[0].IsSecret {
		t.Errorf("the remote is %+v", remote)
	}
	f.wantList("?cursor="+first.Metadata.NextCursor, "c")
	f.wantList("?search=TRACK&version=latest&limit=500", "c")
	f.wantList("?version="+a.Version, "a")
	f.wantList("?include_deleted=true", "a b c")
	f.wantList("?updated_since=1960-01-01T00:00:00+01:00", "a b c")
	f.wantList("?updated_since=2200-01-01T00:00:00Z", "")
	f.wantList("/org/b/versions?include_deleted=true", "b")
	f.get("/org%2Fa/versions/"+a.Version, http.StatusOK)
	for _, rest := range []string{"/org%2Fa/versions/9", "/org%2Fb/versions/latest", "/org%2Fa"} {
		f.get(rest, http.StatusNotFound)
	}
	for _, query := range []string{"limit=0", "cursor=nonsense", "updated_since=today", "include_deleted=maybe"} {
		f.get("?"+query, http.StatusBadRequest)
	}
}

func TestMirrorsReceiveAllEntriesAfterAnyNodeStarts(t *testing.T) {
	f := newFixture(t)
	f.put("a", record.Listing{Public: true}, 0)
	sinceUpdate := func(list apiv0.ServerListResponse) string {
		return "?updated_since=" + list.Servers[0].Meta.Official.UpdatedAt.Format(time.RFC3339Nano)
	}
	since := sinceUpdate(f.wantList("", "a"))
	f.wantList(since, "")
	f.Behind = -time.Minute
	f.Must(t, node, &fsm.PutMember{Member: record.Member{Node: "n2", Disk: record.ID{2}, Process: record.ID{2}, PeerAddr: "n2:1", Supports: fsm.MaxVersion}})
	since = sinceUpdate(f.wantList(since, "a"))
	f.wantList(since, "")
}

func TestANameIsUnknownOnlyAfterTheLeaderConfirmsIt(t *testing.T) {
	f := newFixture(t)
	f.confirm = func() error {
		f.put("late", record.Listing{Public: true}, 0)
		return nil
	}
	f.get("/org%2Flate/versions/latest", http.StatusOK)
	f.confirm = func() error { return fault.New(fault.Unavailable, "no leader") }
	f.get("/org%2Flate/versions/latest", http.StatusOK)
	f.get("/org%2Fother/versions/latest", http.StatusServiceUnavailable)
	f.index.ready = f.confirm
	f.get("", http.StatusServiceUnavailable)
}

func TestTheDefaultNamespaceIsTheReversedHost(t *testing.T) {
	for address, want := range map[string]string{
		"https://mcp.example.org:8443/gw": "org.example.mcp",
		"http://127.0.0.1:7440":           "local.mcpraft",
		"http://[::1]":                    "local.mcpraft",
		"http://my_host":                  "local.mcpraft",
	} {
		if got := DefaultNamespace(address); got != want {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}

func TestServerThatRunsInItsClientsHasNoEntry(t *testing.T) {
	f := newFixture(t)
	f.put("open", record.Listing{Public: true}, 0)
	f.wantList("", "open")
	revision := f.Must(t, node, &fsm.PutUpstream{Upstream: record.Upstream{Alias: "crm", Transport: record.TransportClient}}).Revision
	f.wantList("", "")
	f.Must(t, node, &fsm.PutUpstream{IfRevision: revision, Upstream: record.Upstream{Alias: "crm", Transport: record.TransportStdio, Command: "crm"}})
	f.wantList("", "open")
}
