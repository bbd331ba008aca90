package cache

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

func TestOddLifetimes(t *testing.T) {
	for ttl, want := range map[string]time.Duration{
		`1500`: 1500 * time.Millisecond, `1e3`: time.Second, `1e300`: 24 * time.Hour, `1e999`: 24 * time.Hour,
		`-1`: 0, `0`: 0, `0.5`: 0, `"soon"`: 0, `"5"`: 0, `null`: 0, `{}`: 0,
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.rules()
			n := w.make("n1", inMemoryOnly)
			n.refreshConnected()
			n.connectedUntil.Store(math.MaxInt64) // a day of ticks would take its time
			result := `{"ttlMs":` + ttl + `,"contents":[]}`
			n.wants("", read("alice", "doc://a"), result)
			if want > 0 {
				time.Sleep(want - time.Millisecond)
				n.wants("memory", read("alice", "doc://a"), result)
				time.Sleep(time.Millisecond)
			}
			n.wants("", read("alice", "doc://a"), result)
		})
	}
}

func TestWhatIsNeverKept(t *testing.T) {
	sized := func(n int) string { return `{"text":"` + strings.Repeat("x", n-len(`{"text":""}`)) + `"}` }
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(searches)
		n := w.start("n1", inMemoryOnly)
		for _, result := range []string{`{"isError":true}`, `{"resultType":"input_required"}`, `{"resultType":"task"}`, `{"task":{"taskId":"t"}}`, sized(MaxResult + 1)} {
			n.wants("", search("alice", 1), result)
			n.wants("", search("alice", 1), result)
		}
		for _, more := range []string{`"requestState":"s"`, `"inputResponses":{}`, `"task":{}`, `"arguments":` + sized(maxParams)} {
			r := request("alice", mcp.ToolsCall, "search", `{"name":"search",`+more+`}`)
			n.wants("", r)
			n.wants("", r)
		}
		n.wants("", search("alice", 1), sized(MaxResult))
		n.wants("memory", search("alice", 1))
	})
}

func TestTheClosestRuleCountsAndWritersNeedTheOperatorsWord(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(
			record.CacheRule{What: record.CacheTool, Name: "*", TTL: 1000},
			record.CacheRule{What: record.CacheTool, Name: "search*", TTL: 1000},
			record.CacheRule{What: record.CacheTool, Name: "search", TTL: 1000, EvenIfItWrites: true},
		)
		n := w.start("n1", inMemoryOnly)
		for tool, cached := range map[string]bool{"search": true, "search_all": false, "update": false} {
			r := request("alice", mcp.ToolsCall, tool, `{}`)
			r.ReadOnly = false
			if use := n.Consider(r); (use.Question != nil) != cached || use.Writes == cached {
				t.Errorf("%s: %+v", tool, use)
			}
		}
	})
}

func TestAServerThatKeepsCallersApartHasNothingPublic(t *testing.T) {
	const public = `{"ttlMs":60000,"cacheScope":"public","contents":[]}`
	inWorld(t, func(_ *testing.T, w *world) {
		w.put(record.Upstream{Alias: "crm", SessionMode: record.ModePerSession})
		n := w.start("n1", inMemoryOnly)
		first, second := read("alice", "doc://a"), read("alice", "doc://a")
		first.Session, second.Session = "1", "2"
		n.wants("", first, public)
		n.wants("memory", first, public)
		n.wants("", second, public)
		n.wants("", read("bob", "doc://a"), public)
	})
}

func TestAThousandWhoMissAtOnceMakeOneCall(t *testing.T) {
	for _, public := range []bool{true, false} {
		inWorld(t, func(t *testing.T, w *world) {
			rule := searches
			rule.Public = public
			w.rules(rule)
			n := w.start("n1", inMemoryOnly)
			var calls atomic.Int64
			var all sync.WaitGroup
			for i := range 1000 {
				all.Go(func() {
					who := fmt.Sprint("user-", i%10)
					result, _ := n.ask(search(who, 1), func() string {
						calls.Add(1)
						time.Sleep(time.Second)
						return `{"for":"` + who + `"}`
					})
					if got, _ := mcp.Text(mcp.Field(result, "for")); got == "" || !public && got != who {
						t.Errorf("%s got %s", who, result)
					}
				})
			}
			all.Wait()
			if want := map[bool]int64{true: 1, false: 10}[public]; calls.Load() != want {
				t.Errorf("public %t: %d calls, want %d", public, calls.Load(), want)
			}
		})
	}
}

func TestWhoWaitsGetsNothingThatTurnsOutPrivate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rules()
		n := w.start("n1", inMemoryOnly)
		n.wants("", read("alice", "doc://a"), `{"ttlMs":1000,"cacheScope":"public"}`)
		var all sync.WaitGroup
		for _, who := range []string{"alice", "bob"} {
			all.Go(func() {
				result, _ := n.ask(read(who, "doc://b"), func() string {
					time.Sleep(time.Second)
					return `{"ttlMs":1000,"cacheScope":"private","for":"` + who + `"}`
				})
				if got, _ := mcp.Text(mcp.Field(result, "for")); got != who {
					t.Errorf("%s got %s", who, result)
				}
			})
		}
		all.Wait()
	})
}

func TestWaitingEndsWithTheCallerAndWithAQuestion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(searches)
		n := w.start("n1", inMemoryOnly)
		find := func(longer context.Context) (*Question, error) {
			q := n.Consider(search("alice", 1)).Question
			answer, err := q.Find(t.Context(), func() (context.Context, error) { return longer, nil })
			if answer != nil {
				t.Errorf("found %s", answer.Bytes())
			}
			return q, err
		}
		first, _ := find(t.Context())
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := find(cancelled); !errors.Is(err, context.Canceled) {
			t.Errorf("who has cancelled got %v", err)
		}
		time.AfterFunc(time.Second, first.Asked)
		if _, err := find(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestNobodyWaitsForACallThatBeganBeforeAWrite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(searches)
		n := w.start("n1", inMemoryOnly)
		n.ask(search("alice", 1), func() string {
			n.Wrote(t.Context(), "crm")
			n.wants("", search("alice", 1), `{"is":"new"}`)
			return `{"is":"old"}`
		})
		if result, level := n.ask(search("alice", 1), func() string { return found }); level != "memory" || !bytes.Contains(result, []byte("new")) {
			t.Errorf("%s from %q", result, level)
		}
	})
}

func TestAWriteHasReachedAllNodesWhenItsAnswerLeaves(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(searches)
		n1, n2, n3 := w.startAll(inMemoryOnly)
		n2.wants("", search("alice", 1))
		n2.wants("memory", search("alice", 1))
		n1.Wrote(t.Context(), "crm")
		n2.wants("", search("alice", 1))

		n3.wants("", search("alice", 1))
		n3.slow.Store(true)
		for _, want := range []time.Duration{writeWait, 0} { // until it is known not to answer
			began := time.Now()
			if n1.Wrote(t.Context(), "crm"); time.Since(began) != want {
				t.Errorf("a write waited %v, want %v", time.Since(began), want)
			}
			time.Sleep(2 * sendTimeout)
		}
		if lacking := n1.Clear(t.Context(), "crm"); !slices.Equal(lacking, []string{"n3"}) {
			t.Errorf("not confirmed by %q", lacking)
		}
		n3.slow.Store(false)
		time.Sleep(sendTimeout + tick)
		n3.wants("", search("alice", 1))
	})
}

func TestWritesAreToldOnlyWhileSomeNodeKeepsResults(t *testing.T) {
	const declared = `{"ttlMs":3600000,"contents":[]}`
	inWorld(t, func(t *testing.T, w *world) {
		w.rules()
		n1, n2, _ := w.startAll(inMemoryOnly)
		quiet := func() {
			t.Helper()
			before := n1.invalidations.stamp()[0]
			if n1.Wrote(t.Context(), "crm"); n1.invalidations.stamp()[0] != before {
				t.Error("a write was told that concerns nobody")
			}
		}
		n2.ask(read("alice", "doc://a"), func() string {
			quiet()
			return declared
		})
		synctest.Wait()
		n2.wants("", read("alice", "doc://a"), declared) // the first may be older than that write
		n2.wants("memory", read("alice", "doc://a"))

		n1.stop()
		n1 = w.start("n1", inMemoryOnly)
		if !n1.Watches("crm") {
			t.Error("a new process was not told what others keep")
		}
		w.rules()
		quiet()
	})
}

func TestAChangedResourceVoidsWhatItIsAPartOf(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.rules(record.CacheRule{What: record.CacheResource, Name: "*", TTL: 60_000})
		n1, n2, _ := w.startAll(inMemoryOnly)
		after := map[string]string{"file:///a/": "", "file:///a/b": "", "file:///a/c": "memory", "file:///a/b/d": "memory"}
		for uri := range after {
			n2.wants("", read("alice", uri))
		}
		n1.Heard("crm", mcp.Notification(mcp.ResourceUpdated, []byte(`{"uri":"file:///a/b"}`)))
		synctest.Wait()
		for uri, level := range after {
			n2.wants(level, read("alice", uri))
		}
	})
}

func TestANodeThatWasAwayForgetsEverything(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.redis = newMapStore()
		w.rules(searches)
		n1, n2, _ := w.startAll(Options{Memory: defaults.CacheMemory, Disk: 1 << 20})
		n1.wants("", search("alice", 1))
		n2.wants("redis", search("alice", 1))
		n2.cut.Store(true)
		time.Sleep(AwayAfter + tick)
		n2.wants("", search("alice", 1))
		if n2.status().Problem == "" {
			t.Error("its status does not say that it is away")
		}
		n2.cut.Store(false)
		time.Sleep(2 * tick)
		n1.wants("memory", search("alice", 1))
		n2.wants("", search("alice", 1))
		n1.wants("", search("alice", 2))
		n2.wants("redis", search("alice", 2)) // what is fetched from now on is shared again
	})
}

func TestAProcessThatStoodStillForgetsEverything(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.rules(searches)
		n := w.make("n1", inMemoryOnly)
		n.wants("", search("alice", 1))
		n.wants("memory", search("alice", 1))
		time.Sleep(AwayAfter + time.Millisecond)
		n.wants("", search("alice", 1))
	})
}

func TestClocksThatDiffer(t *testing.T) {
	now := time.Now()
	for made, lives := range map[time.Duration]bool{-time.Hour: false, -time.Second: true, maxSkew / 2: true, time.Hour: false} {
		if h := (head{receivedAt: now.Round(0).Add(made), ttl: time.Minute}); h.unexpired(now) != lives {
			t.Errorf("made at %v by another clock: lives is not %t", made, lives)
		}
	}
}

func TestRoomIsBounded(t *testing.T) {
	brief := searches
	brief.TTL = 5000
	limited := brief
	limited.MaxSize = 10
	result := `{"text":"` + strings.Repeat("x", 1000) + `"}`
	for name, c := range map[string]struct {
		Options
		rule record.CacheRule
		most int64
	}{
		"bytes":         {Options{Memory: 100 << 10}, brief, 100},
		"max_size":      {Options{Memory: defaults.CacheMemory, MaxSize: 50}, brief, 50},
		"disk":          {Options{Disk: 20 * diskBlock}, brief, 20},
		"of a rule":     {inMemoryOnly, limited, 10},
		"rule and disk": {Options{Disk: 1 << 30}, limited, 10},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.rules(c.rule)
			n := w.start("n1", c.Options)
			for q := range 300 {
				n.wants("", search("alice", q), result)
			}
			if u := n.status().Uses[0]; u.Entries > c.most || u.Entries < c.most/2 || c.Disk > 0 && int64(len(n.files())) != u.Entries {
				t.Errorf("%s: %d results and %d files, want about %d", name, u.Entries, len(n.files()), c.most)
			}
			time.Sleep(2 * sweepEvery)
			synctest.Wait()
			if u := n.uses()[0]; u.Entries != 0 || len(n.files()) != 0 {
				t.Errorf("%s: %d results and %d files outlive their time", name, u.Entries, len(n.files()))
			}
		})
	}
}

func TestTheDiskHasSealedValuesOfThisProcessOnly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(searches)
		n := w.start("n1", Options{Disk: 1 << 20})
		n.wants("", search("alice", 1))
		n.wants("disk", search("alice", 1))
		f, err := n.fs.Open(n.files()[0])
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if data, _ := io.ReadAll(f); len(data) < len(found) || bytes.Contains(data, []byte("secret")) {
			t.Errorf("the file has %q", data)
		}
		n.stop()
		if n = w.start("n1", Options{Disk: 1 << 20}); len(n.files()) != 0 {
			t.Errorf("a new process has left %q", n.files())
		}
		n.wants("", search("alice", 1))
	})
}

func TestAFullDiskRaisesAnAlarmAndStillGivesWhatItHas(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(searches)
		n := w.start("n1", Options{Disk: 1 << 20})
		n.wants("", search("alice", 1))
		n.fs.full.Store(true)
		n.wants("", search("alice", 2))
		time.Sleep(5 * tick)
		n.wants("disk", search("alice", 1))
		if alarm := n.alarm(raftnode.AlarmCacheDisk); !strings.Contains(alarm, "since 2000-01-01T00:00:02Z (no space left") || n.uses()[0].Dropped != 1 {
			t.Errorf("alarm %q, %+v", alarm, n.uses())
		}
		n.fs.full.Store(false)
		time.Sleep(2 * tick)
		n.wants("", search("alice", 2))
		n.wants("disk", search("alice", 2))
		if alarm := n.alarm(raftnode.AlarmCacheDisk); alarm != "" {
			t.Errorf("the alarm stays: %s", alarm)
		}
	})
}

func TestALevelThatFailsIsLeftAloneAfterTenCalls(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.redis = newMapStore()
		w.rules(searches)
		n := w.start("n1", Options{})
		w.redis.change(func() { w.redis.down = true })
		for q := range 100 {
			n.wants("", search("alice", q))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(10 * tick)
		n.wants("", search("alice", 1))
		w.redis.change(func() {
			if w.redis.gets != maxFailures || n.alarm(raftnode.AlarmCacheRedis) == "" {
				t.Errorf("%d calls have asked it; alarm %q", w.redis.gets, n.alarm(raftnode.AlarmCacheRedis))
			}
			w.redis.down = false
		})
		time.Sleep(tick)
		n.wants("", search("alice", 1))
		n.wants("redis", search("alice", 1))
	})
}

func TestValuesThatWereTamperedWithAreMisses(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.redis = newMapStore()
		w.rules(searches)
		n := w.start("n1", Options{})
		for range maxDamaged / 2 {
			if alarm := n.alarm(raftnode.AlarmCacheRedis); alarm != "" {
				t.Fatalf("too early: %s", alarm)
			}
			n.wants("", search("alice", 1))
			n.wants("", search("bob", 1))
			w.redis.change(func() {
				k, v := slices.Collect(maps.Keys(w.redis.values)), w.redis.values
				v[k[0]], v[k[1]] = v[k[1]], v[k[0]]
			})
		}
		n.wants("", search("alice", 1))
		n.wants("", search("bob", 1))
		time.Sleep(2 * tick)
		if alarm := n.alarm(raftnode.AlarmCacheRedis); !strings.HasPrefix(alarm, "ignored 100 values") {
			t.Errorf("alarm %q", alarm)
		}
		time.Sleep(damageResetAfter + tick)
		if alarm := n.alarm(raftnode.AlarmCacheRedis); alarm != "" {
			t.Errorf("the alarm stays: %s", alarm)
		}
	})
}

func TestWrittenBackOrThrough(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.redis = newMapStore()
		w.redis.writesProceed = make(chan struct{})
		w.rules(searches)
		n := w.start("n1", Options{})
		for q := range 1 + maxQueued + 5 { // one is being written
			n.wants("", search("alice", q))
		}
		close(w.redis.writesProceed)
		synctest.Wait()
		if dropped := n.uses()[0].Dropped; dropped != 5 || len(w.redis.values) != 1+maxQueued {
			t.Errorf("%d dropped, %d written", dropped, len(w.redis.values))
		}

		through := searches
		through.WriteThrough = true
		w.rules(through)
		n = w.make("n2", Options{}) // which writes nothing back
		n.wants("", search("alice", 1))
		n.wants("redis", search("alice", 1))
	})
}

func TestNumbersAreThoseOfWhatHappened(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(searches)
		n1, n2, _ := w.startAll(inMemoryOnly)
		n2.ask(search("alice", 1), func() string {
			time.Sleep(2 * time.Second)
			return found
		})
		n2.wants("memory", search("alice", 1))
		n2.wants("memory", search("alice", 1))
		n1.Clear(t.Context(), "")
		n2.wants("", search("alice", 1))
		if s, err := n1.Status(t.Context(), "n2"); err != nil || len(s.Uses) != 1 || s.Uses[0].Hits != 2 {
			t.Errorf("asked by another node: %+v, %v", s, err)
		}
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(n2.Collector())
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := make(map[string]float64)
		for _, f := range families {
			got[strings.TrimPrefix(f.GetName(), "mcpraft_cache_")] = f.Metric[0].GetCounter().GetValue() + f.Metric[0].GetGauge().GetValue()
		}
		size := float64(len(found))
		want := map[string]float64{
			"hits_total": 2, "misses_total": 2, "served_bytes_total": 2 * size, "saved_seconds_total": 4,
			"voided_total": 1, "dropped_total": 0, "entries": 1, "bytes": size,
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestAHitCopiesThePayloadOnceAndHasASummary(t *testing.T) {
	payload := strings.Repeat("x", 200_000)
	inWorld(t, func(t *testing.T, w *world) {
		w.rules(searches)
		n, r := w.start("n1", inMemoryOnly), search("alice", 1)
		n.wants("", r, `{"content":[{"type":"text","text":"`+payload+`"}],"structuredContent":{"text":"`+payload+`"}}`)
		for _, id := range []mcp.ID{"8", mcp.TextID("0199d5c2-6a5e-7c1b-9d3f-2b8e4f6a7c90")} {
			r.Message = r.Message.WithID(id)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			hit, _ := n.Consider(r).Question.Find(t.Context(), nil)
			runtime.ReadMemStats(&after)
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > uint64(3*len(payload)) || len(hit.ResultSummary()) > 200 {
				t.Errorf("the hit allocated %d bytes, and has a summary of %d", allocated, len(hit.ResultSummary()))
			}
			if m, err := mcp.Parse(hit.Bytes(), mcp.Inbound); err != nil || m.ID() != id || levelOf(m) != "memory" || bytes.Count(m.Result(), []byte(payload)) != 2 {
				t.Errorf("the hit is %.100s, %v", hit.Bytes(), err)
			}
		}
	})
}
