package scripttest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/problems"
)

// fakeToken is the token that the fake cluster takes.
const fakeToken = "fake-token-of-thirty-two-characters"

// fakeTime is the time of every change of the fake cluster: an hour and a half
// ago, which lists show as 1h.
var fakeTime = adminapi.TimeOf(time.Now().Add(-90 * time.Minute))

// A fakeCluster answers /v1 like three nodes would, from memory: what the CLI
// needs to be tested without any.
type fakeCluster struct {
	servers map[string]*httptest.Server // by node name

	mu        sync.Mutex
	index     uint64
	leader    string
	members   []adminapi.Member
	entries   map[string]adminapi.Entry // by type and key
	upstreams map[string]adminapi.Upstream
	virtuals  map[string]adminapi.Virtual
	firewall  adminapi.Firewall
	limits    map[string]adminapi.Limit
	hidden    record.HiddenTools
	more      int               // tools that clients see beside those of upstreams
	secrets   map[string]string // of credentials, by name
	sessions  []adminapi.Session
	settings  adminapi.SessionSettings
	tokens    map[string]adminapi.Token
	access    adminapi.Access
	behind    map[string]uint64 // entries that a node has not applied
	stopped   map[string]bool
	cut       string // a node that reaches no other
	alarms    map[string][]string
}

func newFakeCluster(t *testing.T) *fakeCluster {
	f := &fakeCluster{
		servers:   make(map[string]*httptest.Server),
		index:     10,
		leader:    "n1",
		entries:   make(map[string]adminapi.Entry),
		upstreams: make(map[string]adminapi.Upstream),
		virtuals:  make(map[string]adminapi.Virtual),
		limits:    make(map[string]adminapi.Limit),
		secrets:   make(map[string]string),
		tokens:    make(map[string]adminapi.Token),
		access:    newAccess(),
		behind:    make(map[string]uint64),
		stopped:   make(map[string]bool),
		alarms:    make(map[string][]string),
		settings:  adminapi.SessionSettings{TTL: 3600_000, MaxTotal: 1000, MaxPerPrincipal: 10, CleanupInterval: 1000, TombstoneTTL: 60_000},
	}
	for i, node := range []string{"n1", "n2", "n3"} {
		s := httptest.NewServer(f.handler(node))
		t.Cleanup(s.Close)
		f.servers[node] = s
		f.members = append(f.members, adminapi.Member{
			Node: node, Disk: strings.Repeat(strconv.Itoa(i+1), 32), Voter: true, Binary: "1.0.0",
			PeerAddr: fmt.Sprintf("127.0.0.1:74%d2", 5+i), AdminAddr: strings.TrimPrefix(s.URL, "http://"),
			MCPAddr: strings.TrimPrefix(s.URL, "http://"),
		})
	}
	for i, state := range []string{"active", "suspended"} {
		f.sessions = append(f.sessions, adminapi.Session{
			ID: strings.Repeat(string(rune('a'+i)), 32), User: adminapi.Principal{Issuer: "https://idp.example", Subject: "alice"},
			ClientID: "client-1", State: state, OwnerNode: "n1", Created: fakeTime, LastActive: fakeTime, Expires: fakeTime, Revision: 3,
			Endpoint: "demo", Protocol: "2025-11-25", Bindings: []adminapi.Binding{{Upstream: "demo", Protocol: "2025-06-18", Session: true, Subscriptions: 2}},
		})
	}
	return f
}

// addrs lists the admin addresses of all nodes, also of those that are down.
func (f *fakeCluster) addrs() []string {
	var list []string
	for _, node := range sortedNames(f.servers) {
		list = append(list, f.servers[node].Listener.Addr().String())
	}
	return list
}

// control changes the cluster as a line of a script says.
func (f *fakeCluster) control(line string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	word, rest, _ := strings.Cut(line, " ")
	node, what, _ := strings.Cut(rest, " ")
	switch word {
	case "stop":
		f.stopped[node] = true
		f.servers[node].Close()
	case "cut":
		f.cut = node
	case "admin": // the node announces that address of its admin API
		i := slices.IndexFunc(f.members, func(m adminapi.Member) bool { return m.Node == node })
		f.members[i].AdminAddr = what
	case "replace": // the node comes back with another disk
		i := slices.IndexFunc(f.members, func(m adminapi.Member) bool { return m.Node == node })
		now := f.members[i]
		now.Disk, now.Voter = strings.Repeat("f", 32), false
		f.members[i] = adminapi.Member{Node: node, Disk: f.members[i].Disk, Voter: true, Former: true}
		f.members = slices.Insert(f.members, i+1, now)
	case "leader":
		f.leader = strings.TrimPrefix(node, "none")
	case "behind":
		n, err := strconv.ParseUint(what, 10, 64)
		f.behind[node] = n
		return err
	case "alarm":
		f.alarms[node] = append(f.alarms[node], what)
	case "expiring": // every token, in ten days
		for name, token := range f.tokens {
			token.Expires = adminapi.TimeOf(time.Now().Add(10 * 24 * time.Hour))
			f.tokens[name] = token
		}
	case "many": // tools
		f.more = 50
	case "failing": // an upstream
		u := f.upstreams[node]
		u.Health = []adminapi.UpstreamHealth{{Node: "n1", Target: u.URL, InUse: true, Failing: true, Reason: what}}
		f.upstreams[node] = u
	default:
		return fmt.Errorf("unknown control %q", word)
	}
	return nil
}

type fakeHandler func(r *http.Request) (any, error)

func (f *fakeCluster) handler(node string) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, write bool, h fakeHandler) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			f.mu.Lock()
			defer f.mu.Unlock()
			body, err := f.admit(node, r, write)
			if err == nil {
				body, err = h(r)
			}
			f.answer(w, body, err)
		})
	}
	handle("PUT /v1/registry/{type}/{key...}", true, f.register)
	handle("DELETE /v1/registry/{type}/{key...}", true, f.unregister)
	handle("GET /v1/registry/{type}/{key...}", false, f.whereis)
	handle("GET /v1/registry/{type}", false, f.list)
	handle("GET /v1/sessions", false, f.listSessions)
	handle("GET /v1/sessions/{id}", false, f.session)
	handle("DELETE /v1/sessions/{id}", true, f.moveSession("dead"))
	handle("POST /v1/sessions/{id}/suspend", true, f.moveSession("suspended"))
	handle("POST /v1/sessions/{id}/resume", true, f.moveSession("active"))
	handle("GET /v1/settings/sessions", false, func(*http.Request) (any, error) { return f.settings, nil })
	handle("PATCH /v1/settings/sessions", true, func(r *http.Request) (any, error) {
		f.index++
		return f.receipt(), json.NewDecoder(r.Body).Decode(&f.settings)
	})
	handle("PUT /v1/upstreams/{alias}", true, f.putUpstream)
	handle("PATCH /v1/upstreams/{name}", true, f.patchUpstream)
	handle("GET /v1/upstreams", false, f.listUpstreams)
	handle("GET /v1/upstreams/{alias}", false, f.upstream)
	handle("DELETE /v1/upstreams/{alias}", true, f.removeUpstream)
	handle("PUT /v1/credentials/{name}", true, f.putCredential)
	handle("GET /v1/credentials/{name}", false, func(r *http.Request) (any, error) {
		header, _, _ := strings.Cut(f.secrets[r.PathValue("name")], ": ")
		return adminapi.Credential{Name: r.PathValue("name"), Kind: record.CredentialHeader, Header: header}, nil
	})
	handle("DELETE /v1/credentials/{name}", true, f.removeCredential)
	handle("POST /v1/apply", false, planImport)
	handle("POST /v1/preview", false, previewWithoutRunners)
	f.fakeTokens(handle)
	f.fakeVirtuals(handle)
	f.fakeLimits(handle)
	f.fakeCache(handle)
	f.fakeFirewall(handle)
	f.fakeAccess(handle)
	f.fakeReviews(handle)
	mux.HandleFunc("/servers/{alias}/mcp", f.mcp)
	mux.HandleFunc("/servers/{alias}/mcp/find", f.mcp)
	mux.HandleFunc("/mcp", f.mcp)
	mux.HandleFunc("/mcp/find", f.mcp)
	handle("GET /v1/cluster/members", false, func(*http.Request) (any, error) {
		return adminapi.Page[adminapi.Member]{Items: f.membersNow()}, nil
	})
	handle("PUT /v1/cluster/members/{node}", true, func(r *http.Request) (any, error) {
		f.members = append(f.members, adminapi.Member{Node: r.PathValue("node")})
		return adminapi.MemberChange{Node: r.PathValue("node")}, nil
	})
	handle("POST /v1/cluster/members/{node}/promote", true, f.changeMember(func(m *adminapi.Member) { m.Voter = true }))
	handle("POST /v1/cluster/members/{node}/demote", true, f.changeMember(func(m *adminapi.Member) { m.Voter = false }))
	handle("POST /v1/cluster/members/{node}/decommission", true, func(r *http.Request) (any, error) {
		var spec adminapi.DecommissionSpec
		if err := json.NewDecoder(r.Body).Decode(&spec); err != nil {
			return nil, err
		}
		if !spec.DryRun {
			f.members = slices.DeleteFunc(f.members, func(m adminapi.Member) bool { return m.Node == r.PathValue("node") })
		}
		result, err := json.Marshal(adminapi.Decommission{Node: r.PathValue("node"), DryRun: spec.DryRun})
		return adminapi.WorkLine{Result: result}, err
	})
	handle("GET /v1/cluster/leader", false, func(*http.Request) (any, error) { return f.leaderNow(), nil })
	handle("POST /v1/cluster/leader", true, f.transfer)
	handle("POST /v1/cluster/init", false, func(*http.Request) (any, error) {
		if f.leader != "" {
			return nil, fault.New(fault.Conflict, "node %s already belongs to cluster fake (cccccccc)", node)
		}
		f.leader = node
		return adminapi.Cluster{Node: node, ID: strings.Repeat("c", 32), Name: "fake"}, nil
	})
	handle("GET /v1/status", false, func(*http.Request) (any, error) { return f.status(node), nil })
	handle("GET /v1/cluster/status", false, func(*http.Request) (any, error) { return f.clusterStatus(node) })
	handle("GET /v1/workers", false, func(*http.Request) (any, error) {
		return adminapi.Worker{Name: "mcpraft", Strategy: "one_for_one", State: "running", Children: []adminapi.Worker{
			{Name: "core", Strategy: "one_for_all", State: "running", Children: []adminapi.Worker{
				{Name: "registry", State: "running"},
				{Name: "sessions", State: "restarting", Restarts: 2, LastFailure: "panic: \x1b[31mred"},
			}},
		}}, nil
	})
	return mux
}

// admit refuses who may not ask, writes while there is no leader, and what a node that is
// cut off cannot do.
func (f *fakeCluster) admit(node string, r *http.Request, write bool) (any, error) {
	if r.Header.Get("Authorization") != "Bearer "+fakeToken {
		return nil, fault.New(fault.Unauthenticated, "the request carries no valid token").WithHint("send Authorization: Bearer TOKEN")
	}
	if write && f.leader == "" {
		return nil, fault.New(fault.NoLeader, "the cluster has no leader").WithHint("try again in a moment")
	}
	switch {
	case node != f.cut:
	case write: // it looks for the leader for longer than anybody waits
		return nil, fault.New(fault.Timeout, "the request ended before the change was proposed")
	case r.URL.Query().Get("consistency") == "bounded":
		return nil, fault.New(fault.Stale, "this replica may be 7s behind")
	}
	return nil, nil
}

func (f *fakeCluster) answer(w http.ResponseWriter, body any, err error) {
	info := adminapi.Info{Index: f.index, Timeline: "1-00000001"}
	info.SetHeader(w.Header())
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		e := fault.As(err)
		w.WriteHeader(e.Kind.Status())
		body = adminapi.ErrorBody{Error: adminapi.ErrorOf(e, "req-1")}
	}
	_ = json.NewEncoder(w).Encode(body)
}

func (f *fakeCluster) receipt() adminapi.Receipt {
	return adminapi.Receipt{Revision: f.index, Time: fakeTime}
}

// match compares If-Match with the revision of what exists.
func match(r *http.Request, what string, exists bool, revision uint64) error {
	header := r.Header.Get(adminapi.HeaderIfMatch)
	wanted, _ := adminapi.ParseETag(header)
	switch {
	case header == "" && exists && r.Method == http.MethodPut:
		return fault.New(fault.Conflict, "%s already exists, with revision %d", what, revision).
			WithHint("to replace it, name that revision").WithDetail("revision", strconv.FormatUint(revision, 10))
	case header != "" && !exists, !exists && r.Method != http.MethodPut:
		return fault.New(fault.NotFound, "%s is not registered", what)
	case header != "" && wanted != revision:
		return fault.New(fault.Precondition, "%s has revision %d, not %d", what, revision, wanted).
			WithHint("read it again and decide anew").WithDetail("revision", strconv.FormatUint(revision, 10))
	}
	return nil
}

func entryName(r *http.Request) string { return r.PathValue("type") + " " + r.PathValue("key") }

func (f *fakeCluster) register(r *http.Request) (any, error) {
	old, exists := f.entries[entryName(r)]
	if err := match(r, entryName(r), exists, old.Revision); err != nil {
		return nil, err
	}
	var spec adminapi.EntrySpec
	if err := json.NewDecoder(r.Body).Decode(&spec); err != nil {
		return nil, err
	}
	f.index++
	f.entries[entryName(r)] = adminapi.Entry{
		Type: r.PathValue("type"), Key: r.PathValue("key"), Metadata: spec.Metadata, OwnerNode: spec.OwnerNode,
		Location: spec.Location, Created: fakeTime, Updated: fakeTime, Revision: f.index,
		Principal: adminapi.Principal{Issuer: "mcpraft", Subject: "admin"},
	}
	return f.receipt(), nil
}

func (f *fakeCluster) unregister(r *http.Request) (any, error) {
	old, exists := f.entries[entryName(r)]
	if err := match(r, entryName(r), exists, old.Revision); err != nil {
		return nil, err
	}
	f.index++
	delete(f.entries, entryName(r))
	return f.receipt(), nil
}

func (f *fakeCluster) whereis(r *http.Request) (any, error) {
	e, exists := f.entries[entryName(r)]
	if !exists {
		return nil, fault.New(fault.NotFound, "%s is not registered", entryName(r))
	}
	return e, nil
}

func (f *fakeCluster) list(r *http.Request) (any, error) {
	q := r.URL.Query()
	limit, _ := strconv.Atoi(q.Get("limit"))
	if limit == 0 {
		limit = adminapi.DefaultListLimit
	}
	var page adminapi.Page[adminapi.Entry]
	for _, name := range sortedNames(f.entries) {
		e := f.entries[name]
		if e.Type != r.PathValue("type") || !strings.HasPrefix(e.Key, q.Get("prefix")) || e.Key <= q.Get("after") {
			continue
		}
		if len(page.Items) == limit {
			page.Next = page.Items[limit-1].Key
			break
		}
		page.Items = append(page.Items, e)
	}
	return page, nil
}

func sortedNames[V any](m map[string]V) []string {
	var names []string
	for name := range m {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func (f *fakeCluster) listSessions(r *http.Request) (any, error) {
	q := r.URL.Query()
	page := adminapi.SessionPage{Items: []adminapi.Session{}}
	for _, s := range f.sessions {
		if (q.Get("state") == "" || s.State == q.Get("state")) && (q.Get("user") == "" || s.User.String() == q.Get("user")) &&
			(q.Get("client") == "" || s.ClientID == q.Get("client")) {
			page.Items = append(page.Items, s)
		}
	}
	return page, nil
}

func (f *fakeCluster) findSession(r *http.Request) (*adminapi.Session, error) {
	for i := range f.sessions {
		if strings.HasPrefix(f.sessions[i].ID, r.PathValue("id")) {
			return &f.sessions[i], nil
		}
	}
	return nil, fault.New(fault.NotFound, "there is no session %s", r.PathValue("id"))
}

func (f *fakeCluster) session(r *http.Request) (any, error) {
	s, err := f.findSession(r)
	if err != nil {
		return nil, err
	}
	return *s, nil
}

func (f *fakeCluster) moveSession(to string) fakeHandler {
	return func(r *http.Request) (any, error) {
		s, err := f.findSession(r)
		if err != nil {
			return nil, err
		}
		if s.State == "dead" {
			return nil, fault.New(fault.Conflict, "session %s is dead, it cannot become %s", r.PathValue("id"), to)
		}
		f.index++
		s.State, s.Revision = to, f.index
		return f.receipt(), nil
	}
}

func (f *fakeCluster) putUpstream(r *http.Request) (any, error) {
	alias := r.PathValue("alias")
	old, exists := f.upstreams[alias]
	if err := match(r, "upstream "+alias, exists, old.Revision); err != nil {
		return nil, err
	}
	u := adminapi.Upstream{Alias: alias, Created: fakeTime, Updated: fakeTime}
	var body adminapi.PutUpstreamRequest
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return nil, err
	}
	u.UpstreamSpec = body.UpstreamSpec
	if u.Transport == record.TransportStdio && u.SessionMode == "per_call" {
		return nil, fault.New(fault.Invalid, "a process for each call is not offered")
	}
	if body.Secrets != nil && len(body.Secrets.Headers) > 0 {
		u.Credential = f.sealHeaders(alias, body.Secrets.Headers)
	} else if r.Header.Get("If-Match") != "" && r.Header.Get(adminapi.HeaderNewRevision) == "" && reflect.DeepEqual(old.UpstreamSpec, u.UpstreamSpec) {
		return adminapi.Receipt{Revision: old.Revision, Time: fakeTime}, nil
	}
	f.index++
	u.Revision = f.index
	f.upstreams[alias] = u
	return f.receipt(), nil
}

// sealHeaders stores the headers of a request, and returns the name of their credential. It retains no other header.
func (f *fakeCluster) sealHeaders(alias string, headers []adminapi.Header) string {
	var names, values []string
	for _, h := range headers {
		names = append(names, h.Name)
		values = append(values, h.Value)
	}
	f.secrets["header-"+alias] = strings.Join(names, ",") + ": " + strings.Join(values, "\n")
	return "header-" + alias
}

func (f *fakeCluster) patchUpstream(r *http.Request) (any, error) {
	old := f.upstreams[r.PathValue("name")]
	r.SetPathValue("alias", r.PathValue("name"))
	if r.Header.Get("If-Match") == "" {
		r.Header.Set("If-Match", adminapi.ETag(old.Revision))
	}
	return mergedInto(func(string) any { return old.UpstreamSpec }, f.putUpstream)(r)
}

func (f *fakeCluster) listUpstreams(*http.Request) (any, error) {
	var page adminapi.Page[adminapi.Upstream]
	for _, name := range sortedNames(f.upstreams) {
		u := f.upstreams[name]
		u.Status.State, _ = u.StateOf()
		page.Items = append(page.Items, u)
	}
	return page, nil
}

func (f *fakeCluster) upstream(r *http.Request) (any, error) {
	u, exists := f.upstreams[r.PathValue("alias")]
	if !exists {
		return nil, fault.New(fault.NotFound, "there is no upstream %s", r.PathValue("alias"))
	}
	if !u.Disabled && u.Alias != "bare" { // others are listed at once
		u.Catalogue = &adminapi.Catalogue{Tools: 2, Tokens: 70, Protocol: "2025-06-18", Listed: fakeTime, Upstream: u.Revision}
		if f.hidden.Compile().Rule(u.Alias, "add") != nil {
			u.Catalogue.Tools, u.Catalogue.HiddenTools = 1, 1
		}
	}
	return u, nil
}

func (f *fakeCluster) removeUpstream(r *http.Request) (any, error) {
	alias := r.PathValue("alias")
	old, exists := f.upstreams[alias]
	if err := match(r, "upstream "+alias, exists, old.Revision); err != nil {
		return nil, err
	}
	f.index++
	delete(f.upstreams, alias)
	if r.URL.Query().Has("credentials") {
		delete(f.secrets, "header-"+alias)
	}
	return f.receipt(), nil
}

func (f *fakeCluster) putCredential(r *http.Request) (any, error) {
	var body adminapi.NewCredential
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return nil, err
	}
	_, exists := f.secrets[r.PathValue("name")]
	if err := match(r, "credential "+r.PathValue("name"), exists, 0); err != nil {
		return nil, err
	}
	f.index++
	f.secrets[r.PathValue("name")] = body.Header + ": " + body.Secret
	return f.receipt(), nil
}

func (f *fakeCluster) removeCredential(r *http.Request) (any, error) {
	f.index++
	delete(f.secrets, r.PathValue("name"))
	return f.receipt(), nil
}

func (f *fakeCluster) membersNow() []adminapi.Member {
	list := slices.Clone(f.members)
	for i := range list {
		m := &list[i]
		m.Leader = m.Node == f.leader
		if f.stopped[m.Node] || m.Former {
			m.Problem = "node " + m.Node + " cannot be reached"
			continue
		}
		m.Reachable, m.Serving, m.Applied, m.Alarms = true, true, f.index-f.behind[m.Node], f.alarms[m.Node]
	}
	return list
}

func (f *fakeCluster) clusterStatus(node string) (any, error) {
	here := f.status(node)
	own := make([]*adminapi.Status, len(here.Members))
	for i, m := range here.Members {
		if m.Reachable {
			own[i] = new(f.status(m.Node))
		}
	}
	view := adminapi.ClusterStatusOf(here, "1-00000001", own, here.Committed)
	view.Access = f.access.Mode
	list := slices.SortedFunc(maps.Values(f.upstreams), func(a, b adminapi.Upstream) int { return strings.Compare(a.Alias, b.Alias) })
	for i := range list {
		list[i].Attention = problems.OfUpstream(&list[i], problems.Evidence{Members: len(own)})
	}
	view.AddUpstreams(list)
	return view, nil
}

func (f *fakeCluster) changeMember(change func(*adminapi.Member)) fakeHandler {
	return func(r *http.Request) (any, error) {
		for i := range f.members {
			if f.members[i].Node == r.PathValue("node") {
				change(&f.members[i])
				return adminapi.MemberChange{Node: r.PathValue("node")}, nil
			}
		}
		return nil, fault.New(fault.NotFound, "%s is not a member", r.PathValue("node"))
	}
}

func (f *fakeCluster) leaderNow() adminapi.Leader { return adminapi.Leader{Node: f.leader, Term: 2} }

func (f *fakeCluster) transfer(r *http.Request) (any, error) {
	var spec adminapi.TransferSpec
	if err := json.NewDecoder(r.Body).Decode(&spec); err != nil {
		return nil, err
	}
	f.leader = cli.FirstNonEmpty(spec.To, "n2")
	return f.leaderNow(), nil
}

func (f *fakeCluster) status(node string) adminapi.Status {
	role := "follower"
	if node == f.leader {
		role = "leader"
	}
	return adminapi.Status{
		Node: node, ClusterID: strings.Repeat("c", 32), ClusterName: "fake", ClusterVersion: 1, Role: role, Leader: f.leader, Term: 2,
		Applied: f.index - f.behind[node], Committed: f.index, Ready: f.leader != "", Sessions: uint64(len(f.sessions)),
		Version: "1.0.0", Alarms: f.alarms[node], Members: f.membersNow(),
		Checks: []adminapi.Check{{Name: "leader", OK: f.leader != "", Detail: "no leader is known"}},
	}
}
