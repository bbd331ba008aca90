package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// scaleTools is the number of tools of each upstream in benchScale.
const scaleTools = 30

// A scaleCase is an installation in which each user has a grant on five upstreams, a session and a stream.
type scaleCase struct {
	name             string
	upstreams, users int
	wildcard         bool // each user also has one tool of every upstream
	endpoints        bool // the users are spread over /mcp, tool search, a virtual server and single upstreams
	secure           bool // the users connect with TLS

	environment map[string]string // of the node
}

var scaleCases = []scaleCase{
	{name: "small", upstreams: 100, users: 900},
	{name: "large", upstreams: 1000, users: 9000},
	{name: "wildcard", upstreams: 1000, users: 100, wildcard: true},
	{name: "endpoints", upstreams: 1000, users: 2000, wildcard: true, endpoints: true},
}

// benchScale measures the memory of a node, and the processor time of lists and configuration changes.
func benchScale(ctx context.Context, o options) error {
	for _, c := range scaleCases {
		if o.setting != "" && o.setting != c.name {
			continue
		}
		if err := c.run(ctx, o, func(r *scaleRun) error { return r.measure(ctx, o) }); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

// A scaleRun is a scaleCase with its node.
type scaleRun struct {
	scaleCase
	node     *way
	upstream string
	admin    *adminapi.Client
	pid      int
	clients  *scaleClients
}

// run starts and configures a node, and calls measure.
func (c scaleCase) run(ctx context.Context, o options, measure func(*scaleRun) error) error {
	upstream, stop, err := startNative(ctx, fmt.Sprintf("-tools=%d", scaleTools))
	if err != nil {
		return err
	}
	defer stop()
	environment := make(map[string]string)
	maps.Copy(environment, c.environment)
	var config *tls.Config
	if c.secure {
		certs, err := newCertificates()
		if err != nil {
			return err
		}
		defer certs.remove()
		if config, err = certs.clientConfig(); err != nil {
			return err
		}
		config.CurvePreferences = []tls.CurveID{tls.X25519} // shortens the setup
		maps.Copy(environment, certs.environment())
	}
	unset := setEnvironment(environment)
	w, err := startFront(ctx, o, upstream, 1)
	if unset(); err != nil {
		return err
	}
	defer w.close()
	r := &scaleRun{scaleCase: c, node: w, upstream: upstream, pid: w.nodes[0], clients: newScaleClients(c, w.addrs[0])}
	r.clients.tls = config
	defer r.clients.close()
	if r.admin, err = w.administrator(); err != nil {
		return err
	}
	defer r.admin.Close()
	if err := r.configure(ctx); err != nil {
		return err
	}
	return measure(r)
}

func (r *scaleRun) measure(ctx context.Context, o options) error {
	if err := r.connect(ctx); err != nil {
		return err
	}
	if o.profile != "" {
		if err := saveProfiles(ctx, r.node.admins[0], o.profile+"/scale-"+r.name, []adminapi.DebugRequest{{Part: "heap"}}); err != nil {
			return err
		}
	}
	return r.change(ctx)
}

func (r *scaleRun) print(figure string, value float64, unit string) {
	line{
		Bench: "scale/" + r.name + "/" + figure, Ours: value, Unit: unit, Nodes: 1,
		Conditions: fmt.Sprintf("%d upstreams with %d tools each, %d users; %s", r.upstreams, scaleTools, r.users, machine()),
	}.print()
}

// upstreamsOf returns the aliases of the five upstreams of a user. No two users have the same five.
func (c scaleCase) upstreamsOf(user int) (aliases []string) {
	n := c.upstreams - 1 // the numbered upstreams
	for i := range 5 {
		aliases = append(aliases, fmt.Sprint("u", (user+i*(1+user/n))%n))
	}
	return aliases
}

func (r *scaleRun) putUpstream(ctx context.Context, alias, path string) error {
	spec := adminapi.UpstreamSpec{Transport: "http", URL: "http://" + r.upstream + path}
	_, _, err := r.admin.PutUpstream(ctx, &adminapi.PutUpstreamRequest{Alias: alias, UpstreamSpec: spec})
	return err
}

func (r *scaleRun) changeAccess(ctx context.Context, change adminapi.AccessChange) error {
	_, _, err := r.admin.ChangeAccess(ctx, &adminapi.ChangeAccessRequest{AccessChange: change})
	return err
}

func (r *scaleRun) configure(ctx context.Context) error {
	var puts errgroup.Group
	puts.SetLimit(4)
	for i := range r.upstreams - 1 { // the node has one already
		path := "/mcp"
		if i == 0 {
			path = growingPath
		}
		puts.Go(func() error { return r.putUpstream(ctx, fmt.Sprint("u", i), path) })
	}
	if err := puts.Wait(); err != nil {
		return err
	}
	if err := waitFor(ctx, 5*time.Minute, func() error { return allListed(ctx, r.admin, r.upstreams, scaleTools) }); err != nil {
		return err
	}
	if r.endpoints {
		spec := adminapi.VirtualSpec{Items: []adminapi.VirtualItem{{Of: "tool/*/*"}}}
		if _, _, err := r.admin.PutVirtual(ctx, &adminapi.PutVirtualRequest{Name: "all", VirtualSpec: spec}); err != nil {
			return err
		}
	}
	grants := make([]adminapi.GrantSpec, r.users)
	for user := range grants {
		g := grantOf(benchUser(user), "user")
		for _, alias := range r.upstreamsOf(user) {
			g.On = append(g.On, "server/"+alias)
		}
		if r.wildcard {
			g.On = append(g.On, "tool/*/tool-1")
		}
		grants[user] = g
	}
	for part := range slices.Chunk(grants, grantsAtOnce) {
		if err := r.changeAccess(ctx, adminapi.AccessChange{Grants: part, Settings: &adminapi.AccessSettingsChange{Mode: "enforce"}}); err != nil {
			return err
		}
	}
	return nil
}

// connect opens the sessions and the streams. The streams open long after their sessions.
func (r *scaleRun) connect(ctx context.Context) error {
	memory := func(figure string) error {
		sleepUntil(ctx, time.Now().Add(memorySettles))
		mib, err := residentMiB(r.pid, "VmRSS")
		r.print(figure, mib, "MiB resident")
		return err
	}
	if err := memory("memory/configured"); err != nil {
		return err
	}
	for _, step := range []struct {
		figure string
		run    func() error
	}{{"initialize", r.clients.initialize}, {"list", r.clients.list}, {"stream", r.clients.listen}} {
		sleepUntil(ctx, time.Now().Add(memorySettles))
		before := r.cpu()
		if err := step.run(); err != nil {
			return fmt.Errorf("%s: %w", step.figure, err)
		}
		r.print(step.figure, (r.cpu()-before).Seconds()*1000/float64(r.users), "ms of processor time, each")
	}
	if err := memory("memory/connected"); err != nil {
		return err
	}
	r.print("stream/notified", float64(r.clients.notified.Swap(0)), "tools/list_changed")
	return nil
}

func (r *scaleRun) cpu() time.Duration { return cpuTime(strconv.Itoa(r.pid)) }

func (r *scaleRun) change(ctx context.Context) error {
	for _, step := range []struct {
		figure string
		run    func() error
	}{
		{"no-change", func() error { return nil }},
		{"grant", func() error {
			return r.changeAccess(ctx, adminapi.AccessChange{Grants: []adminapi.GrantSpec{grantOf(benchUser(r.users), "user")}})
		}},
		{"add-tool", func() error { return r.addTool(ctx) }},
		{"add-upstream", func() error { return r.putUpstream(ctx, "added", "/mcp") }},
	} {
		before := r.cpu()
		if err := step.run(); err != nil {
			return fmt.Errorf("%s: %w", step.figure, err)
		}
		r.awaitQuiet(ctx)
		r.print(step.figure, (r.cpu() - before).Seconds(), "s of processor time, including background work")
		r.print(step.figure+"/notified", float64(r.clients.notified.Swap(0)), "tools/list_changed")
	}
	began := time.Now()
	if err := r.changeAccess(ctx, adminapi.AccessChange{Blocks: []adminapi.BlockSpec{{Subject: benchUser(r.users - 1)}}}); err != nil {
		return err
	}
	select {
	case <-r.clients.ended[r.users-1]:
		r.print("block", time.Since(began).Seconds(), "s until the stream ends")
		return nil
	case <-time.After(time.Minute):
		return fmt.Errorf("the stream of %s has outlasted its block by a minute", benchUser(r.users-1))
	}
}

func (r *scaleRun) addTool(ctx context.Context) error {
	response, err := http.Post("http://"+r.upstream+growPath, "", strings.NewReader(""))
	if err != nil {
		return err
	}
	response.Body.Close()
	_, _, err = r.admin.RefreshUpstream(ctx, &adminapi.RefreshUpstreamRequest{Alias: "u0"})
	return err
}

// awaitQuiet waits for at least two seconds, and until the node has used less than a fifth of a processor
// for a second.
func (r *scaleRun) awaitQuiet(ctx context.Context) {
	sleepUntil(ctx, time.Now().Add(time.Second))
	for before := r.cpu(); sleepUntil(ctx, time.Now().Add(time.Second)) && r.cpu()-before > time.Second/5; {
		before = r.cpu()
	}
}
