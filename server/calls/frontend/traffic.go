package frontend

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Transport names, as used in sessions and metrics.
const (
	transportHTTP      = "streamable-http"
	transportTCP       = "tcp"
	transportWebSocket = "websocket"
	transportSSE       = "sse"
)

// A direction is the direction of a message relative to the gateway.
type direction uint8

const (
	inbound direction = iota
	outbound
)

// traffic holds the metrics of one transport.
type traffic struct {
	messages, bytes [outbound + 1]prometheus.Counter
	open            prometheus.Gauge // nil for Streamable HTTP, which has no per-client connection
}

func newTraffic(r prometheus.Registerer) map[string]*traffic {
	messages := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_transport_messages_total",
		Help: "Messages from clients (in) and to clients (out), by transport: streamable-http, tcp, websocket or sse. A batch counts as one message.",
	}, []string{"transport", "direction"})
	bytes := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_transport_bytes_total",
		Help: "Bytes of client messages, by transport and direction.",
	}, []string{"transport", "direction"})
	open := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "mcpraft_transport_connections",
		Help: "Clients that are connected over tcp, websocket and sse.",
	}, []string{"transport"})
	if r != nil {
		r.MustRegister(messages, bytes, open)
	}
	all := make(map[string]*traffic)
	for _, name := range []string{transportHTTP, transportTCP, transportWebSocket, transportSSE} {
		t := new(traffic)
		for d, label := range [...]string{inbound: "in", outbound: "out"} {
			t.messages[d], t.bytes[d] = messages.WithLabelValues(name, label), bytes.WithLabelValues(name, label)
		}
		if name != transportHTTP {
			t.open = open.WithLabelValues(name)
		}
		all[name] = t
	}
	return all
}

func (t *traffic) count(d direction, messages, bytes int) {
	t.messages[d].Add(float64(messages))
	t.bytes[d].Add(float64(bytes))
}

func (t *traffic) sent(list ...*mcp.Message) {
	for _, m := range list {
		t.count(outbound, 1, len(m.Bytes())+1)
	}
}
