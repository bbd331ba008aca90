// Package workload is the clients of a run. Each has a name, a principal of its own
// and a file of its own; it sends one request after the other to nodes of its
// choice, never sends one again behind the back of its history, and writes down
// what it was told. A request that was given up stays open in the history.
package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model"
)

// Names of the workloads.
const (
	Registry  = "registry"
	Once      = "once"
	Claims    = "claims"
	Sessions  = "sessions"
	Tokens    = "tokens"
	Expiry    = "expiry"
	Tools     = "tools"
	Children  = "children"
	News      = "news"
	Guarded   = "guarded"
	Logins    = "logins"
	Apply     = "apply"
	Approvals = history.Approvals
	Retries   = history.Retries
	Taints    = history.Taints
	Tasks     = history.Tasks
	Recovery  = "recovery" // needs a cluster with an archive
	Files     = "files"    // not in All, because its files prevent the removal of nodes
)

// All are the workloads in the order in which clients are given to them.
func All() []string {
	return []string{Registry, Sessions, Tools, Once, Claims, Tokens, Children, News, Guarded, Logins, Apply, Approvals, Taints, Tasks, Retries, Expiry}
}

// A Setup is what the clients of a run share.
type Setup struct {
	Cluster  *cluster.Cluster
	Clock    *history.Clock
	Store    *history.Store
	Seed     uint64
	Upstream *Upstream
	Fenced   *Fenced
	Pause    time.Duration // mean time between two requests of a client
}

// A Client does one workload.
type Client struct {
	*Setup
	name     string
	workload string
	rng      *rand.Rand
	out      *history.Writer
	token    string
	subject  string
	admin    map[string]*adminapi.Client // by node
	home     string                      // asked mostly
	server   string                      // alias of the one whose sessions and tools it uses; "" for /mcp
	count    int
	last     uint64 // index of its newest write

	revisions map[string]uint64 // of entries, as it saw them last
	points    []uint64          // indexes whose digest a node has told
	backups   []uint64          // indexes of backups that were taken
}

// New makes client number i, with a token of its own.
func New(ctx context.Context, s *Setup, workload string, i int) (*Client, error) {
	c := &Client{
		Setup: s, name: fmt.Sprintf("%s-%d", workload, i), workload: workload, rng: rand.New(rand.NewPCG(s.Seed, uint64(1000+i))),
		admin: make(map[string]*adminapi.Client), revisions: make(map[string]uint64),
	}
	switch workload {
	case Children:
		c.server = childAlias
	case Files:
		c.server = notesAlias
	case News:
		c.server = newsAlias
	case Guarded:
		c.server = guardedAlias
	case Logins:
		c.server = loginsAlias
	case Approvals, Taints, Retries:
		c.server = guardrailsAlias
	case Tasks:
		c.server = tasksAlias
	default:
		c.server = alias
	}
	if err := c.identify(ctx, "jepsen-"+c.name); err != nil {
		return nil, err
	}
	var err error
	c.out, err = s.Store.Client(c.name)
	return c, err
}

// identify makes the client the principal subject from now on, if there is a leader.
func (c *Client) identify(ctx context.Context, subject string) error {
	token, err := newToken(ctx, c.Cluster, subject)
	if err != nil {
		return err
	}
	for _, n := range c.Cluster.Nodes() {
		client, err := adminapi.New(adminapi.Config{Addrs: []string{n.Admin}, Token: token, Timeout: time.Minute})
		if err != nil {
			return err
		}
		if old := c.admin[n.Name]; old != nil {
			old.Close()
		}
		c.admin[n.Name] = client
	}
	c.subject, c.token = subject, token
	return nil
}

// newToken makes an API token of that name, which administers too.
func newToken(ctx context.Context, l *cluster.Cluster, name string) (string, error) {
	var last error
	for _, n := range l.Nodes() {
		made, _, err := n.Client().CreateToken(ctx, &adminapi.CreateTokenRequest{Name: name, Admin: true})
		if err == nil {
			return made.Token, nil
		}
		last = err
	}
	return "", fmt.Errorf("a token for %s: %w", name, last)
}

// Run works until ctx ends; a request that is under way then is waited for.
func (c *Client) Run(ctx context.Context) {
	step := map[string]func(context.Context){
		Registry: c.registry, Once: c.once, Claims: c.claims, Sessions: c.sessions(), Tokens: c.tokens(), Tools: c.inSession(c.tools), Children: c.inSession(c.call), Guarded: c.inSession(c.call), News: c.listen, Logins: c.logins(), Apply: c.apply(), Recovery: c.recovery,
		Approvals: c.approvals(), Taints: c.asCaller(c.taints), Tasks: c.tasks(), Retries: c.asCaller(c.retries), Files: c.asCaller(c.files), Expiry: c.expiry(),
	}[c.workload]
	for ctx.Err() == nil {
		step(ctx)
		c.rest(ctx, time.Duration(c.rng.Int64N(int64(2*c.Pause))))
	}
}

// Close ends the client's connections and its file.
func (c *Client) Close() error {
	for _, a := range c.admin {
		a.Close()
	}
	return c.out.Close()
}

func (c *Client) rest(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// node is the one to ask, which may be down.
func (c *Client) node() string {
	names := c.Cluster.Names()
	if c.home == "" || c.rng.IntN(20) == 0 {
		c.home = names[c.rng.IntN(len(names))]
	}
	if c.rng.IntN(3) == 0 {
		return names[c.rng.IntN(len(names))]
	}
	return c.home
}

// others are the nodes but one, in any order.
func (c *Client) others(but string) []string {
	var names []string
	for _, i := range c.rng.Perm(len(c.Cluster.Names())) {
		if name := c.Cluster.Names()[i]; name != but {
			names = append(names, name)
		}
	}
	return names
}

// patience is a deadline for one request: mostly long enough, sometimes not.
func (c *Client) patience() (context.Context, context.CancelFunc) {
	d := 3 * time.Second
	if c.rng.IntN(8) == 0 {
		d = time.Duration(20+c.rng.IntN(400)) * time.Millisecond
	}
	return context.WithTimeout(context.Background(), d)
}

// value is one that no other request has.
func (c *Client) value() string {
	c.count++
	return fmt.Sprintf("%s.%d", c.name, c.count)
}

// begin starts an operation.
func (c *Client) begin(node, do, key string) history.Operation {
	return history.Operation{Client: c.name, Node: node, Workload: c.workload, Do: do, Key: key, Call: c.Clock.Now()}
}

// finish ends an operation with what err says and writes it down. Refused reads
// and changes had no effect; they are kept for the figures.
func (c *Client) finish(o *history.Operation, err error) {
	o.Ended = c.Clock.Now()
	o.End = history.OK
	if err != nil {
		kind := fault.Of(err)
		o.End, o.Error, o.Text = model.FateOf(kind).String(), kind.String(), err.Error()
	}
	if o.End == history.OK || o.End == history.Rejected {
		o.Return = o.Ended
	}
	c.out.Add(o)
}

// told copies what goes with every answer.
func told(o *history.Operation, i adminapi.Info) {
	o.Index, o.Timeline, o.Replayed = i.Index, i.Timeline, i.Replayed
	o.Staleness = int64(i.Staleness)
}
