package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// tinyServer is a stdio server that uses only shell builtins, so that thousands fit on one machine. With the
// argument "write", each call writes a file to its home. With "create", only the first call in a home does.
const tinyServer = `while IFS= read -r line; do
  case $line in *'"id":'*) ;; *) continue ;; esac
  id=${line#*'"id":'}
  id=${id%%[,\}]*}
  case $line in
  *'"method":"initialize"'*)
    reply='"result":{"protocolVersion":"2025-11-25","capabilities":{"tools":{"listChanged":true}},"serverInfo":{"name":"tiny","version":"1"}}' ;;
  *'"method":"tools/list"'*)
    reply='"result":{"tools":[{"name":"hello","inputSchema":{"type":"object"}}]}' ;;
  *'"method":"tools/call"'*)
    if [ "$1" = write ]; then echo "$id" >"$HOME/note"; fi
    if [ "$1" = create ] && [ ! -e "$HOME/note" ]; then echo "$id" >"$HOME/note"; fi
    reply='"result":{"content":[{"type":"text","text":"hello from tiny"}]}' ;;
  *) reply='"error":{"code":-32601,"message":"unknown method"}' ;;
  esac
  printf '{"jsonrpc":"2.0","id":%s,%s}\n' "$id" "$reply"
done
`

// tinyCommands run tinyServer with a variable from a file, and with paths that the node has to watch. A command
// that both names a data file and writes to homes would bind all its users to one node.
const tinyCommands = `write: {command: /bin/sh, args: [%[1]s/tiny.sh, write], env_files: [KEY=%[1]s/key]}, ` +
	`create: {command: /bin/sh, args: [%[1]s/tiny.sh, create]}, ` +
	`read: {command: /bin/sh, args: [%[1]s/tiny.sh, read, %[1]s/notes.db], env_files: [KEY=%[1]s/key]}, `

// tinyMemory admits every process. A node counts at least 8 MiB for each, which is far more than tinyServer uses.
const tinyMemory = "process_memory: 64GiB, "

// A tinyCluster has upstreams that run tinyServer for each user.
type tinyCluster struct {
	*widthNode
	listening sync.WaitGroup // readers of the users' streams
}

// startTinyCluster starts nodes with the upstreams tiny0, tiny1 and so on. Those with even numbers write to homes.
func startTinyCluster(ctx context.Context, o options, nodes, upstreams int) (_ *tinyCluster, err error) {
	c := &tinyCluster{widthNode: new(widthNode)}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	c.Cleanup(c.listening.Wait)
	dir, err := os.MkdirTemp("", "bench-tiny-")
	if err != nil {
		return nil, err
	}
	c.Cleanup(func() { _ = os.RemoveAll(dir) })
	for name, text := range map[string]string{"tiny.sh": tinyServer, "key": "a key of the tiny server", "notes.db": "notes"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	servers := httptest.NewServer(new(widthServers))
	c.Cleanup(servers.Close)

	o.commands = fmt.Sprintf(tinyCommands, dir)
	o.upstreams = tinyMemory
	w, err := startFront(ctx, o, servers.URL+"/native/1", nodes)
	if err != nil {
		return nil, err
	}
	c.Cleanup(w.close)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: time.Minute}
	c.signInBench = &signInBench{loginBench: &loginBench{way: w, o: o, client: client}}
	for i := range upstreams {
		kind := []string{"write", "read"}[i%2]
		if err := c.run(ctx, "", "", "upstreams", "add", tinyAlias(i), "--command", kind); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func tinyAlias(upstream int) string { return fmt.Sprint("tiny", upstream) }

// A tinyUser is a user with one session, which works at every node.
type tinyUser struct {
	cluster        *tinyCluster
	token, session string

	mu     sync.Mutex
	lastID int
}

// connect opens the sessions of count new users.
func (c *tinyCluster) connect(ctx context.Context, count int) ([]*tinyUser, error) {
	users := make([]*tinyUser, count)
	batch := c.next()
	err := forUsers(ctx, count, 0, func(ctx context.Context, i int) error {
		s, err := c.open(ctx, fmt.Sprintf("user-%d-%d", batch, i), "/mcp")
		if err != nil {
			return err
		}
		users[i] = &tinyUser{cluster: c, token: s.token, session: s.id}
		return nil
	})
	return users, err
}

func (u *tinyUser) header() http.Header {
	return http.Header{"Accept": {clientAccept}, "Mcp-Session-Id": {u.session}, "Mcp-Protocol-Version": {clientVersion}}
}

// call calls the tool of an upstream through a node.
func (u *tinyUser) call(ctx context.Context, node, upstream int) error {
	u.mu.Lock()
	u.lastID++
	id := u.lastID
	u.mu.Unlock()
	body := rpcRequest(id, "tools/call", callParams(tinyAlias(upstream)+"__hello", ""))
	_, text, err := u.cluster.do(ctx, http.MethodPost, u.cluster.addrs[node]+"/mcp", u.token, body, u.header())
	return expect(text, err, "hello from tiny")
}

// listen opens the user's stream at a node, and reads it until the node ends it.
func (u *tinyUser) listen(ctx context.Context, node int) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+u.cluster.addrs[node]+"/mcp", nil)
	if err != nil {
		return err
	}
	r.Header = u.header()
	r.Header.Set("Authorization", "Bearer "+u.token)
	res, err := http.DefaultClient.Do(r) //nolint:bodyclose // the reader closes it
	if err != nil {
		return err
	}
	u.cluster.listening.Go(func() {
		defer res.Body.Close()
		_, _ = io.Copy(io.Discard, res.Body)
	})
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("cannot open a stream: %s", res.Status)
	}
	return nil
}

// processes returns the PIDs of the tiny servers on all nodes.
func (c *tinyCluster) processes() []int {
	var pids []int
	for _, node := range c.procs {
		for _, pid := range familyOf(node.Process.Pid) {
			if isTinyServer(pid) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// isTinyServer reports whether pid runs tinyServer. A process that has exited has no command line.
func isTinyServer(pid int) bool {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return strings.HasPrefix(string(line), "/bin/sh\x00")
}

// awaitProcesses waits until the nodes run exactly want tiny servers.
func (c *tinyCluster) awaitProcesses(ctx context.Context, want int) error {
	return waitFor(ctx, time.Minute, func() error {
		got := len(c.processes())
		if got == want {
			return nil
		}
		sleepUntil(ctx, time.Now().Add(100*time.Millisecond))
		return fmt.Errorf("the nodes run %d processes, want %d", got, want)
	})
}

// lostLease is a part of the warning of a node that has lost its lease.
const lostLease = "lost its lease"
