package access

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A state is a replica of a cluster that has rules, and the Access that follows it.
type state struct {
	raftnode.Replica
	t testing.TB
	*fsm.Machine
	*Access
	index uint64
}

func newState(t testing.TB) *state {
	s := &state{t: t}
	s.Access = newAccess(s, Config{})
	var err error
	s.Machine, err = fsm.Open("state", fsm.Options{FS: vfs.NewMem(), Fatal: func(err error) { t.Error(err) }, Changed: s.Changed})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	s.apply(&fsm.EpochStart{Node: "n1", Process: record.ID{1}, Supports: fsm.MaxVersion})
	s.apply(&fsm.InitCluster{ID: record.ID{2}, Name: "test", Timeline: record.Timeline{Number: 1, Salt: 7}})
	s.apply(&fsm.PutMember{Member: record.Member{Node: "n1", Disk: record.ID{1}, Process: record.ID{1}, PeerAddr: "n1:1", Supports: fsm.MaxVersion}})
	return s
}

func (s *state) Read(context.Context, raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	view, err := s.View()
	return view, raftnode.ReadInfo{}, err
}

func (s *state) apply(c fsm.Command) {
	s.t.Helper()
	encoded, err := fsm.EncodeProposal(&fsm.Proposal{Actor: record.Principal{Issuer: "node", Subject: "test"}, Command: c})
	if err != nil {
		s.t.Fatal(err)
	}
	data, err := fsm.AppendEnvelope(record.LogTimeAt(time.Now()), [][]byte{encoded})
	if err != nil {
		s.t.Fatal(err)
	}
	s.index++
	results, err := s.Apply([]fsm.Entry{{Index: s.index, Term: 1, Data: data}})
	if err != nil {
		s.t.Fatal(err)
	}
	if err := results[0][0].Err(); err != nil {
		s.t.Fatal(err)
	}
}

// change makes a change of the rules.
func (s *state) change(c fsm.ChangeAccess) {
	s.t.Helper()
	view, err := s.View()
	if err != nil {
		s.t.Fatal(err)
	}
	all, err := view.Access(0)
	view.Close()
	if err != nil {
		s.t.Fatal(err)
	}
	c.IfRevision = all.Revision
	s.apply(&c)
}

func (s *state) readAll() *Policy {
	view, err := s.View()
	if err != nil {
		s.t.Fatal(err)
	}
	defer view.Close()
	p, err := PolicyOf(view, record.LogTimeAt(time.Now()))
	if err != nil {
		s.t.Fatal(err)
	}
	return p
}

func TestReadingWhatHasChangedGivesAllRules(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := newState(t)
		one := func(list []string, what string) string { return rapid.SampledFrom(list).Draw(rt, what) }
		subjects, roles := []string{"anyone", user("a"), user("b"), group("g")}, []string{"r1", "r2", "r3"}
		for _, role := range roles {
			s.change(fsm.ChangeAccess{PutRoles: []record.Role{{Name: role, Permissions: []string{"tools.call"}, Resources: []string{"*"}}}})
		}
		for range rapid.IntRange(1, 15).Draw(rt, "changes") {
			subject, role := one(subjects, "subject"), one(roles, "role")
			switch one([]string{"grant", "revoke", "role", "block", "unblock", "mode", "read"}, "what") {
			case "grant":
				s.change(fsm.ChangeAccess{PutGrants: []record.Grant{{Subject: subject, Role: role, Expires: record.LogTime(s.index)}}})
			case "revoke":
				s.change(fsm.ChangeAccess{RemoveGrants: []fsm.GrantID{{Subject: subject, Role: role}}})
			case "role":
				s.change(fsm.ChangeAccess{PutRoles: []record.Role{{Name: role, Permissions: []string{"x"}, Resources: []string{"*"}}}})
			case "block":
				s.change(fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: user("a")}}})
			case "unblock":
				s.change(fsm.ChangeAccess{RemoveBlocks: []string{user("a")}})
			case "mode":
				s.change(fsm.ChangeAccess{Settings: &record.AccessSettings{Mode: record.AccessObserve}})
			}
			if rapid.Bool().Draw(rt, "read") {
				if err := s.reread(t.Context()); err != nil {
					rt.Fatal(err)
				}
			}
		}
		if err := s.reread(t.Context()); err != nil {
			rt.Fatal(err)
		}
		got, want := s.Now(), s.readAll()
		rolesOf, grantsOf, blocksOf := got.Rules()
		roles2, grants2, blocks2 := want.Rules()
		if got.Revision != want.Revision || got.Settings != want.Settings || !reflect.DeepEqual([]any{rolesOf, grantsOf, blocksOf}, []any{roles2, grants2, blocks2}) {
			rt.Fatalf("known are %+v, %+v, %+v, and there are %+v, %+v, %+v", rolesOf, grantsOf, blocksOf, roles2, grants2, blocks2)
		}
	})
}

func TestAChangeConcernsOnlyWhomItIsAbout(t *testing.T) {
	s := newState(t)
	s.change(fsm.ChangeAccess{PutGrants: []record.Grant{{Subject: group("sales"), Role: "user"}}})
	read := func() (alice, bob *Rights) {
		if err := s.reread(t.Context()); err != nil {
			t.Fatal(err)
		}
		return s.Now().Of(person("alice", "sales")), s.Now().Of(person("bob", "sales"))
	}
	alice, bob := read()
	s.change(fsm.ChangeAccess{PutGrants: []record.Grant{{Subject: user("bob"), Role: "viewer"}}})
	if alice2, bob2 := read(); alice2 != alice || bob2 == bob || alice != bob {
		t.Errorf("alice has others: %v, bob has others: %v", alice2 != alice, bob2 != bob)
	}
}

func TestRulesFollowJumpsOfTheClusterTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newState(t)
		node := s.node.(*testNode)
		node.clockChanged = make(chan struct{})
		s.change(fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: user("bob"), Until: record.LogTimeAt(time.Now().Add(time.Hour))}}})
		go func() { _ = s.Run(t.Context()) }()
		for _, ahead := range []time.Duration{0, 2 * time.Hour, 0} {
			node.ahead.Store(int64(ahead))
			node.clockChanged <- struct{}{}
			if synctest.Wait(); s.IsBlocked(person("bob")) != (ahead == 0) {
				t.Errorf("%v later, the block of an hour applies: %v", ahead, ahead != 0)
			}
		}
	})
}

func TestWhatExpiresEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newState(t)
		in := func(d time.Duration) record.LogTime { return record.LogTimeAt(time.Now().Add(d)) }
		s.change(fsm.ChangeAccess{
			Settings:  &record.AccessSettings{Mode: record.AccessEnforce},
			PutGrants: []record.Grant{{Subject: user("alice"), Role: "user", Expires: in(90 * time.Second)}, {Subject: user("alice"), Role: "viewer", Expires: in(2 * time.Hour)}},
			PutBlocks: []record.Block{{Subject: user("bob"), Until: in(time.Hour)}},
		})
		var told atomic.Int32
		s.Watch(func() { told.Add(1) })
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_ = s.Run(ctx)
		}()
		may := func(want bool, wantTold int32) {
			t.Helper()
			synctest.Wait()
			if got := s.Now().Of(person("alice")).May(use(t, "tool/crm/search")).OK; got != want || told.Load() != wantTold {
				t.Errorf("alice may: %v, told %d times, want %v, %d", got, told.Load(), want, wantTold)
			}
		}
		may(true, 1)
		time.Sleep(89 * time.Second)
		may(true, 1)
		time.Sleep(time.Second)
		may(false, 2)
		if e := s.Now().Explain(person("alice"), use(t, "tool/crm/search")); e.Why != Expired || e.Role != "user" {
			t.Errorf("explained is %+v", e)
		}
		if s.Now().Blocked(person("bob")) == nil {
			t.Error("the block has ended")
		}
		time.Sleep(time.Hour)
		may(false, 3)
		if s.Now().Blocked(person("bob")) != nil {
			t.Error("the block has not ended")
		}
		stop()
		<-ended
	})
}

func TestWhoHasOpenStreamsIsToldThatANodeIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newState(t)
		heard := time.Now()
		s.node.(*testNode).staleness = func() time.Duration { return time.Since(heard) }
		s.change(fsm.ChangeAccess{Settings: &record.AccessSettings{MaxStaleness: 5000}})
		var refuses atomic.Bool
		s.Watch(func() { refuses.Store(s.Fresh() != nil) })
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_ = s.Run(ctx)
		}()
		time.Sleep(4 * time.Second)
		if refuses.Load() {
			t.Error("it refuses too early")
		}
		time.Sleep(2100 * time.Millisecond)
		if !refuses.Load() {
			t.Error("nobody was told within a second")
		}
		stop()
		<-ended
	})
}

// large is a state with 1,000 roles and 50,000 grants.
func large(b *testing.B) *state {
	s := newState(b)
	var c fsm.ChangeAccess
	for i := range 1000 {
		c.PutRoles = append(c.PutRoles, record.Role{
			Name: fmt.Sprintf("role-%d", i), Permissions: []string{"tools.call", "resources.read"},
			Resources: []string{fmt.Sprintf("tool/s%d/get_*", i%40), fmt.Sprintf("resource/s%d/*", i%40), fmt.Sprintf("!tool/s%d/get_secret_*", i%40)},
		})
	}
	s.change(c)
	for from := 0; from < 50_000; from += 1000 {
		c := fsm.ChangeAccess{}
		for i := from; i < from+1000; i++ {
			c.PutGrants = append(c.PutGrants, record.Grant{Subject: user(fmt.Sprintf("person-%d", i/2)), Role: fmt.Sprintf("role-%d", (i*7+i%2)%100)})
		}
		s.change(c)
	}
	return s
}

// processor is the time that this process has had of a core: other processes make no difference.
func processor(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkRules is what a node does with 1,000 roles and 50,000 grants.
func BenchmarkRules(b *testing.B) {
	s := large(b)
	b.Run("read all", func(b *testing.B) {
		b.ReportAllocs()
		from := processor(b)
		for b.Loop() {
			s.readAll()
		}
		b.ReportMetric(float64((processor(b)-from).Milliseconds())/float64(b.N), "core-ms/op")
	})
	b.Run("memory", func(b *testing.B) {
		var before, after runtime.MemStats
		for b.Loop() {
			runtime.GC()
			runtime.ReadMemStats(&before)
			p := s.readAll()
			runtime.GC()
			runtime.ReadMemStats(&after)
			runtime.KeepAlive(p)
		}
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/(1<<20), "MiB")
	})
	if err := s.reread(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.Run("read one change", func(b *testing.B) {
		b.ReportAllocs()
		from := processor(b)
		for b.Loop() {
			s.Changed([]fsm.Change{{Kind: fsm.ChangedAccess}, {Kind: fsm.ChangedGrant, Key: user("person-7") + "\x00role-49"}})
			if err := s.reread(b.Context()); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64((processor(b)-from).Milliseconds())/float64(b.N), "core-ms/op")
	})
}

// BenchmarkDecision is what each call of a client pays, of 4,096 callers with 1,000 roles and
// 50,000 grants.
func BenchmarkDecision(b *testing.B) {
	s := large(b)
	s.change(fsm.ChangeAccess{
		Settings:  &record.AccessSettings{Mode: record.AccessEnforce},
		PutRoles:  []record.Role{{Name: "paying", Permissions: []string{"tools.call"}, Resources: []string{"tool/bank/*"}, When: "has(args.amount) && args.amount <= 500"}},
		PutGrants: []record.Grant{{Subject: "issuer:" + issuer, Role: "paying"}},
	})
	if err := s.reread(b.Context()); err != nil {
		b.Fatal(err)
	}
	callers := make([]*exchange.Caller, 4096)
	acts := make([]*Act, len(callers))
	for i := range callers {
		callers[i] = person(fmt.Sprintf("person-%d", i))
		acts[i] = use(b, fmt.Sprintf("tool/s%d/get_thing", (i*2*7)%100%40))
		if s.Judge(callers[i], acts[i]) != nil {
			b.Fatalf("%+v is refused", callers[i].Principal)
		}
	}
	pay := use(b, "tool/bank/pay")
	pay.Args = []byte(`{"account":"DE00 1234 5678","amount":120.5,"currency":"EUR","note":"invoice 4711, thank you"}`)
	for name, act := range map[string]func(i int) *Act{
		"plain":     func(i int) *Act { return acts[i] },
		"condition": func(int) *Act { return pay },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			from := processor(b)
			i := 0
			for b.Loop() {
				if i = (i + 1) % len(callers); s.Judge(callers[i], act(i)) != nil {
					b.Fatal("refused")
				}
			}
			b.ReportMetric(float64(processor(b)-from)/float64(b.N), "core-ns/op")
		})
	}
}
