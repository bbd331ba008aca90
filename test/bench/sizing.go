package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A sizingCase is a scaleCase whose users also call tools.
type sizingCase struct {
	scaleCase
	limit      string // GOMEMLIMIT; "" leaves it to the node
	allActive  bool   // every user calls a tool, instead of one in activeEvery
	overloaded bool   // the node must reject users
}

var sizingCases = []sizingCase{
	{scaleCase: scaleCase{name: "large", upstreams: 1000, users: 9000}},
	{scaleCase: scaleCase{name: "large-1gib", upstreams: 1000, users: 9000}, limit: "768MiB"},
	{scaleCase: scaleCase{name: "large-1gib-tls", upstreams: 1000, users: 9000, secure: true}, limit: "768MiB"},
	{scaleCase: scaleCase{name: "active-2gib-tls", upstreams: 1000, users: 9000, secure: true}, limit: "1536MiB", allActive: true},
	{scaleCase: scaleCase{name: "overload", upstreams: 1000, users: 9000}, limit: "384MiB", overloaded: true},
	{scaleCase: scaleCase{name: "small-256mib-tls", upstreams: 100, users: 900, secure: true}, limit: "192MiB", allActive: true},
	{scaleCase: scaleCase{name: "overload-active", upstreams: 1000, users: 9000}, limit: "384MiB", overloaded: true, allActive: true},
}

const (
	callsPerUser = 5  // spans several collections, even without a memory limit
	activeEvery  = 11 // does not divide setupsAtOnce, so that every connection has active users
	rejoinAfter  = 5 * time.Second
)

// benchSizing measures the memory of a node with connected users, and what a memory limit adds to the CPU
// time of their calls. The cases take turns. With "large", the ratios compare each case with it.
func benchSizing(ctx context.Context, o options) error {
	cases := slices.DeleteFunc(slices.Clone(sizingCases), func(c sizingCase) bool { return !o.selected(c.name) })
	if len(cases) == 0 {
		return fmt.Errorf("invalid setting %q: must name a case in sizing.go", o.setting)
	}
	rounds := make(map[string][]figures)
	for round := range o.rounds {
		for _, c := range cases {
			if c.environment = map[string]string{"MCPRAFT_AUDIT__CALLS": "true"}; c.limit != "" {
				c.environment["GOMEMLIMIT"] = c.limit
			}
			f := make(figures)
			if err := c.run(ctx, o, func(r *scaleRun) error { return c.measure(ctx, o, r, f) }); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			progress("sizing/%s round %d %v", c.name, round+1, f)
			rounds[c.name] = append(rounds[c.name], f)
		}
	}
	for _, c := range cases {
		conditions := fmt.Sprintf("%d upstreams with %d tools each, %d users; GOMEMLIMIT=%s; TLS %t; median of %d rounds; %s",
			c.upstreams, scaleTools, c.users, c.limit, c.secure, o.rounds, machine())
		printFigures("sizing/"+c.name, 1, conditions, rounds[c.name], rounds["large"],
			figure{"configured", "MiB resident"}, figure{"connected", "MiB resident"}, figure{"peak", "MiB resident, including the calls"},
			figure{"users", "users with a stream"}, figure{"call", "µs of CPU time"})
	}
	return nil
}

// measure fails if a call fails, a stream ends, or the node rejects users although they should fit.
func (c sizingCase) measure(ctx context.Context, o options, r *scaleRun, f figures) (err error) {
	if f["configured"], err = residentMiB(r.pid, "VmRSS"); err != nil {
		return err
	}
	s := r.clients
	if err := s.join(); err != nil {
		return err
	}
	sleepUntil(ctx, time.Now().Add(time.Second)) // until every stream watches its connection
	if f["connected"], err = residentMiB(r.pid, "VmRSS"); err != nil {
		return err
	}
	connected := s.connected()
	if rejected := c.users - len(connected); c.overloaded != (rejected > 0) || len(connected) == 0 {
		return fmt.Errorf("%d of %d users were rejected", rejected, c.users)
	}
	calling, stop := context.WithCancel(ctx)
	var retries errgroup.Group
	retries.Go(func() (err error) {
		for c.overloaded && err == nil && sleepUntil(calling, time.Now().Add(rejoinAfter)) {
			err = s.join()
		}
		return err
	})
	active := maps.Clone(connected)
	maps.DeleteFunc(active, func(user int, _ string) bool { return !c.allActive && user%activeEvery != 0 })
	f["call"], err = r.callCost(active, callsPerUser*c.users/len(active))
	stop()
	if err := errors.Join(err, retries.Wait()); err != nil {
		return err
	}
	for user := range connected {
		select {
		case <-s.ended[user]:
			return fmt.Errorf("the stream of %s has ended", benchUser(user))
		default:
		}
	}
	f["users"] = float64(len(s.connected()))
	if o.profile != "" {
		err = saveProfiles(ctx, r.node.admins[0], o.profile+"/sizing-"+c.name, []adminapi.DebugRequest{{Part: "heap"}})
	}
	if err == nil && c.overloaded {
		err = waitFor(ctx, 30*time.Second, func() error { return r.reportMemoryProblem(ctx) })
	}
	if err == nil {
		f["peak"], err = residentMiB(r.pid, "VmHWM")
	}
	return err
}

// call makes n calls in each of the sessions, which are by user.
func (s *scaleClients) call(sessions map[int]string, n int) error {
	return s.withConnections(func(user int, c *frontCaller) (err error) {
		c.head, c.session, c.tool = "POST "+s.head(user), sessions[user], s.upstreamsOf(user)[0]+"__echo"
		for i := 0; i < n && c.session != "" && err == nil; i++ {
			err = c.step("call-native")
		}
		return err
	})
}

// callCost returns the CPU time of a call in µs. A user's first call opens an upstream session, and does not count.
func (r *scaleRun) callCost(sessions map[int]string, each int) (float64, error) {
	if err := r.clients.call(sessions, 1); err != nil {
		return 0, err
	}
	before := r.cpu()
	err := r.clients.call(sessions, each)
	return float64((r.cpu() - before).Microseconds()) / float64(each*len(sessions)), err
}

// reportMemoryProblem prints the problem that states how much memory the node needs.
func (r *scaleRun) reportMemoryProblem(ctx context.Context) error {
	status, _, err := r.admin.ClusterStatus(ctx, new(adminapi.ClusterStatusRequest))
	if err != nil {
		return err
	}
	for _, p := range status.Attention {
		if strings.Contains(p.Text, "GOMEMLIMIT") {
			progress("%s", p.Text)
			return nil
		}
	}
	return errors.New("no problem states how much memory the node needs")
}

// benchStreamMemory measures the live heap and the stacks of an idle GET stream, and of the upstream session
// that the user's first call opens. That upstream offers no GET stream.
func benchStreamMemory(ctx context.Context, o options) error {
	for _, name := range []string{"plain", "tls"} {
		c := scaleCase{name: name, upstreams: 10, users: 2000, secure: name == "tls", environment: map[string]string{"GOGC": fmt.Sprint(streamGOGC)}}
		var rounds []figures
		for range o.rounds {
			err := c.run(ctx, o, func(r *scaleRun) error {
				sessionErr := r.clients.initialize()
				heap, stacks, beforeErr := r.retained(ctx)
				streamErr := r.clients.listen()
				sleepUntil(ctx, time.Now().Add(time.Second/2)) // until every stream watches its connection
				moreHeap, moreStacks, afterErr := r.retained(ctx)
				callErr := r.clients.call(r.clients.connected(), 1)
				usedHeap, usedStacks, usedErr := r.retained(ctx)
				used := (usedHeap + usedStacks - moreHeap - moreStacks) / float64(c.users)
				heap, stacks = (moreHeap-heap)/float64(c.users), (moreStacks-stacks)/float64(c.users)
				rounds = append(rounds, figures{"heap": heap, "stacks": stacks, "total": heap + stacks, "upstream-session": used})
				return errors.Join(sessionErr, beforeErr, streamErr, afterErr, callErr, usedErr)
			})
			if err != nil {
				return err
			}
		}
		conditions := fmt.Sprintf("%d streams over HTTP/1.1, whose sessions existed before; median of %d rounds; %s", c.users, o.rounds, machine())
		printFigures("stream-memory/"+name, 1, conditions, rounds, nil, figure{"total", "KiB each"}, figure{"heap", "KiB each"}, figure{"stacks", "KiB each"},
			figure{"upstream-session", "KiB more after the first call to an upstream"})
	}
	return nil
}

// streamGOGC makes collections so frequent that reading the metrics causes them.
const streamGOGC = 10

// retained returns the KiB of the live heap and of the stacks. It waits for several collections, each of which
// halves a stack at most once. The live heap follows from the collector's goal.
func (r *scaleRun) retained(ctx context.Context) (heap, stacks float64, err error) {
	const collections, goal, stackBytes = "go_gc_duration_seconds_count", "go_memstats_next_gc_bytes", "go_memstats_stack_inuse_bytes"
	m, err := r.node.metrics(0, collections, goal, stackBytes)
	for until := m[collections] + 4; err == nil && m[collections] < until && ctx.Err() == nil; {
		m, err = r.node.metrics(0)
	}
	return m[goal] * 100 / (100 + streamGOGC) / 1024, m[stackBytes] / 1024, err
}
