package cache

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

// fakeRedis returns a store that connects to an in-memory server, and the number of connections.
// respond returns the RESP response to a command. The arguments must not contain spaces.
func fakeRedis(t *testing.T, respond func(command []string) string) (*redisStore, *atomic.Int64) {
	r := newRedis(RedisOptions{Addr: "redis.test:6379", Prefix: "p"}, keys{})
	var servers sync.WaitGroup
	var dials atomic.Int64
	serve := func(conn net.Conn) {
		defer conn.Close()
		for in := bufio.NewReader(conn); ; {
			var count, length int
			if _, err := fmt.Fscanf(in, "*%d\n", &count); err != nil {
				return
			}
			command := make([]string, count)
			for i := range command {
				if _, err := fmt.Fscanf(in, "$%d\n%s\n", &length, &command[i]); err != nil {
					return
				}
			}
			response := respond(command)
			if command[0] == "hello" {
				response = "*0"
			}
			fmt.Fprint(conn, response+"\r\n")
		}
	}
	r.client.AddHook(dialHook(func(context.Context, string, string) (net.Conn, error) {
		dials.Add(1)
		client, server := net.Pipe()
		servers.Go(func() { serve(server) })
		return client, nil
	}))
	t.Cleanup(func() { r.close(); servers.Wait() })
	return r, &dials
}

// A dialHook replaces the dialer of a client.
type dialHook redis.DialHook

func (h dialHook) DialHook(redis.DialHook) redis.DialHook             { return redis.DialHook(h) }
func (dialHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (dialHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// readAtOnce reads with n concurrent callers and returns the number of hits.
func readAtOnce(t *testing.T, r *redisStore, n int) int64 {
	var callers sync.WaitGroup
	var hits atomic.Int64
	began := time.Now()
	for range n {
		callers.Go(func() {
			if value, _ := r.get(t.Context(), key{}); value != nil {
				hits.Add(1)
			}
		})
	}
	if callers.Wait(); time.Since(began) > r.o.Timeout {
		t.Errorf("the callers waited %v, want at most %v", time.Since(began), r.o.Timeout)
	}
	return hits.Load()
}

func TestRedisConnectionsSurviveASlowHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, dials := fakeRedis(t, func(command []string) string {
			if time.Sleep(time.Millisecond); command[0] == "hello" {
				time.Sleep(2 * defaults.RedisTimeout)
			}
			return "+value"
		})
		const callers = 24
		cold := readAtOnce(t, r, callers)
		time.Sleep(2 * redisCommandTime)
		if warm := readAtOnce(t, r, callers); cold != 0 || warm != callers || dials.Load() != callers {
			t.Errorf("%d hits, then %d, on %d connections; want 0, then %d on as many", cold, warm, dials.Load(), callers)
		}
	})
}

func TestAbandonedRedisCommandsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, dials := fakeRedis(t, func([]string) string { time.Sleep(time.Hour); return "+late" })
		readAtOnce(t, r, 4*redisConnections)
		if len(r.slots) != redisConnections || dials.Load() != redisConnections {
			t.Errorf("%d commands on %d connections, want %d", len(r.slots), dials.Load(), redisConnections)
		}
		time.Sleep(redisCommandTime)
		if len(r.slots) != 0 {
			t.Errorf("%d commands outlive their time limit", len(r.slots))
		}
		readAtOnce(t, r, redisConnections)
		if r.close(); len(r.slots) != 0 {
			t.Errorf("%d commands outlive close", len(r.slots))
		}
	})
}

func TestARedisClusterRaisesTheAlarm(t *testing.T) {
	for _, response := range []string{"MOVED 1 other.test:6379", "ASK 1 other.test:6379", "CROSSSLOT keys differ"} {
		synctest.Test(t, func(t *testing.T) {
			var standalone atomic.Bool
			r, _ := fakeRedis(t, func(command []string) string {
				if len(command) > 1 && command[1] != "p:probe" && !standalone.Load() {
					return "-" + response
				}
				return "+OK"
			})
			n := new(node)
			l := newLevel(&Cache{node: clusterNode{n}}, inRedis, r, raftnode.AlarmCacheRedis)
			l.get(t.Context(), key{})
			for range 3 {
				l.probe(t.Context())
			}
			alarm := n.alarm(raftnode.AlarmCacheRedis)
			code, _, _ := strings.Cut(response, " ")
			if !strings.Contains(alarm, "Redis Cluster") || !strings.Contains(alarm, code) || !strings.Contains(alarm, "cache.redis.addr") {
				t.Errorf("alarm after %s = %q", code, alarm)
			}
			standalone.Store(true)
			l.probe(t.Context())
			if alarm = n.alarm(raftnode.AlarmCacheRedis); alarm != "" {
				t.Errorf("alarm with a standalone server = %q", alarm)
			}
		})
	}
}
