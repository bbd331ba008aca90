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

	"github.com/mcpraft/mcpraft/internal/sse"
)

// SSE is the transport of 2024-11-05, at http:// and https://: messages come as events of a GET, whose first event
// names where the others are posted.
type SSE struct{}

// Open connects. A server that refuses the GET gives a *Refusal.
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

// An eventReader is the Wire of a client of HTTP+SSE.
type eventReader struct {
	client *http.Client
	header http.Header
	ctx    context.Context // of all its requests
	stop   context.CancelFunc

	events   *sse.Reader
	endpoint *url.URL // of POSTs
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
		return nil, refusalOf(res)
	}
	return res, err
}

// connect opens the stream and waits for the endpoint. That must be of the same origin: whoever can write into a
// stream must not direct the credentials elsewhere.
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
		return errors.New("the server names an endpoint for messages that is not a URL with its own scheme, host and port")
	}
	return nil
}

// next is the data of the next event of that name.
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

// Write posts one message after the other: nothing else keeps their order.
func (w *eventReader) Write(lines []byte) error {
	return EachLine(lines, func(line []byte) error {
		res, err := w.send(http.MethodPost, w.endpoint, bytes.Clone(line), "Content-Type", "application/json")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		_, _ = io.Copy(io.Discard, io.LimitReader(res.Body, maxRefusal)) // so that the connection is used again
		return nil
	})
}

func (w *eventReader) Close(context.Context, error) {
	w.stop()
	w.client.CloseIdleConnections()
}
