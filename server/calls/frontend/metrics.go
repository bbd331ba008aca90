package frontend

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Labels for messages that are not requests, and for methods that are not in labels. Clients must
// not be able to create label values.
const (
	labelBatch        = "batch"
	labelNotification = "notification"
	labelResponse     = "answer"
	labelOther        = "other"
)

var labels = []string{
	"GET", "POST", "DELETE", "OPTIONS",
	labelBatch, labelNotification, labelResponse, labelOther,
	mcp.Initialize, mcp.Ping, mcp.Discover,
	mcp.ToolsList, mcp.ToolsCall,
	mcp.ResourcesList, mcp.TemplatesList, mcp.ResourcesRead,
	mcp.ResourcesSub, mcp.ResourcesUnsub,
	mcp.PromptsList, mcp.PromptsGet,
	mcp.SkillsList, mcp.SkillsGet,
	mcp.TasksGet, mcp.TasksUpdate, mcp.TasksResult, mcp.TasksCancel,
	mcp.Complete, mcp.SetLevel, mcp.SubscriptionsListen,
}

var known = func() map[string]bool {
	m := make(map[string]bool)
	for _, label := range labels {
		m[label] = true
	}
	return m
}()

// labelOf returns the metric label of m, or of the HTTP method if m is nil.
func labelOf(method string, m *mcp.Message) string {
	if m != nil {
		switch m.Kind() {
		case mcp.KindRequest:
			method = m.Method()
		case mcp.KindNotification:
			return labelNotification
		default:
			return labelResponse
		}
	}
	if !known[method] {
		return labelOther
	}
	return method
}

// classes are the HTTP status classes that the listener uses.
var classes = []int{2, 4, 5}

// metrics holds counters that are resolved in advance, so that a request costs three additions.
type metrics struct {
	requests       map[string]*[6]prometheus.Counter // by label, then by status class; see classes
	received, sent prometheus.Counter
	repaired       prometheus.Counter
	messages       map[string]*[exchange.Lost + 1]prometheus.Counter // by method, then by result
	traffic        map[string]*traffic                               // by transport
	recent         rate                                              // request bodies read
}

func newMetrics(r prometheus.Registerer, f *Frontend) *metrics {
	requests := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_mcp_requests_total",
		Help: "Requests to the MCP port, by message method (or HTTP method if the request has no message) and HTTP status class.",
	}, []string{"method", "class"})
	bytes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_mcp_bytes_total",
		Help: "Body bytes on the MCP port, by direction.",
	}, []string{"direction"})
	mended := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "mcpraft_mcp_mended_texts_total",
		Help: "Strings in messages to the MCP port in which invalid Unicode was replaced with U+FFFD.",
	})
	messages := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_mcp_messages_total",
		Help: "Messages to the MCP port, including each message in a batch, by method (HTTP method if no message was read) and result: ok, tool_error, failed, refused or lost.",
	}, []string{"method", "result"})
	m := &metrics{
		requests: make(map[string]*[6]prometheus.Counter, len(labels)),
		received: bytes.WithLabelValues("in"),
		sent:     bytes.WithLabelValues("out"),
		repaired: mended,
		traffic:  newTraffic(r),
		messages: make(map[string]*[exchange.Lost + 1]prometheus.Counter, len(labels)),
	}
	for _, label := range labels {
		m.requests[label] = new([6]prometheus.Counter)
		for _, class := range classes {
			m.requests[label][class] = requests.WithLabelValues(label, strconv.Itoa(class)+"xx")
		}
		m.messages[label] = new([exchange.Lost + 1]prometheus.Counter)
		for result := range m.messages[label] {
			m.messages[label][result] = messages.WithLabelValues(label, exchange.Result(result).String())
		}
	}
	if r != nil {
		r.MustRegister(requests, bytes, mended, messages,
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "mcpraft_mcp_streams_open",
				Help: "Open event streams on the MCP port.",
			}, func() float64 { return float64(f.streams.count()) }),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "mcpraft_mcp_requests_running",
				Help: "Requests in flight on the MCP port, excluding GET streams and subscriptions.",
			}, func() float64 { return float64(f.running.count()) }))
	}
	return m
}

// read counts the repairs that parsing made to the messages.
func (m *metrics) read(list []*mcp.Message) {
	for _, message := range list {
		if repairs := message.Repairs(); len(repairs) > 0 {
			m.repaired.Add(float64(len(repairs)))
		}
	}
}

// count records a finished request.
func (m *metrics) count(v *requestState) {
	class := v.status / 100
	if !slices.Contains(classes, class) {
		class = 5 // no response: the client disconnected or a handler failed
	}
	m.requests[v.label][class].Inc()
	if v.received > 0 {
		m.recent.mark(time.Now(), 1)
	}
	if v.resource == endpoint {
		t := m.traffic[transportHTTP]
		t.count(inbound, min(v.received, 1), v.received)
		t.count(outbound, v.messagesSent, v.sent)
	}
	m.received.Add(float64(v.received))
	m.sent.Add(float64(v.sent))
}
