package auditsink

import (
	"bytes"
	"context"
	"crypto/tls"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	logs "go.opentelemetry.io/proto/slim/otlp/logs/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/trace/otlp"
)

// OTLPOptions configures the connection to an OpenTelemetry collector.
type OTLPOptions struct {
	URL     string                      // including the path, as in http://127.0.0.1:4318/v1/logs
	TLS     *tls.Config                 // nil uses the defaults
	Headers func() (http.Header, error) // returns headers, such as credentials, for each request; can be nil
	Node    string                      // name of the sending node
	Cluster string                      // name of its cluster
}

// OTLP is a Target that sends events as OpenTelemetry logs over HTTP.
type OTLP struct {
	confirmsDelivery
	o      OTLPOptions
	client *http.Client
}

// NewOTLP returns an OTLP that sends to the collector in o.
func NewOTLP(o OTLPOptions) *OTLP {
	transport := &http.Transport{DialContext: netdial.Dialer{}.DialContext, Proxy: http.ProxyFromEnvironment, TLSClientConfig: o.TLS, IdleConnTimeout: time.Minute, ForceAttemptHTTP2: true}
	return &OTLP{o: o, client: &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Manner requests batches well below the usual request size limit of collectors.
func (*OTLP) Manner() Manner { return Manner{Bytes: 1 << 20} }

// Close closes idle connections.
func (t *OTLP) Close() error {
	t.client.CloseIdleConnections()
	return nil
}

// Send posts b to the collector and checks the response.
func (t *OTLP) Send(ctx context.Context, b *Batch) error {
	body, err := proto.Marshal(t.request(b))
	if err != nil {
		return fault.New(fault.Internal, "cannot encode audit events: %w", err)
	}
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, t.o.URL, bytes.NewReader(body))
	if err != nil {
		return fault.New(fault.Invalid, "%v", err)
	}
	if t.o.Headers != nil {
		if q.Header, err = t.o.Headers(); err != nil {
			return err
		}
	}
	sent := slices.Concat(slices.Collect(maps.Values(q.Header))...)
	q.Header.Set("Content-Type", "application/x-protobuf")
	r, err := t.client.Do(q)
	if err != nil {
		return fault.New(fault.Unreachable, "%v", outbound.Cause(err))
	}
	defer r.Body.Close()
	res := otlp.Read(r, len(b.Lines), func(message string) string {
		return safetext.Escape(redact.Sent(t.o.URL, sent...).Replace(message))
	})
	if res.Outcome == otlp.Accepted {
		if res.Rejected > 0 {
			return &RejectedError{Lines: int64(res.Rejected), Why: res.Reason}
		}
		return nil
	}
	e := fault.New(fault.Unavailable, "%s", res.Reason).After(res.RetryAfter)
	switch status := r.StatusCode; {
	case res.Outcome == otlp.BadData:
		return badDataError{e}
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		e.Hint = "url must include the path, usually /v1/logs"
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		e.Hint = "check the headers in header_file"
	case status < http.StatusBadRequest:
		e.Hint = "url may lead to a sign-in page; check url and header_file"
	}
	return e
}

func (t *OTLP) request(b *Batch) *collector.ExportLogsServiceRequest {
	records := make([]*logs.LogRecord, len(b.Lines))
	now := uint64(time.Now().UnixNano())
	for i, l := range b.Lines {
		severity := logs.SeverityNumber_SEVERITY_NUMBER_INFO
		if isRejected(&l.Row) {
			severity = logs.SeverityNumber_SEVERITY_NUMBER_WARN
		}
		records[i] = &logs.LogRecord{
			TimeUnixNano: uint64(l.Row.Timestamp.UnixNano()), ObservedTimeUnixNano: now, SeverityNumber: severity,
			EventName: "mcpraft.audit", Body: text(string(l.JSON)), Attributes: []*common.KeyValue{{Key: "log.record.uid", Value: text(l.Row.ID)}},
		}
		for _, c := range columns(&l.Row) {
			records[i].Attributes = append(records[i].Attributes, &common.KeyValue{Key: c[0], Value: text(c[1])})
		}
	}
	return &collector.ExportLogsServiceRequest{ResourceLogs: []*logs.ResourceLogs{{
		Resource: &resource.Resource{Attributes: []*common.KeyValue{
			{Key: "service.name", Value: text("mcpraft")},
			{Key: "service.instance.id", Value: text(t.o.Node)},
			{Key: "service.namespace", Value: text(t.o.Cluster)},
		}},
		ScopeLogs: []*logs.ScopeLogs{{Scope: &common.InstrumentationScope{Name: "mcpraft.audit"}, LogRecords: records}},
	}}}
}

// text returns s as a string value. It replaces invalid UTF-8, which protocol buffers reject.
func text(s string) *common.AnyValue {
	return &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: strings.ToValidUTF8(s, "\uFFFD")}}
}
