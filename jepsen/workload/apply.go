package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	applyName  = "apply"                // of the owner, the token, the role, the limit and the virtual server
	applyPause = 200 * time.Millisecond // lets the nodes list the tools of a new upstream
	maxProbes  = 16                     // per prober and apply, which can take seconds during a fault
)

// A probe is a call to the tool of one upstream.
type probe struct {
	upstream  string
	allowedBy string // the configuration that allows the call; "" if both forbid it
}

// probes lists the calls. A mixture of the configurations would allow one of the first three.
var probes = []probe{
	{"apply-hidden", ""},  // A: the role excludes it. B: it is hidden.
	{"apply-dropped", ""}, // A: the role excludes it. B: the virtual server omits it.
	{"apply-limited", ""}, // A: the upstream does not exist. B: its rate limit is 0.
	{"apply-a", history.ConfigA},
	{"apply-b", history.ConfigB},
}

// documents returns a configuration whose upstreams are all at url.
func documents(config, url string) (docs []adminapi.Document) {
	add := func(kind, name string, spec any) {
		text, _ := json.Marshal(spec) // wire types always encode
		docs = append(docs, adminapi.Document{Kind: kind, Name: name, Spec: text})
	}
	upstreams := []string{"apply-hidden", "apply-dropped", "apply-a", "apply-b"}
	resources := []string{"server/" + applyName, "server/apply-limited"}
	hidden := []adminapi.HidingRule{}
	if config == history.ConfigA {
		resources = append(resources, "server/apply-a", "!tool/apply-b/*", "!tool/apply-hidden/*", "!tool/apply-dropped/*")
	} else {
		upstreams = append(upstreams, "apply-limited")
		resources = append(resources, "server/apply-b", "server/apply-hidden", "!tool/apply-a/*")
		hidden = append(hidden, adminapi.HidingRule{Of: "tool/apply-hidden/mark"})
		add(record.KindLimit, applyName, adminapi.LimitSpec{Window: adminapi.DurationOf(time.Minute), Resources: []string{"server/apply-limited"}})
	}
	var virtual adminapi.VirtualSpec
	for _, name := range upstreams {
		add(record.KindUpstream, name, map[string]string{"url": url})
		if name != "apply-dropped" || config == history.ConfigA {
			virtual.Items = append(virtual.Items, adminapi.VirtualItem{Of: "tool/" + name + "/mark", As: name + "__mark"})
		}
	}
	add(record.KindVirtual, applyName, virtual)
	add(record.KindRole, applyName, adminapi.RoleDocument{Permissions: []string{record.MayCallTools}, Resources: resources})
	add(record.KindHiddenTools, "", adminapi.HiddenToolsDocument{Rules: hidden})
	return docs
}

// configurations is the state that the clients of the apply workload share.
type configurations struct {
	url     string
	token   string            // has only the role applyName
	exports map[string]string // configuration names by their exports

	mu      sync.Mutex // held by the client that applies
	current string     // the last configuration whose apply was acknowledged
}

func (s *configurations) apply(ctx context.Context, admin *adminapi.Client, config string) (adminapi.Info, error) {
	_, info, err := admin.Apply(ctx, &adminapi.ApplyRequest{Documents: documents(config, s.url), Owner: applyName, Prune: true})
	if err == nil {
		s.current = config
	}
	return info, err
}

// export returns the owner's objects as JSON.
func export(ctx context.Context, admin *adminapi.Client, mode adminapi.Consistency) (string, adminapi.Info, error) {
	e, info, err := admin.Export(ctx, &adminapi.ExportRequest{Consistency: mode, Owner: applyName})
	text, _ := json.Marshal(e) // wire types always encode
	return string(text), info, err
}

// RegisterApply applies each configuration once, stores its export, and creates the callers' token.
func (u *Upstream) RegisterApply(ctx context.Context, l *cluster.Cluster) error {
	s := &configurations{url: u.url, exports: make(map[string]string)}
	admin := l.Nodes()[0].Client()
	for _, config := range []string{history.ConfigA, history.ConfigB} {
		if _, err := s.apply(ctx, admin, config); err != nil {
			return fmt.Errorf("cannot apply configuration %s: %w", config, err)
		}
		text, _, err := export(ctx, admin, adminapi.Linearizable)
		if err != nil {
			return fmt.Errorf("cannot export configuration %s: %w", config, err)
		}
		s.exports[text] = config
	}
	if len(s.exports) != 2 {
		return fmt.Errorf("cannot distinguish the configurations by their exports: %v", s.exports)
	}
	created, _, err := admin.CreateToken(ctx, &adminapi.CreateTokenRequest{Name: applyName, Roles: []adminapi.HeldRole{{Role: applyName}}})
	s.token, u.configurations = created.Token, s
	return err
}

// apply switches the configuration while probers send calls and exports. A node would have a mixture
// only briefly, so the probers send without a pause, and only during an apply.
func (c *Client) apply() func(context.Context) {
	if c.workload != Apply {
		return nil
	}
	s := c.Upstream.configurations
	var probers []func()
	for i, server := range []string{"", applyName, "", applyName} {
		p := &Client{
			Setup: c.Setup, name: fmt.Sprint(c.name, "-", i), workload: c.workload, rng: rand.New(rand.NewPCG(c.rng.Uint64(), 0)),
			out: c.out, admin: c.admin, token: s.token, server: server,
		}
		probers = append(probers, p.prober())
	}
	return func(ctx context.Context) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if c.rest(ctx, applyPause); ctx.Err() != nil {
			return
		}
		o := c.begin(c.node(), history.Apply, history.ConfigA)
		if s.current == o.Key {
			o.Key = history.ConfigB
		}
		applying, cancel := c.patience()
		var wg sync.WaitGroup
		for _, send := range probers {
			wg.Go(func() {
				for i := 0; i < maxProbes && applying.Err() == nil; i++ {
					send()
				}
				send() // a follower can switch after the response
			})
		}
		info, err := s.apply(applying, c.admin[o.Node], o.Key)
		told(&o, info)
		c.finish(&o, err)
		cancel()
		wg.Wait()
	}
}

// prober returns a function that sends one request: an export, or a call in the prober's session.
func (c *Client) prober() func() {
	var in session
	return func() {
		switch {
		case in.id == "":
			in, _ = c.open(c.node())
		case c.rng.IntN(5) == 0:
			c.export()
		case c.probe(in, probes[c.rng.IntN(len(probes))]) == http.StatusNotFound:
			in = session{}
		}
	}
}

func (c *Client) export() {
	o := c.begin(c.node(), history.Export, applyName)
	ctx, cancel := c.patience()
	defer cancel()
	text, info, err := export(ctx, c.admin[o.Node], adminapi.Any)
	if o.Result = c.Upstream.configurations.exports[text]; o.Result == "" && err == nil {
		o.Result = text
	}
	told(&o, info)
	c.finish(&o, err)
}

// probe calls the tool of p and returns the HTTP status.
func (c *Client) probe(in session, p probe) int {
	o := c.begin(c.node(), history.Probe, c.value())
	o.Value, o.Expect = p.upstream, p.allowedBy
	ctx, cancel := c.patience()
	defer cancel()
	body := request(7, "tools/call", fmt.Sprintf(`{"name":"%s__mark","arguments":{"key":%q}}`, p.upstream, o.Key))
	m, _, err := c.exchange(ctx, packet{method: http.MethodPost, node: o.Node, session: in.id, token: c.token, body: body}, &o)
	if err == nil {
		err = m.fault()
	}
	switch {
	case strings.HasSuffix(m.text(), "the tool may have partly run"): // the other configuration ended the call
		err = fault.New(fault.OutcomeUnknown, "%s", m.text())
	case m.Error == nil:
	case m.Error.Data.Gateway.Reason == mcp.ErrRateLimited.Error():
		err = fault.New(fault.Quota, "%s", m.Error.Message)
	case m.Error.Code == mcp.CodeInvalidParams: // a forbidden tool appears not to exist
		err = fault.New(fault.NotFound, "%s", m.Error.Message)
	}
	o.Result = m.text()
	c.finish(&o, err)
	return o.Status
}
