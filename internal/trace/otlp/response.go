// Package otlp interprets the responses of OTLP/HTTP collectors. Traces and logs have the same
// response format, so the trace sender and the audit sink share one definition of "delivered".
//
// The package does not send requests or decide when to retry.
package otlp

import (
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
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
		res := Response{Outcome: Misconfigured, Reason: explain(status, statusMessage(media, body)), RetryAfter: retryAfter(r.Header)}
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

// partialSuccess decodes an Export*ServiceResponse. An empty body is a full success, unless it claims
// to be a web page.
func partialSuccess(media string, body []byte) (rejected int64, message string, ok bool) {
	switch {
	case strings.Contains(media, "html"):
		return 0, "", false
	case len(body) > 0 && media == "application/json":
		var res map[string]struct {
			RejectedSpans, RejectedLogRecords json.Number
			ErrorMessage                      string
		}
		err := json.Unmarshal(body, &res)
		partial := res["partialSuccess"]
		delete(res, "partialSuccess")
		rejected, _ = (partial.RejectedSpans + partial.RejectedLogRecords).Int64() // at most one is present
		return rejected, partial.ErrorMessage, err == nil && len(res) == 0
	}
	const partialField, rejectedField, messageField = 1, 1, 2
	res, ok := decode(body)
	partial, partialOK := decode(res[partialField].bytes)
	delete(res, partialField)
	// Short text can decode by accident, so only a declared protobuf may have unknown fields.
	ok = ok && partialOK && (len(res) == 0 || strings.HasSuffix(media, "protobuf"))
	return int64(partial[rejectedField].number), string(partial[messageField].bytes), ok
}

// statusMessage returns the message of a google.rpc.Status, or a plain text body.
func statusMessage(media string, body []byte) string {
	const messageField = 2
	switch media {
	case "text/plain":
		return string(body)
	case "application/json":
		var status struct{ Message string }
		_ = json.Unmarshal(body, &status) // any other body has no message
		return status.Message
	}
	status, _ := decode(body)
	return string(status[messageField].bytes)
}

// A field is the value of a varint or length-delimited protobuf field.
type field struct {
	number uint64
	bytes  []byte
}

// decode returns the top-level fields of a protobuf message.
func decode(b []byte) (map[protowire.Number]field, bool) {
	fields := make(map[protowire.Number]field)
	for len(b) > 0 {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return nil, false
		}
		_, _, tag := protowire.ConsumeTag(b)
		var f field
		switch kind {
		case protowire.VarintType:
			f.number, _ = protowire.ConsumeVarint(b[tag:])
		case protowire.BytesType:
			f.bytes, _ = protowire.ConsumeBytes(b[tag:])
		}
		fields[number], b = f, b[size:]
	}
	return fields, true
}

// retryAfter returns the delay in a Retry-After header, up to an hour.
func retryAfter(h http.Header) time.Duration {
	if at, err := http.ParseTime(h.Get("Retry-After")); err == nil {
		return min(max(time.Until(at), 0), time.Hour)
	}
	seconds, _ := strconv.Atoi(h.Get("Retry-After"))
	return time.Duration(min(max(seconds, 0), 3600)) * time.Second
}
