package policy

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

const (
	// origin serves the webhooks on the in-memory network.
	origin        = "http://127.0.0.1:23000"
	firstSitePort = 24000
	webAlias      = "web" // an upstream that taints its callers

	issuer        = "https://idp.example"
	group         = "contractors"
	audience      = "gateway"
	adminAudience = "gateway-admin"

	unrestricted = "unrestricted" // labels the log before all restrictions

	clusterEventTime = 4500 * time.Millisecond
	longDrain        = 25 * time.Second // exceeds the length of a call
	settlingTime     = 3 * time.Second
	releaseTime      = 20 * time.Second // after a node has failed, for an election and the release of its tasks
)

var linearizable = adminapi.ReadOptions{Consistency: adminapi.Linearizable}

// A cluster runs many scenarios concurrently.
type cluster struct {
	*clustertest.Cluster
	t          *testing.T
	ctx        context.Context // done after the last observation
	serving    context.Context // done after the nodes have stopped
	background sync.WaitGroup
	nodes      []int // indexes in Nodes; the leader is first
	admin      *adminapi.Client
	lead       *adminapi.Client // acts as teamLead
	eventDone  chan struct{}    // closed after the cluster event
	accessLock chan struct{}    // serializes access changes; a mutex would stop virtual time
	scenarios  []*scenario
	users      map[string]*scenario // by ID; includes neighbors
	event      event
	eventTime  time.Time
	draining   atomic.Pointer[clustertest.Node]
	began      time.Time
	revives    bool // a killed node starts again, because a client has no other
	hosts      int  // loopback addresses in use
}

// runPlans returns the histories of plans, which must have the same cluster event or none.
func runPlans(t *testing.T, plans []*plan) (histories []history) {
	serving, stopServing := context.WithCancel(context.Background())
	c := &cluster{
		t: t, ctx: t.Context(), serving: serving, event: plans[0].clusterEvent(), eventDone: make(chan struct{}),
		accessLock: make(chan struct{}, 1), users: make(map[string]*scenario), revives: slices.ContainsFunc(plans, (*plan).inClient),
	}
	t.Cleanup(c.background.Wait)
	t.Cleanup(stopServing) // after the nodes are gone
	c.start()
	c.setUp(plans)
	time.Sleep(2 * propagation)
	c.began = time.Now()
	c.background.Go(c.dispatchApprovals)
	c.each(func(s *scenario) {
		s.callAsNeighbor(callsBefore)
		s.callAsNeighbor(leavesApproval)
	})
	time.Sleep(propagation)

	c.eventTime = time.Now().Add(clusterEventTime)
	var event sync.WaitGroup
	if c.event.cluster != nil {
		event.Go(func() {
			defer close(c.eventDone) // also after t.Fatal, or the calls would wait forever
			time.Sleep(clusterEventTime)
			c.each(func(s *scenario) { s.record(eventHappened, c.event.name) })
			c.event.cluster(c)
		})
	}
	c.each((*scenario).play)
	event.Wait()
	if c.event.traits&kills != 0 {
		time.Sleep(time.Until(c.eventTime.Add(releaseTime)))
	}
	time.Sleep(settlingTime)
	c.recordFinalState()
	c.recordUsage()
	for _, s := range c.scenarios {
		histories = append(histories, s.history())
	}

	c.each(func(s *scenario) {
		s.sendReplay(s.lastRetry)
		s.callAsNeighbor(callsAfter)
		s.listTools()
		s.sendStrays()
	})
	for i, s := range c.scenarios {
		h := &histories[i]
		if h.afterward = s.history().entries[len(h.entries):]; s.neighbor != nil {
			h.neighbor = s.neighbor.history().entries
		}
	}

	c.each((*scenario).subscribe)
	for i, s := range c.scenarios {
		if s.subscriber != nil {
			histories[i].subscriber = s.subscriber.history().entries
		}
	}

	time.Sleep(propagation)
	for i, s := range c.scenarios {
		histories[i].unexplained = slices.Concat(s.lookUpErrors(), s.neighbor.lookUpErrors(), s.subscriber.lookUpErrors())
	}
	return histories
}

// start starts three nodes. Drains and waits for input must fit in callTimeout. The relaxed profile has
// fewer heartbeats, which saves processor time.
func (c *cluster) start() {
	archive, drain := c.event.traits&restores != 0, 3*time.Second
	if c.event.traits&drainsNodes != 0 {
		drain = longDrain
	}
	c.Cluster = clustertest.New(c.t, "test", 3)
	c.WriteFile("issuer", issuerPublicKey())
	c.Settings = []string{
		"auth.issuers.corp.issuer=" + issuer, "auth.issuers.corp.audience=" + audience, "auth.issuers.corp.admin_audience=" + adminAudience,
		"auth.issuers.corp.public_key_file=" + filepath.Join(c.Dir, "issuer"), "auth.public_url=" + publicURL,
		"auth.issuers.corp.id_jag=true", "auth.issuers.corp.login.client_id=gateway", "auth.sign_in.issuers=corp", "auth.sign_in.clients." + agent + ".name=Agent",
		"access.mode=enforce", "mcp.sse=true", "mcp.input_timeout=20s", "cache.memory=4MiB", "shutdown.drain=" + drain.String(), "cluster.profile=relaxed", "log.level=error",
		"node.laptop=true",
	}
	c.WriteCommands("")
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
	c.draining.Store(c.Nodes[node])
	defer c.draining.Store(nil)
	c.Nodes[node].Stop()
	c.Start(node)
	c.Ready(node)
}

func (c *cluster) setUp(plans []*plan) {
	first := c.Leader()
	c.nodes = []int{first, (first + 1) % 3, (first + 2) % 3}
	c.admin, c.lead = c.adminAs(c.Token, c.nodes[survivor]), c.adminAs(c.sign(teamLead, adminAudience), c.nodes[survivor])
	webhooks := http.NewServeMux()
	webhooks.HandleFunc("/", serveWebhook)
	webhooks.HandleFunc("/slow/{server}", c.serveSlowCheck)
	clustertest.Serve(c.t, strings.TrimPrefix(origin, "http://"), webhooks)

	tainting := guardrail{spec: `"taint":"untrusted"`, selector: `"on":["server/SERVER"]`}
	web := &scenario{plan: &plan{guardrails: []guardrail{tainting}, wire: overHTTP, setting: settings[0].value}, cluster: c, alias: webAlias}
	web.addSites(firstSitePort)
	web.addServers()
	var access, narrowed adminapi.AccessChange
	addTeam(&access)
	addEmptyGroup(&access)
	for i, p := range plans {
		s := c.newUser(p, fmt.Sprint("s", p.seed), userMark)
		c.scenarios = append(c.scenarios, s)
		s.addSites(firstSitePort + (i+1)*siteCount)
		s.addRole(&access, role{on: []string{"server/SERVER"}})
		narrow := p.role
		narrow.when = narrow.when.and(p.hints.role)
		s.addRole(&narrowed, narrow)
		s.addSubscriber(&access)
		if s.addAccess(&access); p.neighborKind != noNeighbor {
			if s.addNeighbor(); !p.sibling {
				s.neighbor.addAccess(&access)
			}
		}
	}
	c.WriteFile("commands.yaml", c.commands("first"))
	c.changeAccess(access)
	time.Sleep(2 * propagation) // the nodes read the commands, and then announce them
	c.each((*scenario).addServers)
	if plans[0].plans(restores) {
		c.addKnownChecks()
		_, err := c.admin.LabelPITR(c.ctx, adminapi.PITRLabelSpec{Name: unrestricted})
		c.check(err)
	}
	c.each((*scenario).convert)
	c.changeAccess(narrowed)
	web.restrict()
	c.each((*scenario).restrict)
	c.each(func(s *scenario) { s.delegate(s) })
}

// addKnownChecks stores the URL of each webhook in a guardrail that matches no call. A restore replaces an
// external check with a block if the restored state lacks its URL.
func (c *cluster) addKnownChecks() {
	for _, name := range []string{"deny", "mask"} {
		spec := fmt.Sprintf(`{"on":["server/none"],"webhook":"%s/%s","may_change":true}`, origin, name)
		c.must(c.admin.PutObject(c.ctx, record.GuardrailKind, "known-"+name, json.RawMessage(spec), adminapi.WriteOptions{}))
	}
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
				c.background.Go(func() { c.users[a.User.Subject].requester(a.ID).decide(a.ID) })
			}
		}
	}
}

func (c *cluster) recordFinalState() {
	tasks, _, err := c.admin.Tasks(c.ctx, &adminapi.TasksRequest{Status: adminapi.TasksActive, Limit: 1000})
	c.check(err)
	for _, task := range tasks.Items {
		if task.User.Subject != teamLead { // whose calls only occupy a pool
			c.users[task.User.Subject].record(taskActive, task.Status)
		}
	}
	filter := adminapi.AuditFilter{Action: "tools.call"}
	log, _, err := c.admin.Audit(c.ctx, &adminapi.AuditRequest{AuditFilter: filter, Oldest: true, Limit: adminapi.MaxAuditRows})
	c.check(err)
	for _, row := range log.Items {
		if _, user, _ := strings.Cut(row.User, "#"); strings.HasSuffix(row.ResourceID, "/work") {
			c.users[user].senderAt(row.IPAddress).recordAudit(row)
		}
	}
}

// recordUsage adds an observation for each of a user's calls in the usage history.
func (c *cluster) recordUsage() {
	report := func(user string) adminapi.UsageReport {
		r, _, err := c.admin.UsageReport(c.ctx, &adminapi.UsageRequest{Since: "1d", By: "tool", User: user})
		c.check(err)
		return r
	}
	all := report("")
	for _, s := range c.scenarios {
		own := all
		if s.neighbor != nil && s.neighbor.history().exist() {
			own = report(issuer + "#" + s.user)
		}
		for _, row := range own.Items {
			if row.Tool != "work" || strings.TrimPrefix(row.Server, teamPrefix) != s.alias {
				continue
			}
			succeeded := row.Calls - row.Errors - row.Denied - row.Other
			for outcome, n := range map[string]uint64{"success": succeeded, "error": row.Errors, "denial": row.Denied, "other": row.Other} {
				for range n {
					s.record(counted, outcome)
				}
			}
		}
	}
}

// commands returns the command file for the stdio servers.
func (c *cluster) commands(version string) string {
	var list []string
	for _, s := range c.scenarios {
		for i, at := range s.sites {
			if s.wire == overStdio && (i == 0 || i == movedSite && s.plans(moves)) {
				list = append(list, fmt.Sprintf("%s: {command: %q, args: [%s], sandbox: {level: off}}\n", at.command(), at.addr(), version))
			}
		}
	}
	return strings.Join(list, "")
}

// serveWebhook is an external check that denies or masks card numbers.
func serveWebhook(w http.ResponseWriter, r *http.Request) {
	var request struct{ Payload json.RawMessage }
	_ = json.NewDecoder(r.Body).Decode(&request)
	switch masked := strings.ReplaceAll(string(request.Payload), anyCard, "****"); {
	case masked == string(request.Payload):
		writeJSON(w, http.StatusOK, object{"decision": "allow"})
	case r.URL.Path == "/mask":
		writeJSON(w, http.StatusOK, object{"decision": "allow", "payload": json.RawMessage(strings.ReplaceAll(masked, firstOwner, "masked"))})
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
