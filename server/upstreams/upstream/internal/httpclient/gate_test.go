package httpclient

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
)

type gateWith struct{ err error }

func (g gateWith) Pass(context.Context) error { return g.err }

func TestGateStopsARequestAfterItsConnectionOpens(t *testing.T) {
	for _, size := range []int{1, maxFastBody + 1} { // the fast client, and net/http
		var received atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { received.Add(1) }))
		to, _ := url.Parse(server.URL)
		c := New(Config{URL: to, Dial: new(net.Dialer).DialContext})
		send := func(g Gate) (Response, error) {
			return c.Send(t.Context(), &Request{Method: http.MethodPost, URL: to, Header: http.Header{}, Body: make([]byte, size), Gate: g})
		}
		denied := errors.New("denied")
		_, err := send(gateWith{denied})
		if _, stopped := errors.AsType[*StoppedError](err); !stopped || !errors.Is(err, denied) {
			t.Errorf("%d bytes: got %v", size, err)
		}
		res, err := send(gateWith{})
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if _, err := send(gateWith{denied}); !errors.Is(err, denied) {
			t.Errorf("%d bytes on an idle connection: got %v", size, err)
		}
		c.CloseIdle()
		if server.Close(); received.Load() != 1 {
			t.Errorf("%d bytes: the server received %d requests, want 1", size, received.Load())
		}
	}
}
