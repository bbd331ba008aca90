package services

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// A realRedis is a process of the test's own, with a client that does what its operator might.
type realRedis struct {
	*redis.Client
	t      *testing.T
	addr   string            // in plain text
	secure string            // by TLS
	of     *clustertest.Node // whose certificate it shows
	ca     string            // file of the CA that must have signed client certificates
	server *clustertest.Process
}

const redisPassword = "only-for-this-test"

func startRedis(c *clustertest.Cluster) *realRedis {
	t, addrs := c.T, clustertest.FreeAddrs(c.T, 2)
	r := &realRedis{t: t, addr: addrs[0], secure: addrs[1], of: c.Nodes[0], ca: filepath.Join(c.Dir, "ca.crt")}
	r.Client = redis.NewClient(&redis.Options{Addr: r.addr, Password: redisPassword})
	t.Cleanup(func() { _ = r.Close() })
	r.start()
	return r
}

func (r *realRedis) start() {
	program, err := exec.LookPath("redis-server")
	if err != nil {
		r.t.Fatal("redis-server is not installed; make redis installs it")
	}
	host, port, _ := net.SplitHostPort(r.addr)
	_, securePort, _ := net.SplitHostPort(r.secure)
	dir := r.t.TempDir()
	r.server = procs.StartProgram(r.t, "redis", dir, program, "--bind", host, "--port", port, "--dir", dir, "--save", "", "--requirepass", redisPassword,
		"--tls-port", securePort, "--tls-ca-cert-file", r.ca, "--tls-cert-file", filepath.Join(r.of.Dir, "node.crt"), "--tls-key-file", filepath.Join(r.of.Dir, "node.key"))
	procs.AwaitListener(r.t, r.addr)
}

func (r *realRedis) do(command ...any) {
	r.t.Helper()
	if err := r.Do(r.t.Context(), command...).Err(); err != nil {
		r.t.Fatalf("%v: %v", command, err)
	}
}

// values are those of the cache, by name.
func (r *realRedis) values() map[string]string {
	all := make(map[string]string)
	for _, name := range r.Keys(r.t.Context(), "mcpraft:*").Val() {
		if name != "mcpraft:probe" {
			all[name] = r.Get(r.t.Context(), name).Val()
		}
	}
	return all
}

// redisCluster is nodes that keep results in Redis alone.
func redisCluster(t *testing.T, nodes int, secure bool) (*clustertest.Cluster, *realRedis, *fakes.Ledger) {
	c := clustertest.New(t, "e2e", nodes)
	r := startRedis(c)
	addr := r.addr
	if secure {
		addr = r.secure
		c.Settings = append(c.Settings, "cache.redis.tls=true", "cache.redis.ca_file="+r.ca,
			"cache.redis.cert_file="+filepath.Join(r.of.Dir, "node.crt"), "cache.redis.key_file="+filepath.Join(r.of.Dir, "node.key"))
	}
	c.WriteFile("redis.password", redisPassword)
	c.Settings = append(c.Settings, "cache.memory=0B", "cache.redis.addr="+addr, "cache.redis.timeout=250ms", // the machine may be busy
		"cache.redis.password_file="+filepath.Join(c.Dir, "redis.password"))
	c.StartAll()
	return c, r, fixture.AddLedger(c, "--write", "through")
}

func redisAlarm(c *clustertest.Cluster, node int) string {
	for _, a := range c.Status(node).Alarms {
		if strings.HasPrefix(a, "cache_redis") {
			return a
		}
	}
	return ""
}

func TestNoCallFailsWhateverBecomesOfRedis(t *testing.T) {
	t.Parallel()
	c, r, l := redisCluster(t, 3, false)
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	var calls atomic.Int64
	defer load.Wait()
	defer stop()
	for node := range c.Nodes {
		load.Go(func() {
			for ctx.Err() == nil {
				n := calls.Add(1)
				q := fmt.Sprint(n % 8) // half of the calls ask what others have
				if n%2 == 0 {
					q = fmt.Sprint(n)
				}
				if text, _ := fixture.CallLedger(c, node, "search", q); text != l.Result(q) {
					t.Errorf("%s for %s: %s", c.Nodes[node].ID, q, text)
					return
				}
			}
		})
	}
	shared := func() {
		t.Helper()
		clustertest.Eventually(t, "n2 has from Redis what n1 has fetched, and no alarm is left", func() bool {
			q := fmt.Sprint("shared-", calls.Add(1))
			fixture.CallLedger(c, 0, "search", q)
			_, level := fixture.CallLedger(c, 1, "search", q)
			return level == "redis" && redisAlarm(c, 0)+redisAlarm(c, 1)+redisAlarm(c, 2) == ""
		})
	}
	_, nobody, _ := net.SplitHostPort(clustertest.FreeAddrs(t, 1)[0])
	shared()
	for _, f := range []struct {
		name, alarm string
		begin, end  func()
	}{
		{"killed", "has been unavailable since", func() { r.server.Kill() }, r.start},
		{"stopped", "has been unavailable since", func() { r.server.Signal(syscall.SIGSTOP) }, func() { r.server.Signal(syscall.SIGCONT) }},
		{"full", "OOM", func() { r.do("config", "set", "maxmemory", "1") }, func() { r.do("config", "set", "maxmemory", "0") }},
		{"read-only", "READONLY", func() { r.do("replicaof", "127.0.0.1", nobody) }, func() { r.do("replicaof", "no", "one") }},
		{"emptied", "", func() { r.do("flushall") }, func() {}},
	} {
		before := calls.Load()
		f.begin()
		clustertest.Eventually(t, "calls go on, and the alarm says that Redis is "+f.name, func() bool {
			return calls.Load() > before+50 && strings.Contains(redisAlarm(c, 0), f.alarm)
		})
		f.end()
		shared()
	}
}

func TestValuesInRedisCannotBeCutExchangedOrReplayed(t *testing.T) {
	t.Parallel()
	c, r, l := redisCluster(t, 1, true)
	var names, values []string
	fill := func() {
		t.Helper()
		clustertest.Eventually(t, "Redis has two values", func() bool { // an invalidation in between leaves a third
			r.do("flushall")
			fixture.AwaitCached(c, l, 0, "redis", "a")
			fixture.AwaitCached(c, l, 0, "redis", "b")
			return len(r.values()) == 2
		})
		names, values = nil, nil
		for name, value := range r.values() {
			names, values = append(names, name), append(values, value)
		}
		if len(names) != 2 || strings.Contains(values[0]+values[1], "confidential") {
			t.Fatalf("Redis has %q: %q", names, values)
		}
	}
	for how, tamper := range map[string]func(i int){
		"cut":             func(i int) { r.do("set", names[i], values[i][:len(values[i])-1]) },
		"exchanged":       func(i int) { r.do("set", names[i], values[1-i]) },
		"forged":          func(i int) { r.do("set", names[i], `{"content":[]}`) },
		"huge":            func(i int) { r.do("setrange", names[i], 8<<20, "x") },
		"of another type": func(i int) { r.do("del", names[i]); r.do("lpush", names[i], values[i]) },
		"replayed":        func(i int) { fixture.CallLedger(c, 0, "update", ""); r.do("set", names[i], values[i]) },
	} {
		fill()
		tamper(0)
		tamper(1)
		for _, q := range []string{"a", "b"} {
			if text, level := fixture.CallLedger(c, 0, "search", q); level != "" || text != l.Result(q) {
				t.Errorf("%s: %q from %q", how, text, level)
			}
		}
	}
	var status adminapi.CacheStatus
	c.RunJSON(&status, "cache", "status")
	if !slices.ContainsFunc(status.Nodes, func(n adminapi.NodeCache) bool { return len(n.Levels) == 1 && n.Levels[0].Damaged > 0 }) {
		t.Errorf("nothing was counted as damaged: %+v", status.Nodes)
	}
}
