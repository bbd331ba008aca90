package policy

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/clustertest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// origin serves all upstreams and webhooks on the in-memory network. Personal keys require HTTPS
	// or a loopback address.
	origin   = "http://127.0.0.1:23000"
	webAlias = "web" // an upstream that taints its callers

	issuer        = "https://idp.example"
	audience      = "gateway"
	adminAudience = "gateway-admin"
	issuerSecret  = "the-secret-that-signs-the-tokens-of-all-users"

	unrestricted = "unrestricted" // labels the log before all restrictions

	clusterEventTime = 4500 * time.Millisecond
	settlingTime     = 3 * time.Second
)

var linearizable = adminapi.ReadOptions{Consistency: adminapi.Linearizable}

// A cluster runs many scenarios concurrently.
type cluster struct {
	*clustertest.Cluster
	t          *testing.T
	ctx        context.Context // done after the last observation
	background sync.WaitGroup
	nodes      []int // indexes in Nodes; the leader is first
	admin      *adminapi.Client
	lead       *adminapi.Client // acts as teamLead
	eventDone  chan struct{}    // closed after the cluster event
	accessLock chan struct{}    // serializes access changes; a mutex would stop virtual time
	mux        *http.ServeMux
	scenarios  map[string]*scenario // by alias
	began      time.Time
}

// runPlans returns the histories of plans, which must have the same cluster event or none.
func runPlans(t *testing.T, plans []*plan) (histories []history) {
	c := &cluster{t: t, ctx: t.Context(), mux: http.NewServeMux(), eventDone: make(chan struct{}), accessLock: make(chan struct{}, 1), scenarios: make(map[string]*scenario)}
	t.Cleanup(c.background.Wait) // after the nodes are gone
	c.start(plans[0].event.restores)
	c.setUp(plans)
	time.Sleep(settlingTime)

	c.began = time.Now()
	c.background.Go(c.dispatchApprovals)
	var event sync.WaitGroup
	if apply := plans[0].event.cluster; apply != nil {
		event.Go(func() {
			time.Sleep(clusterEventTime)
			c.each(func(s *scenario) { s.record(eventHappened, "") })
			apply(c)
			close(c.eventDone)
		})
	}
	c.each((*scenario).play)
	event.Wait()
	time.Sleep(settlingTime)
	c.recordFinalState()
	c.recordUsage()
	for _, s := range c.scenarios {
		histories = append(histories, s.history())
	}
	slices.SortFunc(histories, func(a, b history) int { return a.seed - b.seed })
	return histories
}

// start starts three nodes. It leaves all timeouts of calls at their defaults, except that restarts must
// fit in callTimeout. The relaxed profile has fewer heartbeats, which saves processor time.
func (c *cluster) start(archive bool) {
	c.Cluster = clustertest.New(c.t, "test", 3)
	c.WriteFile("issuer", issuerSecret)
	c.Settings = []string{
		"auth.issuers.corp.issuer=" + issuer, "auth.issuers.corp.audience=" + audience, "auth.issuers.corp.admin_audience=" + adminAudience,
		"auth.issuers.corp.secret_file=" + filepath.Join(c.Dir, "issuer"), "auth.public_url=https://gateway.example",
		"access.mode=enforce", "mcp.sse=true", "cache.memory=4MiB", "shutdown.drain=3s", "cluster.profile=relaxed", "log.level=error",
	}
	for _, n := range c.Nodes {
		n.Settings = []string{"listen.tcp.addr=" + n.TCP}
	}
	if archive {
		c.EnableArchive()
	}
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	if archive {
		c.AwaitBackup()
	}
}

// adminAs returns a client with a token for the given nodes, or for all nodes.
func (c *cluster) adminAs(token string, nodes ...int) *adminapi.Client {
	return c.ClientWith(adminapi.Config{Token: token}, nodes...)
}

// httpClient returns a client that connects from the given host.
func httpClient(host string) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: dialFrom(host)}}
}

func dialFrom(host string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		return clustertest.DialFrom(ctx, host, addr)
	}
}

// restart stops a node gracefully, and starts it again.
func (c *cluster) restart(node int) {
	c.Nodes[node].Stop()
	c.Start(node)
	c.Ready(node)
}

func (c *cluster) setUp(plans []*plan) {
	first := c.Leader()
	c.nodes = []int{first, (first + 1) % 3, (first + 2) % 3}
	c.admin, c.lead = c.adminAs(c.Token, c.nodes[survivor]), c.adminAs(c.sign(teamLead, adminAudience), c.nodes[survivor])
	c.mux.HandleFunc("/deny", serveWebhook)
	c.mux.HandleFunc("/mask", serveWebhook)
	clustertest.Serve(c.t, strings.TrimPrefix(origin, "http://"), c.mux)

	taints := guardrail{check: check{spec: `"taint":"untrusted"`}, scope: scope{selector: `"on":["server/SERVER"]`}}
	web := &scenario{plan: &plan{guardrails: []guardrail{taints}}, cluster: c, alias: webAlias}
	web.addServers()
	var access, narrowed adminapi.AccessChange
	addTeam(&access)
	for _, p := range plans {
		s := c.newScenario(p)
		c.scenarios[s.alias] = s
		s.addAccess(&access)
		s.addRole(&narrowed, p.role)
	}
	c.changeAccess(access)
	time.Sleep(propagation)
	c.each((*scenario).addServers)
	if plans[0].event.restores {
		_, err := c.admin.LabelPITR(c.ctx, adminapi.PITRLabelSpec{Name: unrestricted})
		c.check(err)
	}
	c.changeAccess(narrowed)
	web.restrict()
	c.each((*scenario).restrict)
	c.each(func(s *scenario) { s.delegate(s) })
}

// each calls f for all scenarios concurrently, and waits for the calls.
func (c *cluster) each(f func(*scenario)) {
	var all sync.WaitGroup
	for _, s := range c.scenarios {
		all.Go(func() { f(s) })
	}
	all.Wait()
}

func (c *cluster) changeAccess(change adminapi.AccessChange) {
	c.accessLock <- struct{}{}
	defer func() { <-c.accessLock }()
	c.must(c.admin.ChangeAccess(c.ctx, &adminapi.ChangeAccessRequest{AccessChange: change}))
}

// dispatchApprovals passes each new request to the approver of its scenario.
func (c *cluster) dispatchApprovals() {
	seen := make(map[string]bool)
	for sleep(c.ctx, 700*time.Millisecond) {
		page, _, _ := c.admin.Approvals(c.ctx, &adminapi.ApprovalsRequest{State: "pending", Limit: 1000}) // fails during an election
		for _, a := range page.Items {
			if a.Missing > 0 && a.Tool == "work" && !seen[a.ID] {
				seen[a.ID] = true
				c.background.Go(func() { c.scenarios[a.Server].decide(a.ID) })
			}
		}
	}
}

func (c *cluster) recordFinalState() {
	tasks, _, err := c.admin.Tasks(c.ctx, &adminapi.TasksRequest{Status: adminapi.TasksActive, Limit: 1000})
	c.check(err)
	for _, task := range tasks.Items {
		c.scenarios[task.Server].record(taskActive, task.Status)
	}
	filter := adminapi.AuditFilter{Action: "tools.call"}
	log, _, err := c.admin.Audit(c.ctx, &adminapi.AuditRequest{AuditFilter: filter, Oldest: true, Limit: adminapi.MaxAuditRows})
	c.check(err)
	for _, row := range log.Items {
		if alias, ok := strings.CutSuffix(row.ResourceID, "/work"); ok {
			c.scenarios[strings.TrimPrefix(alias, teamPrefix)].recordAudit(row)
		}
	}
}

// recordUsage adds an observation for each call in the usage history.
func (c *cluster) recordUsage() {
	report, _, err := c.admin.UsageReport(c.ctx, &adminapi.UsageRequest{Since: "1d", By: "tool"})
	c.check(err)
	for _, row := range report.Items {
		if row.Tool != "work" {
			continue
		}
		succeeded := row.Calls - row.Errors - row.Denied - row.Other
		for outcome, n := range map[string]uint64{"success": succeeded, "error": row.Errors, "denial": row.Denied, "other": row.Other} {
			for range n {
				c.scenarios[strings.TrimPrefix(row.Server, teamPrefix)].record(counted, outcome)
			}
		}
	}
}

// serveWebhook is an external check that denies or masks card numbers.
func serveWebhook(w http.ResponseWriter, r *http.Request) {
	var request struct{ Payload json.RawMessage }
	_ = json.NewDecoder(r.Body).Decode(&request)
	switch masked := strings.ReplaceAll(string(request.Payload), anyCard, "****"); {
	case masked == string(request.Payload):
		writeJSON(w, http.StatusOK, object{"decision": "allow"})
	case r.URL.Path == "/mask":
		writeJSON(w, http.StatusOK, object{"decision": "allow", "payload": json.RawMessage(masked)})
	default:
		writeJSON(w, http.StatusOK, object{"decision": "deny"})
	}
}

// must checks the error of an admin request.
func (c *cluster) must(_ any, _ adminapi.Info, err error) {
	c.t.Helper()
	c.check(err)
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil && c.ctx.Err() == nil {
		c.t.Error(err)
	}
}
