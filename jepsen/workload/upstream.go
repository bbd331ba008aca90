package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/cluster"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A Mood is how the upstream behaves.
type Mood int32

const (
	Well    Mood = iota // it answers
	Hanging             // it carries calls out and never answers
	Cutting             // it carries calls out and resets the connection
	Babbler             // it carries calls out and answers garbage
)

// An Upstream is the MCP server behind the cluster. Its tools record each call and return its key.
// The tools other than mark are for the workloads that use guardrails.
type Upstream struct {
	url    string
	server *http.Server
	out    *history.Writer
	clock  *history.Clock
	mood   atomic.Int32
	spoilt atomic.Int64 // calls that a bad mood has met
	wg     sync.WaitGroup
	stop   context.CancelFunc

	// These fields are set by RegisterLogins.
	provider *oauthtest.Provider
	secure   *http.Server

	configurations *configurations // set by RegisterApply
}

// NewUpstream serves on l until Close.
func NewUpstream(l net.Listener, clock *history.Clock, store *history.Store) (*Upstream, error) {
	out, err := store.Client("upstream")
	if err != nil {
		return nil, err
	}
	u := &Upstream{url: "http://" + l.Addr().String() + "/mcp", out: out, clock: clock}
	n := &news{next: make(chan struct{}), subscribed: make(map[string]bool)}
	paths := http.NewServeMux()
	paths.Handle("/mcp", u)
	paths.Handle("/mcp/"+newsAlias, n)
	g := &gate{Upstream: u, ends: make(map[string]time.Time)}
	paths.Handle("/mcp/"+guardedAlias, g)
	paths.HandleFunc("/mcp/token", g.grant)
	paths.HandleFunc("/mcp/"+tasksAlias, u.serveTasks)
	u.server = &http.Server{Handler: paths, ReadHeaderTimeout: 10 * time.Second}
	var ctx context.Context
	ctx, u.stop = context.WithCancel(context.Background())
	u.wg.Go(func() { n.run(ctx) })
	u.wg.Go(func() { _ = u.server.Serve(l) })
	return u, nil
}

// Register tells the cluster of the upstream.
func (u *Upstream) Register(ctx context.Context, l *cluster.Cluster) error {
	return register(ctx, l, alias, adminapi.UpstreamSpec{Transport: "http", URL: u.url})
}

func register(ctx context.Context, l *cluster.Cluster, alias string, spec adminapi.UpstreamSpec) error {
	var last error
	for range 50 {
		for _, n := range l.Nodes() {
			_, _, err := n.Client().PutUpstream(ctx, &adminapi.PutUpstreamRequest{Alias: alias, UpstreamSpec: spec})
			if err == nil {
				return nil
			}
			last = err
		}
	}
	return fmt.Errorf("registering the upstream %s: %w", alias, last)
}

// Feel changes the mood.
func (u *Upstream) Feel(m Mood) { u.mood.Store(int32(m)) }

// Spoilt is how many calls a bad mood has met.
func (u *Upstream) Spoilt() int64 { return u.spoilt.Load() }

// Close ends the server and its file.
func (u *Upstream) Close() error {
	u.stop()
	err := u.server.Close()
	if u.secure != nil {
		err = errors.Join(err, u.secure.Close())
	}
	u.wg.Wait()
	return errors.Join(err, u.out.Close())
}

// incoming is what a node sends.
type incoming struct {
	ID     json.RawMessage `json:"id"`
	Method string          `json:"method"`
	Params struct {
		ProtocolVersion string    `json:"protocolVersion"`
		Name            string    `json:"name"`
		Task            *struct{} `json:"task"`
		TaskID          string    `json:"taskId"`
		Arguments       arguments `json:"arguments"`
		Meta            struct {
			ProgressToken json.RawMessage `json:"progressToken"`
		} `json:"_meta"`
	} `json:"params"`
}

// formality is the answer to anything but a call or a subscription; "" to those.
func (in *incoming) formality() string {
	result := ""
	switch in.Method {
	case "initialize":
		result = fmt.Sprintf(`{"protocolVersion":%q,"capabilities":{"tools":{},"resources":{"subscribe":true}},"serverInfo":{"name":"jepsen","version":"1"}}`, protocol)
	case "tools/list":
		result = fmt.Sprintf(`{"tools":[{"name":"mark",%[1]s},{"name":%[2]q,%[1]s},{"name":%[3]q,%[1]s},{"name":%[4]q,%[1]s},{"name":%[5]q,%[1]s}]}`,
			`"inputSchema":{"type":"object"}`, history.Refund, history.Fetch, history.Send, history.Pay)
	case "resources/list":
		result = `{"resources":[]}`
	case "resources/templates/list":
		result = `{"resourceTemplates":[]}`
	case "ping":
		result = `{}`
	case "tools/call", "resources/subscribe":
		return ""
	default:
		return fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"unknown method"}}`, in.ID)
	}
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":%s}`, in.ID, result)
}

// marked is the answer to a call: its own name.
func (in *incoming) marked() string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":{"content":[{"type":"text","text":%q}]}}`, in.ID, in.Params.Arguments.Key)
}

func (u *Upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodDelete {
		return
	}
	if r.Method != http.MethodPost {
		http.Error(w, "no stream here", http.StatusMethodNotAllowed)
		return
	}
	if in := answerFormality(w, r); in != nil {
		u.call(w, r, in)
	}
}

// answerFormality answers anything but a call or a subscription, which it gives back.
func answerFormality(w http.ResponseWriter, r *http.Request) (other *incoming) {
	in := new(incoming)
	body, err := io.ReadAll(io.LimitReader(r.Body, maxAnswer))
	if err != nil || r.Method == http.MethodPost && json.Unmarshal(body, in) != nil {
		http.Error(w, "no JSON", http.StatusBadRequest)
		return nil
	}
	w.Header().Set("Content-Type", "application/json")
	if in.ID == nil {
		w.WriteHeader(http.StatusAccepted)
		return nil
	}
	answer := in.formality()
	if answer == "" {
		return in
	}
	_, _ = io.WriteString(w, answer)
	return nil
}

// call carries a call out, and answers as the mood is.
func (u *Upstream) call(w http.ResponseWriter, r *http.Request, in *incoming) {
	now := u.clock.Now()
	o := history.Operation{Client: "upstream", Workload: Tools, Do: history.Executed, Key: in.Params.Arguments.Key, Call: now, Return: now, Ended: now, End: history.OK}
	switch tool := in.Params.Name; tool {
	case history.Refund:
		o.Workload, o.Do, o.Value = Approvals, history.Arrived, tool
	case history.Pay:
		o.Workload, o.Do, o.Value = Retries, history.Arrived, tool
	case history.Fetch, history.Send:
		o.Workload, o.Do, o.Value = Taints, history.Arrived, tool
	}
	u.out.Add(&o)
	mood := Mood(u.mood.Load())
	if mood != Well {
		u.spoilt.Add(1)
	}
	switch mood {
	case Hanging:
		<-r.Context().Done()
	case Cutting:
		if nc, _, err := http.NewResponseController(w).Hijack(); err == nil {
			if tcp, ok := nc.(*net.TCPConn); ok {
				_ = tcp.SetLinger(0)
			}
			nc.Close()
		}
	case Babbler:
		_, _ = io.WriteString(w, "\x00{]garbage")
	default:
		u.answer(w, r, in)
	}
}

func (u *Upstream) answer(w http.ResponseWriter, r *http.Request, in *incoming) {
	a := in.Params.Arguments
	if a.Steps == 0 {
		_, _ = io.WriteString(w, in.marked())
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	flush := http.NewResponseController(w)
	tick := time.NewTicker(a.Delay)
	defer tick.Stop()
	for step := 1; step <= a.Steps; step++ {
		fmt.Fprintf(w, "data: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\",\"params\":{\"progressToken\":%s,\"progress\":%d}}\n\n", in.Params.Meta.ProgressToken, step)
		if flush.Flush() != nil {
			return
		}
		select {
		case <-tick.C:
		case <-r.Context().Done():
			return
		}
	}
	fmt.Fprintf(w, "data: %s\n\n", in.marked())
}
