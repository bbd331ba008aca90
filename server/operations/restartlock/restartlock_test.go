package restartlock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A cluster is the registry and the members of one, in virtual time. Every call takes a while, and
// some changes are made without an answer.
type cluster struct {
	t *testing.T

	mu      sync.Mutex
	random  *rand.Rand
	lossy   bool
	index   uint64
	entries map[string]adminapi.Entry
	members []adminapi.Member
	behind  map[string]bool
	starts  int
	version uint32
}

func newCluster(t *testing.T, nodes int) *cluster {
	c := &cluster{t: t, random: rand.New(rand.NewPCG(1, 1)), index: 1, version: fsm.MaxVersion, entries: make(map[string]adminapi.Entry), behind: make(map[string]bool)}
	for i := range nodes {
		c.members = append(c.members, adminapi.Member{Node: fmt.Sprint("n", i+1), Process: "first", Voter: true, Reachable: true, Serving: true})
	}
	return c
}

// travel returns with the lock held.
func (c *cluster) travel() {
	c.mu.Lock()
	d := time.Duration(c.random.IntN(200)) * time.Millisecond
	c.mu.Unlock()
	time.Sleep(d)
	c.mu.Lock()
}

func (c *cluster) quorum() error {
	if up := len(slices.DeleteFunc(slices.Clone(c.members), func(m adminapi.Member) bool { return !m.Reachable })); 2*up <= len(c.members) {
		return fault.New(fault.NoLeader, "no leader")
	}
	return nil
}

func (c *cluster) Status(context.Context, *adminapi.StatusRequest) (adminapi.Status, adminapi.Info, error) {
	c.travel()
	defer c.mu.Unlock()
	members := slices.Clone(c.members)
	for i := range members {
		if !c.behind[members[i].Node] {
			members[i].Applied = c.index
		}
	}
	return adminapi.Status{Members: members, Ready: true, ClusterVersion: c.version}, adminapi.Info{}, nil
}

func (c *cluster) ClusterStatus(context.Context, *adminapi.ClusterStatusRequest) (adminapi.ClusterStatus, adminapi.Info, error) {
	return adminapi.ClusterStatus{}, adminapi.Info{}, nil
}

func (c *cluster) Entries(context.Context, *adminapi.EntriesRequest) (adminapi.Page[adminapi.Entry], adminapi.Info, error) {
	c.travel()
	defer c.mu.Unlock()
	return adminapi.Page[adminapi.Entry]{Items: slices.Collect(maps.Values(c.entries))}, adminapi.Info{Index: c.index}, c.quorum()
}

func (c *cluster) write(k string, revision uint64, change func()) (adminapi.Receipt, adminapi.Info, error) {
	c.travel()
	defer c.mu.Unlock()
	err := c.quorum()
	if err == nil && c.entries[k].Revision != revision {
		err = fault.New(fault.Precondition, "another revision")
	}
	if err == nil {
		c.index++
		change()
		if c.lossy && c.random.IntN(5) == 0 {
			err = fault.New(fault.OutcomeUnknown, "no answer")
		}
	}
	return adminapi.Receipt{}, adminapi.Info{}, err
}

func (c *cluster) Register(_ context.Context, r *adminapi.RegisterRequest) (adminapi.Receipt, adminapi.Info, error) {
	return c.write(r.Key, r.IfMatch, func() {
		c.entries[r.Key] = adminapi.Entry{Key: r.Key, OwnerNode: r.OwnerNode, Metadata: r.Metadata, Revision: c.index, Updated: adminapi.TimeOf(time.Now())}
	})
}

func (c *cluster) Unregister(_ context.Context, r *adminapi.UnregisterRequest) (adminapi.Receipt, adminapi.Info, error) {
	return c.write(r.Key, r.IfMatch, func() { delete(c.entries, r.Key) })
}

func (c *cluster) edit(node string, change func(*adminapi.Member)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.members[slices.IndexFunc(c.members, func(m adminapi.Member) bool { return m.Node == node })])
}

// stop is what commands do; it fails the test if another node is away.
func (c *cluster) stop(node string) {
	c.edit(node, func(m *adminapi.Member) {
		for _, other := range c.members {
			if other.Node != node && (!other.Reachable || c.behind[other.Node]) {
				c.t.Errorf("%s is stopped while %s is away", node, other.Node)
			}
		}
		m.Reachable, m.Serving, m.Problem = false, false, "connection refused"
	})
}

// start has a node answer at once, and catch up within two seconds.
func (c *cluster) start(node string) {
	c.edit(node, func(m *adminapi.Member) {
		c.starts++
		m.Reachable, m.Serving, m.Process, c.behind[node] = true, true, fmt.Sprint("process ", c.starts), true
	})
	time.AfterFunc(2*time.Second, func() { c.edit(node, func(*adminapi.Member) { c.behind[node] = false }) })
}

func (c *cluster) started() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.starts
}

func (c *cluster) restart(node string) func(context.Context) error {
	return func(context.Context) error {
		c.stop(node)
		time.Sleep(4 * time.Second)
		c.start(node)
		return nil
	}
}

func (c *cluster) take(ctx context.Context, node string, command func(context.Context) error) (bool, error) {
	return Take(ctx, Options{Cluster: c, Node: node, Wait: 15 * time.Minute, Grace: 10 * time.Second, Say: func(string) {}}, command)
}

func (c *cluster) trouble() string {
	status, _, _ := c.Status(c.t.Context(), nil)
	entries, _, _ := readEntries(c.t.Context(), c, adminapi.Any)
	return strings.Join(alarmMessages(entries, status.Members, time.Now()), "\n")
}

func wantWords(t *testing.T, text any, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(fmt.Sprint(text), word) {
			t.Errorf("%q does not say %q", text, word)
		}
	}
}

// Commands of all kinds begin on all nodes at once, in many orders.
func TestNeverTwoAreAway(t *testing.T) {
	seeds := uint64(50)
	if testing.Short() {
		seeds = 10
	}
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3+2*int(seed%2))
			c.random, c.lossy = rand.New(rand.NewPCG(seed, 1)), true
			kinds := rand.New(rand.NewPCG(seed, 2))
			var wg sync.WaitGroup
			for _, m := range slices.Clone(c.members) {
				ctx, kill := context.WithCancel(t.Context())
				defer kill()
				restart, rebooted := c.restart(m.Node), false
				command := []func(context.Context) error{
					restart,
					func(ctx context.Context) error { // the node is back for a long time in between
						_ = restart(ctx)
						before := c.started()
						if time.Sleep(time.Minute); c.started() != before {
							t.Errorf("seed %d: another node has had the turn while the command of %s ran", seed, m.Node)
						}
						return restart(ctx)
					},
					func(context.Context) error { // reboot: ends at once, and its caller is ended before the node
						rebooted = true
						wg.Go(func() {
							time.Sleep(time.Second)
							kill()
							time.Sleep(90 * time.Second)
							c.stop(m.Node)
							time.Sleep(8 * time.Minute)
							c.start(m.Node)
						})
						return nil
					},
				}[kinds.IntN(3)]
				wg.Go(func() {
					if restarted, err := c.take(ctx, m.Node, command); !rebooted && (err != nil || !restarted) {
						t.Errorf("seed %d: %s restarted: %v, %v", seed, m.Node, restarted, err)
					}
				})
			}
			wg.Wait()
			if slices.ContainsFunc(c.members, func(m adminapi.Member) bool { return m.Process == "first" }) {
				t.Errorf("seed %d: not all are restarted: %+v", seed, c.members)
			}
		})
	}
}

func TestTheOthersStayWhileANodeIsNotBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		_, err := c.take(t.Context(), "n1", func(context.Context) error {
			c.stop("n1")
			return errors.New("systemctl ended with exit code 1")
		})
		wantWords(t, err, "n1 has not recovered", "exit code 1", "connection refused")
		wantWords(t, c.trouble(), "n1 holds the restart lock and has not recovered", "exit code 1")
		_, err = c.take(t.Context(), "n2", c.restart("n2"))
		if fault.Of(err) != fault.Timeout {
			t.Errorf("giving up: %v", err)
		}
		wantWords(t, err, "the command was not run", "n1 holds the restart lock and has not recovered")
		wantWords(t, c.trouble(), "n2 stopped waiting for the restart lock")

		c.start("n1")
		if restarted, err := c.take(t.Context(), "n2", c.restart("n2")); !restarted || err != nil || len(c.entries) > 0 {
			t.Errorf("once n1 is back: %v, %v, entries %v", restarted, err, c.entries)
		}
	})
}

func TestACommandThatLeavesTheNodeAloneGivesTheTurnBack(t *testing.T) {
	for _, failure := range []error{nil, errors.New("no such unit")} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3)
			restarted, err := c.take(t.Context(), "n1", func(context.Context) error { return failure })
			if restarted || !errors.Is(err, failure) || len(c.entries) > 0 {
				t.Errorf("restarted %v, %v, entries %v", restarted, err, c.entries)
			}
		})
	}
}

func TestAnInterruptedTurnIsItsOwnNodesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		ctx, kill := context.WithCancel(t.Context())
		if _, err := c.take(ctx, "n1", func(context.Context) error { kill(); return nil }); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if trouble := c.trouble(); trouble != "" {
			t.Errorf("at once: %s", trouble)
		}
		_, err := c.take(t.Context(), "n2", c.restart("n2"))
		wantWords(t, err, "n1 holds the restart lock")
		wantWords(t, c.trouble(), "n1 has held the restart lock for", "without restarting", releaseCommand)
		if restarted, err := c.take(t.Context(), "n1", c.restart("n1")); !restarted || err != nil {
			t.Errorf("again on n1: %v, %v", restarted, err)
		}
	})
}

func TestWhatIsWaitedForIsNamed(t *testing.T) {
	for want, prepare := range map[string]func(*cluster){
		"":                                      func(*cluster) {},
		"n3 is unreachable: connection refused": func(c *cluster) { c.stop("n3") },
		"n2 has not caught up":                  func(c *cluster) { c.behind["n2"] = true },
		"n2 is not a voter yet":                 func(c *cluster) { c.members[1].Voter, c.members[2].Voter, c.members[2].Replica = false, false, true },
		"n2 has a new disk, which has not taken over yet": func(c *cluster) {
			c.members = append(c.members, adminapi.Member{Node: "n2", Former: true})
		},
		"the cluster has no leader: a majority of its voters must be running and able to reach each other": func(c *cluster) {
			c.members[1].Reachable, c.members[2].Reachable = false, false
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3)
			prepare(c)
			if got, err := Obstacle(t.Context(), Options{Cluster: c, Node: "n1"}); got != want || err != nil {
				t.Errorf("got %q, %v, want %q", got, err, want)
			}
		})
	}
}

func TestANodeThatIsNoMemberIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		_, err := c.take(t.Context(), "laptop", c.restart("n1"))
		wantWords(t, err, "laptop is not a member of the cluster; the members are n1, n2, n3")
	})
}

// Other releases read this entry: docs/format/turn.md.
func TestTheEntryIsAsDocumented(t *testing.T) {
	spec := lockEntry{node: "n1", process: "ab", holderID: "T", problem: "p"}.spec()
	if got, want := fmt.Sprint(key, " ", missedKeyPrefix, " ", spec), "mcpraft://turn mcpraft://turn/missed/ {map[format:1 problem:p process:ab taker:T] n1 }"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnInterruptedCommandCancelsTheNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drained := false
		o := Options{Cluster: newCluster(t, 3), Node: "n1", Wait: time.Minute, Say: func(string) {}}
		o.Drain = func(ctx context.Context, cancel bool) error {
			if ctx.Err() == nil {
				drained = !cancel
			}
			return ctx.Err()
		}
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		_, err := Take(ctx, o, func(ctx context.Context) error {
			interrupt()
			return ctx.Err()
		})
		if err == nil || drained {
			t.Errorf("error %v, drained %v; want an error and a ready node", err, drained)
		}
	})
}

func TestLoadBalancersGetNoticeUntilTheRestart(t *testing.T) {
	for _, k := range []struct {
		name     string
		restarts bool
		drainErr error
		want     string
	}{
		{"restart", true, nil, "drain command"},
		{"no restart", false, nil, "drain command cancel"},
		{"narrow role", true, fault.New(fault.Forbidden, "permission denied"), "drain command"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3)
			var steps []string
			drain := func(_ context.Context, cancel bool) error {
				steps = append(steps, map[bool]string{false: "drain", true: "cancel"}[cancel])
				c.edit("n1", func(m *adminapi.Member) { m.Serving = cancel || k.drainErr != nil })
				return k.drainErr
			}
			o := Options{Cluster: c, Node: "n1", Wait: time.Minute, Grace: 10 * time.Second, Drain: drain, Say: func(string) {}}
			restarted, err := Take(t.Context(), o, func(ctx context.Context) error {
				if steps = append(steps, "command"); k.restarts {
					return c.restart("n1")(ctx)
				}
				return nil
			})
			if got := strings.Join(steps, " "); err != nil || restarted != k.restarts || got != k.want {
				t.Errorf("%s: steps %q, restarted %v, error %v; want %q", k.name, got, restarted, err, k.want)
			}
		})
	}
}

func TestNoNodeRestartsBelowTheMinimumVersion(t *testing.T) {
	for want, prepare := range map[string]func(*cluster){
		"n1, n2 and n3 last ran a release before 0.8": func(*cluster) {},
		"mcpraft cluster version raise": func(c *cluster) {
			c.entries[record.VersionHoldKey] = adminapi.Entry{Key: record.VersionHoldKey}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3)
			c.version = fsm.MinVersion - 1
			for i := range c.members {
				c.members[i].Supports = c.version
			}
			prepare(c)
			o := Options{Cluster: c, Node: "n1", Wait: time.Minute, Say: func(string) {}}
			_, dryRun := Obstacle(t.Context(), o)
			_, err := Take(t.Context(), o, func(context.Context) error {
				t.Error("the command ran")
				return nil
			})
			for _, err := range []error{dryRun, err} {
				if fault.Of(err) != fault.Unsupported || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want an error with %q", err, want)
				}
			}
			if c.index != 1 {
				t.Error("the cluster was changed")
			}
		})
	}
}
