// Package otlp interprets the responses of OTLP/HTTP collectors. Traces and logs have the same
// response format, so the trace sender and the audit sink share one definition of "delivered".
//
// The package does not send requests or decide when to retry.
package otlp

import (
	"cmp"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/outbound"
	logs "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	traces "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	rpc "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

const (
	maxBody    = 64 << 10 // maximum response bytes to read
	maxMessage = 200      // maximum characters of a collector's message in a Reason
)

// An Outcome is the meaning of a response.
type Outcome uint8

const (
	// Accepted means that the collector accepted the items, except for the number in
	// Response.Rejected.
	Accepted Outcome = iota
	// BadData means that the collector accepted no items, possibly because of their content or
	// size.
	BadData
	// Unavailable means that the same request can succeed later.
	Unavailable
	// Misconfigured covers all other responses, such as those caused by a wrong URL, wrong
	// credentials or a sign-in page.
	Misconfigured
)

// A Response is the result of one export request.
type Response struct {
	Outcome    Outcome
	Rejected   int           // number of items rejected in a partial success
	Reason     string        // empty if all items were accepted
	RetryAfter time.Duration // 0 if the collector did not specify a delay
}

// Read interprets the response to a request with the given number of items. The collector's message
// passes through sanitize before it is shortened for the Reason.
func Read(r *http.Response, items int, sanitize func(string) string) Response {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody))
	if err != nil {
		return Response{Outcome: Unavailable, Reason: "cannot read the collector's response: " + err.Error()}
	}
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	status := strings.TrimSpace(fmt.Sprintf("the collector responded %d %s", r.StatusCode, http.StatusText(r.StatusCode)))
	explain := func(summary, message string) string {
		if message = strings.TrimSpace(message); message == "" {
			return summary
		}
		return fmt.Sprintf("%s: %.*s", summary, maxMessage, sanitize(message))
	}
	if r.StatusCode/100 != 2 {
		res := Response{Outcome: Misconfigured, Reason: explain(status, statusMessage(media, body)), RetryAfter: outbound.RetryAfter(r.Header, time.Hour)}
		switch r.StatusCode {
		case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
			res.Outcome = BadData
		case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			res.Outcome = Unavailable
		}
		return res
	}
	rejected, message, ok := partialSuccess(media, body)
	switch {
	case !ok:
		return Response{Outcome: Misconfigured, Reason: explain(status+", but not with an OTLP response", media)}
	case rejected <= 0:
		return Response{}
	case rejected >= int64(items):
		return Response{Outcome: BadData, Reason: explain("the collector rejected the whole request", message)}
	}
	return Response{Rejected: int(rejected), Reason: explain("the collector rejected part of the request", message)}
}

// partialSuccess decodes the response to a successful export. An empty body is a full success, unless it
// claims to be a web page.
func partialSuccess(media string, body []byte) (rejected int64, message string, ok bool) {
	var l logs.ExportLogsServiceResponse
	var t traces.ExportTraceServiceResponse // differs only in a name, which matters to JSON
	ok = !strings.Contains(media, "html") && (unmarshal(media, body, &l) || unmarshal(media, body, &t))
	// Short text can decode by accident, so only a declared protobuf may have unknown fields.
	ok = ok && (len(l.ProtoReflect().GetUnknown()) == 0 || strings.HasSuffix(media, "protobuf"))
	return cmp.Or(l.GetPartialSuccess().GetRejectedLogRecords(), t.GetPartialSuccess().GetRejectedSpans()),
		cmp.Or(l.GetPartialSuccess().GetErrorMessage(), t.GetPartialSuccess().GetErrorMessage()), ok
}

// statusMessage returns the message of a google.rpc.Status, or a plain text body.
func statusMessage(media string, body []byte) string {
	var s rpc.Status
	switch media {
	case "text/plain":
		return string(body)
	case "application/json":
		_ = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, &s) // any other body has no message
	default:
		_ = proto.Unmarshal(body, &s)
	}
	return s.GetMessage()
}

// unmarshal reports whether body is the message m. Some collectors respond with JSON to any request.
func unmarshal(media string, body []byte, m proto.Message) bool {
	if len(body) > 0 && media == "application/json" {
		return protojson.Unmarshal(body, m) == nil
	}
	return proto.Unmarshal(body, m) == nil
}
