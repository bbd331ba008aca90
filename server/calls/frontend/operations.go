package frontend

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/nodestats"
)

const (
	// MaxNamed is the number of tools, and of servers, that get individual metrics, in order of
	// first use. The other tools of a server are counted together, as SERVER___other.
	MaxNamed = 100

	otherName  = nodestats.Other
	otherError = "_OTHER" // as in the OpenTelemetry conventions
)

// latencyBuckets holds the histogram buckets from the OpenTelemetry conventions for MCP, plus some
// smaller ones.
var latencyBuckets = []float64{0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 30, 60, 120, 300}

// operations tracks the count, outcome and latency of client requests.
type operations struct {
	lists      func(server, tool string) bool
	seconds    *prometheus.HistogramVec
	calls      *prometheus.CounterVec
	all        nodestats.Latency
	messages   atomic.Uint64
	errors     atomic.Uint64
	toolErrors atomic.Uint64
	denials    [exchange.NumDenials]nodestats.Use

	series  sync.Map // operation to *measured
	mu      sync.Mutex
	tools   map[string]*nodestats.Use
	others  map[string]*nodestats.Use // by SERVER___other
	servers map[string]*nodestats.Use
	users   users
}

// An operation identifies a metric series.
type operation struct {
	method, server, tool, err string
	private                   bool // the client's own process lists the tool
}

type measured struct {
	seconds prometheus.Observer
	calls   [exchange.Lost + 1]prometheus.Counter // by result; nil unless it is a tool's
	of      []*nodestats.Use                      // usage of the target tool and server
}

func newOperations(r prometheus.Registerer, lists func(server, tool string) bool) *operations {
	o := &operations{
		lists: lists,
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "mcp_server_operation_duration_seconds",
			Help: "Duration of client requests, by method, tool (as SERVER__TOOL; after the first 100 tools used, SERVER___other) and error type.", Buckets: latencyBuckets,
		}, []string{"mcp_method_name", "gen_ai_tool_name", "error_type"}),
		calls: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_tool_calls_total",
			Help: "Tool calls, by tool (as in mcp_server_operation_duration_seconds) and result. A tool's first call starts all results at 0.",
		}, []string{"tool", "result"}),
		tools: make(map[string]*nodestats.Use), others: make(map[string]*nodestats.Use), servers: make(map[string]*nodestats.Use),
	}
	if r != nil {
		r.MustRegister(o.seconds, o.calls)
	}
	return o
}

// observe counts a finished message. It records no latency for subscriptions, whose duration is up
// to the client.
func (o *operations) observe(method string, m *exchange.Message) {
	if o.messages.Add(1); m.Outcome.Cause == callcause.Challenge { // neither an error nor a denial
		return
	}
	switch m.Outcome.Result {
	case exchange.OK:
	case exchange.ToolError:
		o.toolErrors.Add(1)
	default:
		o.errors.Add(1)
	}
	if m.Outcome.Denial != exchange.NotDenied && m.Outcome.IsDenial() {
		o.denials[m.Outcome.Denial].NoteDenied()
	}
	if m.Message == nil || m.Kind() != mcp.KindRequest || mcp.IsSubscription(m.Method()) {
		return
	}
	o.all.Observe(m.Took)
	s := o.seriesOf(operationOf(method, m))
	if m.Span.Records() {
		s.seconds.(prometheus.ExemplarObserver).ObserveWithExemplar(m.Took.Seconds(), prometheus.Labels{"trace_id": m.Span.TraceID()})
	} else {
		s.seconds.Observe(m.Took.Seconds())
	}
	if !m.Continued { // see Outlived
		o.countUse(s, m)
	}
}

// Outlived adds a call that has ended after its client's request to the usage statistics.
func (f *Frontend) Outlived(m *exchange.Message) {
	if m.Continued {
		return
	}
	o := f.operations
	if m.Outcome.Denial != exchange.NotDenied && m.Outcome.IsDenial() {
		o.denials[m.Outcome.Denial].NoteDenied()
	}
	o.countUse(o.seriesOf(operationOf(labelOf("", m.Message), m)), m)
}

func operationOf(method string, m *exchange.Message) operation {
	key := operation{method: method, server: m.Server, err: m.Outcome.Error}
	if method == mcp.ToolsCall && m.Server != "" {
		key.tool, key.private = m.Item, m.Private
	}
	return key
}

// countUse counts a request for its server, tool and user.
func (o *operations) countUse(s *measured, m *exchange.Message) {
	if calls := s.calls[m.Outcome.Result]; calls != nil && !m.TaskResult {
		calls.Inc()
	}
	note := func(u *nodestats.Use) {
		switch {
		case m.TaskResult: // its call has been counted with that outcome
			u.Note(m.Took, false)
		case m.Outcome.IsDenial():
			u.NoteDenied()
		case m.Outcome.Result == exchange.OK || m.Outcome.IsError():
			u.Note(m.Took, m.Outcome.IsError())
		default:
			u.NoteCallerError(m.Took)
		}
	}
	for _, u := range s.of {
		note(u)
	}
	if who := m.Request.Caller.Principal; who.Subject != "" { // empty if the caller was not authenticated
		note(o.users.of(who))
	}
}

// observeBatch counts n successful fast-path messages. If they are requests, it records took as
// their latency.
func (o *operations) observeBatch(who record.Principal, method string, n int, requests bool, took time.Duration) {
	o.messages.Add(uint64(n))
	if !requests {
		return
	}
	o.all.ObserveMany(took, n)
	o.users.of(who).NoteMany(n)
	seconds := o.seriesOf(operation{method: method}).seconds
	for range n {
		seconds.Observe(took.Seconds())
	}
}

func (o *operations) seriesOf(key operation) *measured {
	if found, ok := o.series.Load(key); ok {
		return found.(*measured)
	}
	return o.measure(key)
}

// measure returns the series of an operation. It caches the series unless a client or upstream
// could have invented the key.
func (o *operations) measure(key operation) *measured {
	o.mu.Lock()
	defer o.mu.Unlock()
	s, name, kind, known := new(measured), "", key.err, true
	if key.server != "" {
		s.of = append(s.of, of(o.servers, key.server))
	}
	if key.tool != "" {
		named := o.tools
		name = key.server + "__" + key.tool
		if named[name] == nil && (len(named) >= MaxNamed || !key.private && !o.lists(key.server, key.tool)) {
			named, name, key.tool = o.others, key.server+"__"+otherName, otherName
			if found, ok := o.series.Load(key); ok {
				return found.(*measured)
			}
		}
		s.of = append(s.of, of(named, name))
		for result := range s.calls {
			s.calls[result] = o.calls.WithLabelValues(name, exchange.Result(result).String())
		}
	}
	if code, err := strconv.Atoi(kind); err == nil && !knownCode(code) {
		kind, known = otherError, false
	}
	s.seconds = o.seconds.WithLabelValues(key.method, name, kind)
	if known {
		o.series.Store(key, s)
	}
	return s
}

// of returns the usage counter for name, or the shared counter if there are too many names.
func of(all map[string]*nodestats.Use, name string) *nodestats.Use {
	if all[name] == nil && len(all) >= MaxNamed {
		name = otherName
	}
	if all[name] == nil {
		all[name] = &nodestats.Use{Took: new(nodestats.Latency)}
	}
	return all[name]
}

// knownCode reports whether a JSON-RPC error code gets its own series. Servers can invent arbitrary
// other codes.
func knownCode(code int) bool {
	return code >= -32700 && code <= -32600 || code == -32002 || code == -32000
}

// deleteUpstream deletes the metrics of an upstream and its tools.
func (o *operations) deleteUpstream(server string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.series.Range(func(key, _ any) bool {
		if key.(operation).server == server {
			o.series.Delete(key)
		}
		return true
	})
	delete(o.servers, server)
	for _, name := range slices.AppendSeq([]string{server + "__" + otherName}, maps.Keys(o.tools)) {
		if strings.HasPrefix(name, server+"__") {
			o.seconds.DeletePartialMatch(prometheus.Labels{"gen_ai_tool_name": name})
			o.calls.DeletePartialMatch(prometheus.Labels{"tool": name})
			delete(o.tools, name)
			delete(o.others, name)
		}
	}
}

// Forget deletes the tool metrics of a removed upstream.
func (f *Frontend) Forget(server string) { f.operations.deleteUpstream(server) }

// Sample returns the usage statistics of this port. The fields of [nodestats.App] that cover the time
// since the previous sample are reset.
func (f *Frontend) Sample() nodestats.App {
	o := f.operations
	a := nodestats.App{
		Messages: o.messages.Load(), Errors: o.errors.Load(), ToolErrors: o.toolErrors.Load(),
		Took: o.all.Take(), Users: o.users.take(), Streams: uint64(f.streams.count()),
	}
	for d := range exchange.NumDenials {
		if used, some := o.denials[d].Take(d.String()); some {
			a.Denials = append(a.Denials, used)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	a.Tools, a.Servers = append(used(o.tools), used(o.others)...), used(o.servers)
	return a
}

func used(all map[string]*nodestats.Use) (list []nodestats.Used) {
	for name, u := range all {
		if used, some := u.Take(name); some {
			list = append(list, used)
		}
	}
	return list
}
