package trace

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/trace/otlp"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// maxSplits limits how often one batch is halved. Isolating one span of 512 takes nine splits.
const maxSplits = 32

// Run exports recorded spans until ctx is done. It then flushes the remaining spans for at most two
// seconds.
func (t *Tracer) Run(ctx context.Context) error {
	for {
		batch := t.gather(ctx)
		if ctx.Err() == nil {
			batch = t.deliver(ctx, batch)
		}
		if ctx.Err() != nil {
			t.last(ctx, batch)
			return nil
		}
	}
}

// gather waits for a span and then for the batch to fill, up to Tuning.Delay. No timer runs while
// the queue is empty.
func (t *Tracer) gather(ctx context.Context) []message {
	var due <-chan time.Time
	for {
		n := t.count()
		if n >= t.tuning.Batch {
			return t.batch()
		}
		if n > 0 && due == nil {
			due = time.After(t.tuning.Delay)
		}
		select {
		case <-t.wake:
		case <-due:
			return t.batch()
		case <-ctx.Done():
			return nil
		}
	}
}

// deliver sends a batch until the collector has accepted or rejected it, or the batch timeout passes.
// If ctx ends first, deliver returns the spans that were not sent.
func (t *Tracer) deliver(ctx context.Context, batch []message) (unsent []message) {
	limited, cancel := withTimeout(ctx, t.tuning.BatchTimeout)
	defer cancel()
	backoff := wait.Backoff{Min: minPause, Max: maxPause}
	for {
		var err error
		if batch, err = t.export(limited, batch); ctx.Err() != nil {
			return batch
		}
		t.warn(err)
		later, again := errors.AsType[*retryableError](err)
		if !again {
			return nil
		}
		if wait.Sleep(limited, min(max(backoff.Next(), later.wait), maxPause)) != nil {
			if ctx.Err() != nil {
				return batch
			}
			t.drop(len(batch))
			return nil
		}
	}
}

// export sends a batch and counts the outcome. If the collector reports bad data, export halves the
// request to isolate the offending spans, unless the collector is rejecting everything. It returns
// any spans to retry, together with a *retryableError.
func (t *Tracer) export(ctx context.Context, batch []message) (unsent []message, err error) {
	splits, accepted := 0, false
	for sizes := []int{len(batch)}; len(sizes) > 0; { // sizes of the requests for the rest of batch
		n := sizes[0]
		request, cancel := withTimeout(ctx, t.tuning.RequestTimeout)
		refused, failure := t.send(request, batch[:n])
		cancel()
		if _, again := errors.AsType[*retryableError](failure); again {
			return batch, failure
		}
		if _, bad := errors.AsType[badDataError](failure); bad && n > 1 && splits < maxSplits && !t.rejecting {
			sizes = slices.Replace(sizes, 0, 1, n/2, n-n/2)
			splits++
			continue
		}
		t.rejected.Add(float64(refused))
		t.sent.Add(float64(n - refused))
		accepted, err = accepted || refused < n, cmp.Or(failure, err)
		batch, sizes = batch[n:], sizes[1:]
	}
	t.rejecting = !accepted && (t.rejecting || splits > 0)
	return nil, err
}

// withTimeout is context.WithTimeout, except that 0 means no limit.
func withTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, timeout)
}

// last sends batch and all queued spans, within finalExportTimeout.
func (t *Tracer) last(ctx context.Context, batch []message) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalExportTimeout)
	defer cancel()
	if len(batch) == 0 {
		batch = t.batch()
	}
	for ; len(batch) > 0; batch = t.batch() {
		if unsent, err := t.export(ctx, batch); len(unsent) > 0 {
			t.drop(len(unsent) + t.count())
			t.warn(err)
			return
		}
	}
}

func (t *Tracer) drop(spans int) {
	t.dropped.Add(float64(spans))
	t.lost.Add(uint64(spans))
}

// warn logs export errors and dropped spans, at most once per minute.
func (t *Tracer) warn(err error) {
	if err == nil && t.lost.Load() == 0 {
		return
	}
	t.warning.Do(func() {
		reason := "traces are recorded faster than the collector accepts them"
		if err != nil {
			reason = err.Error()
		}
		if strings.HasSuffix(origin(t.o.URL), ":4317") {
			reason += "; port 4317 is usually for gRPC, but this node uses HTTP, usually on port 4318"
		}
		t.o.Logger.Warn("cannot deliver all traces to the collector", "collector", origin(t.o.URL), "reason", reason, "dropped", t.lost.Swap(0))
	})
}

// origin returns the scheme and host of a URL, omitting the parts that may contain secrets.
func origin(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

// A retryableError reports an export failure that may be temporary.
type retryableError struct {
	err  error
	wait time.Duration // delay requested by the collector; 0 if unspecified
}

func (e *retryableError) Error() string { return e.err.Error() }

// A badDataError reports that the collector rejected a whole request, possibly because of a single
// span.
type badDataError struct{ error }

// A sender sends spans to a collector.
type sender struct {
	o        *Options
	client   *http.Client
	resource message // encoded resource attributes
}

func newSender(o *Options) *sender {
	transport := o.Transport
	if transport == nil {
		transport = &http.Transport{DialContext: netdial.Dialer{}.DialContext, Proxy: http.ProxyFromEnvironment, TLSClientConfig: o.TLS, IdleConnTimeout: time.Minute, ForceAttemptHTTP2: true}
	}
	s := &sender{o: o, client: &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	for _, key := range slices.Sorted(maps.Keys(o.Resource)) {
		s.resource.pairs(resourceAttributes, []string{key, o.Resource[key]}, 1, math.MaxInt)
	}
	return s
}

// request encodes spans as an ExportTraceServiceRequest.
func (s *sender) request(spans []message) message {
	size := 1 << 10
	for _, span := range spans {
		size += len(span) + 8
	}
	var scope message
	scoped, resource, request := make(message, 0, size), make(message, 0, size), make(message, 0, size)
	scope.text(scopeName, "mcpraft")
	scoped.bytes(scopeField, scope)
	for _, span := range spans {
		scoped.bytes(scopeSpans, span)
	}
	resource.bytes(resourceField, s.resource)
	resource.bytes(resourceScopes, scoped)
	request.bytes(requestResources, resource)
	return request
}

func (s *sender) send(ctx context.Context, spans []message) (refused int, err error) {
	body := s.request(spans)
	if s.o.Gzip {
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, _ = w.Write(body) // writing to a Buffer cannot fail
		_ = w.Close()
		body = compressed.Bytes()
	}
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, s.o.URL, bytes.NewReader(body))
	if err != nil {
		return len(spans), outbound.Cause(err)
	}
	if s.o.Headers != nil {
		if q.Header, err = s.o.Headers(); err != nil {
			return 0, &retryableError{err: err}
		}
	}
	secrets := redact.Sent(s.o.URL, slices.Concat(slices.Collect(maps.Values(q.Header))...)...)
	q.Header.Set("Content-Type", "application/x-protobuf")
	if s.o.Gzip {
		q.Header.Set("Content-Encoding", "gzip")
	}
	r, err := s.client.Do(q)
	if err != nil {
		return 0, &retryableError{err: outbound.Cause(err)}
	}
	defer r.Body.Close()
	res := otlp.Read(r, len(spans), func(message string) string { return safetext.Escape(secrets.Replace(message)) })
	if res.Reason == "" {
		return 0, nil
	}
	switch err = errors.New(res.Reason); res.Outcome {
	case otlp.Accepted:
		return res.Rejected, err
	case otlp.Unavailable:
		return 0, &retryableError{err, res.RetryAfter}
	case otlp.BadData:
		return len(spans), badDataError{err}
	}
	return len(spans), err
}
