//go:build !race

package server

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// The tests that start a node are not parallel, because they measure or limit the whole process.

// TestAnIdleStreamStaysSmall guards what bench stream-memory measures. If the stacks fail, the frames above a
// waiting stream have grown, so that the runtime no longer halves its 16 KiB. Move work out of those frames.
func TestAnIdleStreamStaysSmall(t *testing.T) {
	prereq.Inlining(t)
	if runtime.GOARCH != "amd64" {
		t.Skip("the sizes of frames depend on the architecture")
	}
	const batches, users = 5, 200
	const heapBudget, stackBudget = 15 << 10, 15 << 10 // with the client's socket, and room for the runtime's caches
	p := startWithUsers(t, serveRawUpstream(t, "", "", "done"))
	clients := make([]*rawClient, batches*users)
	for i := range clients {
		clients[i] = dialRaw(t, p.mcp, "/mcp", jwtOf(fmt.Sprint("user-", i)))
		clients[i].initialize()
		clients[i].Close()
	}
	var heaps, stacks []int64 // the largest values do not count, because background work allocates and earlier tests free
	for batch := range slices.Chunk(clients, users) {
		heap, stack := retainedMemory()
		goroutines := runtime.NumGoroutine()
		for _, c := range batch {
			if c.redial(); c.listen().StatusCode != http.StatusOK {
				t.Fatal("the stream was rejected")
			}
		}
		for deadline := time.Now().Add(time.Minute); runtime.NumGoroutine() < goroutines+2*users-users/10; runtime.GC() {
			if time.Now().After(deadline) {
				t.Fatal("the streams do not watch their connections")
			}
		}
		moreHeap, moreStack := retainedMemory()
		heaps, stacks = append(heaps, (moreHeap-heap)/users), append(stacks, (moreStack-stack)/users)
	}
	slices.Sort(heaps)
	slices.Sort(stacks)
	if t.Logf("a stream retains %d bytes of heap and %d of stacks", heaps, stacks); heaps[batches/2] > heapBudget || stacks[batches-2] > stackBudget {
		t.Errorf("the budget is %d bytes of heap and %d of stacks", heapBudget, stackBudget)
	}
	runtime.KeepAlive(clients)
}

func retainedMemory() (heap, stacks int64) {
	for range 4 { // each collection halves a stack at most once
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc), int64(m.StackInuse)
}

func TestNearItsMemoryLimitANodeServesOnlyConnectedUsers(t *testing.T) {
	p := startWithUsers(t, serveRawUpstream(t, "", "", "done"))
	ann, bob := dialRaw(t, p.mcp, "/mcp", jwtOf("ann")), dialRaw(t, p.mcp, "/mcp", jwtOf("bob"))
	call := ann.caller("raw__say")
	stream := *ann
	stream.redial()
	stream.listen()

	heap, _ := retainedMemory()
	usual := debug.SetMemoryLimit(heap)
	defer debug.SetMemoryLimit(usual)
	runtime.GC()
	stream.redial()
	for name, res := range map[string]*http.Response{"session": bob.do(bob.post(initializeRaw)), "stream": stream.listen()} {
		if res.StatusCode != http.StatusServiceUnavailable {
			t.Fatalf("the %s has status %d", name, res.StatusCode)
		}
		if text, _ := io.ReadAll(res.Body); !res.Close || res.Header.Get("Retry-After") != "5" || !strings.Contains(string(text), "near its memory limit") {
			t.Errorf("the %s was rejected with %v %s", name, res.Header, text)
		}
	}
	call()

	debug.SetMemoryLimit(usual)
	runtime.GC()
	bob.redial()
	bob.initialize()
}

func TestStorageFollowsTheMemoryLimitUnlessItIsSet(t *testing.T) {
	const mib = 1 << 20
	for _, test := range []struct{ limit, setCache, setMemTable, cache, memTable int64 }{
		{limit: 24 * mib, cache: 8 * mib, memTable: 4 * mib},
		{limit: 768 * mib, cache: 128 * mib, memTable: 8 * mib},
		{limit: 1536 * mib, cache: 256 * mib, memTable: 16 * mib},
		{limit: math.MaxInt64, cache: 256 * mib, memTable: 64 * mib},
		{limit: 768 * mib, setCache: 512 * mib, setMemTable: mib, cache: 512 * mib, memTable: mib},
	} {
		c := raftnode.Config{CacheBytes: test.setCache, MemTableBytes: test.setMemTable}
		if sizeStorage(&c, test.limit); c.CacheBytes != test.cache || c.MemTableBytes != test.memTable {
			t.Errorf("%+v: the cache has %d bytes, and a memtable %d", test, c.CacheBytes, c.MemTableBytes)
		}
	}
}

const initializeRaw = `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"raw","version":"1"}}}`

// A rawClient is an MCP client that retains only a socket.
type rawClient struct {
	net.Conn
	t    *testing.T
	addr string
	head string // the request line after the method, and the headers
}

func dialRaw(t *testing.T, addr, path, token string) *rawClient {
	c := &rawClient{t: t, addr: addr}
	c.head = fmt.Sprintf("%s HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\n", path, addr, token)
	c.redial()
	return c
}

func (c *rawClient) redial() {
	nc, err := net.Dial("tcp", c.addr)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { nc.Close() })
	c.Conn = nc
}

func (c *rawClient) post(body string) []byte {
	return fmt.Appendf(nil, "POST %sContent-Type: application/json\r\nAccept: application/json\r\nContent-Length: %d\r\n\r\n%s", c.head, len(body), body)
}

func (c *rawClient) do(request []byte) *http.Response {
	_, _ = c.Write(request) // the read reports a broken connection
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return res
}

func (c *rawClient) initialize() {
	res := c.do(c.post(initializeRaw))
	if text, err := io.ReadAll(res.Body); err != nil || res.Header.Get(mcp.HeaderSession) == "" {
		c.t.Fatalf("cannot initialize: %s, %v", text, err)
	}
	c.head += "Mcp-Session-Id: " + res.Header.Get(mcp.HeaderSession) + "\r\n"
}

func (c *rawClient) listen() *http.Response {
	return c.do([]byte("GET " + c.head + "Accept: text/event-stream\r\n\r\n"))
}
