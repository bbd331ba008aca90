package pipe

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"

	"github.com/mcpraft/mcpraft/internal/net/sse"
)

// SSE is the HTTP+SSE transport of protocol version 2024-11-05, for http:// and https:// URLs.
// Incoming messages are the events of a GET stream, whose first event gives the URL for posting
// outgoing messages.
type SSE struct{}

// Open connects to the server. If the server rejects the GET, the error is a *Refusal.
func (SSE) Open(ctx context.Context, o Options) (*Pipe, error) {
	u, err := o.url("http", "https")
	if err != nil {
		return nil, err
	}
	w := &eventReader{client: o.httpClient(func(nc net.Conn) net.Conn { return nc }), header: o.Header}
	w.ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx))
	unhook := context.AfterFunc(ctx, w.stop)
	err = w.connect(u, o.maxMessage())
	if !unhook() {
		err = context.Cause(ctx)
	}
	if err != nil {
		w.Close(ctx, err)
		return nil, err
	}
	return Start(w, o), nil
}

// An eventReader is the client-side Wire of HTTP+SSE.
type eventReader struct {
	client *http.Client
	header http.Header
	ctx    context.Context // used for all requests
	stop   context.CancelFunc

	events   *sse.Reader
	endpoint *url.URL // where messages are posted
}

func (w *eventReader) send(method string, to *url.URL, body []byte, name, value string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(w.ctx, method, to.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(r.Header, w.header)
	r.Header.Set(name, value)
	res, err := w.client.Do(r)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		return nil, rejectionOf(res)
	}
	return res, err
}

// connect opens the stream and waits for the endpoint event. The endpoint must have the same
// origin, so that an attacker who can write to the stream cannot redirect the credentials.
func (w *eventReader) connect(u *url.URL, limit int) error {
	res, err := w.send(http.MethodGet, u, nil, "Accept", "text/event-stream") //nolint:bodyclose // it ends with w.ctx
	if err != nil {
		return err
	}
	w.events = sse.NewReader(res.Body, limit)
	e, err := w.next(eventEndpoint)
	if err != nil {
		return err
	}
	if w.endpoint, err = u.Parse(string(e)); err != nil || w.endpoint.Scheme != u.Scheme || w.endpoint.Host != u.Host || w.endpoint.User != nil {
		return errors.New("the server's message endpoint is not a URL with the server's scheme, host and port")
	}
	return nil
}

// next returns the data of the next event with the given name.
func (w *eventReader) next(name string) ([]byte, error) {
	for {
		e, err := w.events.Next()
		if errors.Is(err, sse.ErrTooLarge) {
			return nil, ErrTooLarge
		}
		if err != nil {
			return nil, err
		}
		if len(e.Data) > 0 && (e.Name == name || e.Name == "" && name == eventMessage) {
			return e.Data, nil
		}
	}
}

func (w *eventReader) Read() ([][]byte, error) {
	message, err := w.next(eventMessage)
	return [][]byte{message}, err
}

// Write posts messages sequentially, which is the only way to preserve their order.
func (w *eventReader) Write(lines []byte) error {
	return EachLine(lines, func(line []byte) error {
		res, err := w.send(http.MethodPost, w.endpoint, bytes.Clone(line), "Content-Type", "application/json")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		_, _ = io.Copy(io.Discard, io.LimitReader(res.Body, maxRejectionBody)) // drain so that the connection is reused
		return nil
	})
}

func (w *eventReader) Close(context.Context, error) {
	w.stop()
	w.client.CloseIdleConnections()
}
