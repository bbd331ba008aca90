package httpclient

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/internal/net/idleconn"
)

// maxClosedConns limits the idle connections that one request can find closed.
const maxClosedConns = 16

// roundTripOnce is like t.RoundTrip, without the retries of net/http. Those repeat a request that may have
// been executed, if its method is safe or it has an idempotency key.
func roundTripOnce(t http.RoundTripper, req *http.Request) (*http.Response, error) {
	req.Header = maps.Clone(req.Header)
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, ok := req.Header[name]; ok { // net/http recognizes only the canonical spelling
			delete(req.Header, name)
			req.Header[strings.ToLower(name)] = values
		}
	}
	if expectsBody(req.Method) {
		return t.RoundTrip(req)
	}
	// net/http never repeats a body that it cannot rewind, not even an empty body.
	newBody := req.GetBody
	if newBody == nil {
		newBody = func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("")), nil }
		req.TransferEncoding = []string{"identity"} // adds no framing
	}
	for range maxClosedConns {
		attempt := *req
		attempt.Body, _ = newBody() // reads from memory
		attempt.GetBody = nil
		if res, err := t.RoundTrip(&attempt); !errors.Is(err, idleconn.ErrLeft) {
			return res, err
		}
	}
	return nil, &NotSentError{Err: idleconn.ErrLeft}
}

// expectsBody reports whether servers require a Content-Length for a method, even if the body is empty.
func expectsBody(method string) bool {
	return method == http.MethodPost || method == http.MethodPut || method == http.MethodPatch
}
