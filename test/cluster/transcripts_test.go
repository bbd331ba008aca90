package cluster

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/clients"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

// TestClientTranscriptsReplay sends what known clients send, each request to the next of
// three nodes, and wants the answers that the clients got when they were recorded, at each
// address. When all have opened a session and listed the tools, a node is killed: they go on.
func TestClientTranscriptsReplay(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		files, err := filepath.Glob(clustertest.RepoFile("test/clients/*.txtar"))
		if err != nil || len(files) < 15 {
			t.Fatalf("there are %d transcripts: %v", len(files), err)
		}
		c := clustertest.Start(t, 3)
		if out, talk, code := c.Run("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp"); code != 0 {
			t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
		}
		fixture.AwaitListed(c, 1)
		fixture.PutVirtualAll(c, "demo")
		var all []*replay
		for _, address := range fakes.Paths {
			var nodes []string
			for _, node := range c.MCPAddrs() {
				nodes = append(nodes, fakes.Renaming{Alias: "demo", Address: address}.Start(t, "http://"+node))
			}
			for _, file := range files {
				all = append(all, newReplay(t, file, c.Token, address, nodes))
			}
		}
		run := func(opening bool) {
			var running sync.WaitGroup
			for _, r := range all {
				running.Go(func() { r.run(opening) })
			}
			running.Wait()
		}
		run(true)
		const dead = 1
		c.Nodes[dead].KillNow()
		for _, r := range all {
			r.nodes = slices.Delete(slices.Clone(r.nodes), dead, dead+1)
		}
		run(false)
	})
}

// A replay is one transcript on its way.
type replay struct {
	t         *testing.T
	name      string
	exchanges []*clients.Exchange
	token     string
	nodes     []string // URLs

	next           int    // exchange
	session, event string // that the client has
	sent           int
}

func newReplay(t *testing.T, file, token, address string, nodes []string) *replay {
	t.Helper()
	archive, err := txtar.ParseFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if len(archive.Comment) == 0 {
		t.Errorf("%s does not say where it is from", file)
	}
	r := &replay{t: t, name: strings.TrimSuffix(filepath.Base(file), ".txtar") + " at " + address, token: token, nodes: nodes}
	if r.exchanges, err = clients.Parse(archive); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return r
}

// run sends requests until the client begins to use what it has listed, or all.
func (r *replay) run(opening bool) {
	r.t.Helper()
	for ; r.next < len(r.exchanges); r.next++ {
		x := r.exchanges[r.next]
		if opening && strings.Contains(x.Body, `"tools/call"`) {
			return
		}
		r.sent++
		r.exchange(x, r.nodes[r.sent%len(r.nodes)])
	}
}

// exchange sends one request to a node and compares the answer.
func (r *replay) exchange(x *clients.Exchange, node string) {
	r.t.Helper()
	where := fmt.Sprintf("%s, exchange %d (%s)", r.name, r.next+1, x.Method)
	ctx, cancel := context.WithTimeout(r.t.Context(), clustertest.Timeout)
	r.t.Cleanup(cancel) // a stream stays open
	q, err := http.NewRequestWithContext(ctx, x.Method, node+x.Path, strings.NewReader(x.Body))
	if err != nil {
		r.t.Errorf("%s: %v", where, err)
		return
	}
	q.Header.Set("Authorization", "Bearer "+r.token)
	known := strings.NewReplacer("{TOKEN}", r.token, "{SESSION}", r.session, "{EVENT}", r.event)
	for name, values := range x.Header {
		q.Header[name] = []string{known.Replace(values[0])}
	}
	answer, err := http.DefaultClient.Do(q)
	if err != nil {
		r.t.Errorf("%s: %v", where, err)
		return
	}
	kind, _, _ := strings.Cut(answer.Header.Get("Content-Type"), ";")
	// On a busy machine any result can take long enough to become a stream.
	late := x.Type == "application/json" && kind == "text/event-stream"
	if answer.StatusCode != x.Status || kind != x.Type && !late {
		text, _ := io.ReadAll(io.LimitReader(answer.Body, 1<<10))
		r.t.Errorf("%s: the answer is %d %s, want %d %s\n%s", where, answer.StatusCode, kind, x.Status, x.Type, text)
		answer.Body.Close()
		return
	}
	if id := answer.Header.Get(mcp.HeaderSession); id != "" {
		r.session = id
	}
	want := slices.DeleteFunc(slices.Clone(x.Answers), func(line string) bool { return strings.HasPrefix(line, "notification ") })
	if kind == "text/event-stream" {
		if len(want) > 0 || x.Cut { // else it is the stream for what comes unasked: it stays
			want = r.events(answer.Body, want, x)
			answer.Body.Close()
		}
	} else {
		text, _ := io.ReadAll(io.LimitReader(answer.Body, 1<<20))
		answer.Body.Close()
		want = met(text, want)
	}
	if len(want) > 0 {
		r.t.Errorf("%s: the answer is without %q", where, want)
	}
}

// events reads a stream until all that is wanted has come, or to where the connection
// is cut: behind the first message, or before it if only an id had come. It gives what
// has not come.
func (r *replay) events(body io.Reader, want []string, x *clients.Exchange) []string {
	for events := sse.NewReader(body, 1<<20); len(want) > 0 || x.Cut; {
		e, err := events.Next()
		if err != nil {
			return append(want, err.Error())
		}
		if e.HasID {
			r.event = e.ID
			if x.Cut && len(x.Answers) == 0 {
				return nil
			}
		}
		if len(e.Data) == 0 {
			continue
		}
		want = met(e.Data, want)
		if x.Cut {
			return want
		}
	}
	return nil
}

// met is want without what a message is.
func met(text []byte, want []string) []string {
	m, err := mcp.Parse(text, mcp.FromUpstream)
	if err != nil {
		return want
	}
	return slices.DeleteFunc(want, func(line string) bool { return line == clients.Summary(m) })
}
