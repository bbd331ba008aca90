package trial

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
)

// run lets three clients work for a moment through a gateway, which is handed each
// call of the tool count.
func run(t *testing.T, gateway func(w http.ResponseWriter, r *http.Request, n int64, upstream http.Handler)) Report {
	t.Helper()
	upstream := demo.New()
	t.Cleanup(upstream.Close)
	var n atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if bytes.Contains(body, []byte(`"count"`)) {
			gateway(w, r, n.Add(1), upstream)
			return
		}
		upstream.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	trial := New(Config{URLs: []string{server.URL, server.URL + "/mcp"}, Clients: 3, Upstream: upstream})
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	trial.Run(ctx)
	return trial.Report()
}

// again is a request that can be served a second time.
func again(t *testing.T, r *http.Request) func() *http.Request {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Error(err)
	}
	return func() *http.Request {
		out := r.Clone(r.Context())
		out.Body = io.NopCloser(bytes.NewReader(body))
		return out
	}
}

func TestAGatewayThatDoesNoHarmIsClean(t *testing.T) {
	r := run(t, func(w http.ResponseWriter, r *http.Request, _ int64, upstream http.Handler) { upstream.ServeHTTP(w, r) })
	sum := r.Sum()
	if !r.Clean() || sum.Failed > 0 || sum.OK != sum.Calls || r.Kinds[Once].OK < 3 || r.Kinds[Repeatable].OK < 3 || r.Sessions != 3 {
		t.Errorf("%+v", r)
	}
}

func TestACallThatIsDoneTwiceIsDuplicated(t *testing.T) {
	r := run(t, func(w http.ResponseWriter, r *http.Request, n int64, upstream http.Handler) {
		q := again(t, r)
		if n == 2 {
			upstream.ServeHTTP(httptest.NewRecorder(), q())
		}
		upstream.ServeHTTP(w, q())
	})
	if r.Clean() || r.Kinds[Once].Twice != 1 || r.Kinds[Once].Lost != 0 {
		t.Errorf("%+v", r)
	}
}

func TestAnAnswerWithoutTheDeedIsALostCall(t *testing.T) {
	r := run(t, func(w http.ResponseWriter, r *http.Request, n int64, upstream http.Handler) {
		if n != 2 {
			upstream.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		body, _ := io.ReadAll(r.Body)
		id, _, _ := strings.Cut(strings.SplitN(string(body), `"id":`, 2)[1], ",")
		_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":`+id+`,"result":{"content":[]}}`)
	})
	if r.Clean() || r.Kinds[Once].Lost != 1 || r.Kinds[Once].Twice != 0 {
		t.Errorf("%+v", r)
	}
}

func TestAConnectionThatBreaksIsAFailureWithAReason(t *testing.T) {
	r := run(t, func(w http.ResponseWriter, r *http.Request, n int64, upstream http.Handler) {
		if n == 2 {
			panic(http.ErrAbortHandler)
		}
		upstream.ServeHTTP(w, r)
	})
	if !r.Clean() || r.Kinds[Once].Failed != 1 || r.Reasons["outcome unknown: the connection to the node was lost before the response arrived"] != 1 {
		t.Errorf("%+v", r)
	}
}

func TestASessionThatIsGoneIsOpenedAgainAndTheCallMade(t *testing.T) {
	r := run(t, func(w http.ResponseWriter, r *http.Request, n int64, upstream http.Handler) {
		if n == 2 {
			w.WriteHeader(http.StatusNotFound)
			_, _ = w.Write([]byte(`{"jsonrpc":"2.0","id":null,"error":{"code":-32602,"message":"session not found"}}`))
			return
		}
		upstream.ServeHTTP(w, r)
	})
	if !r.Clean() || r.Sum().Failed != 0 || r.Sessions != 4 || r.Kinds[Once].Again != 1 {
		t.Errorf("%+v", r)
	}
}
