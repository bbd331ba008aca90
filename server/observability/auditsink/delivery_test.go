package auditsink

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// pickyCollector returns a sink whose collector takes a request unless respond writes a response for it.
func pickyCollector(t *testing.T, g *got, respond func(w http.ResponseWriter, ids []string) (responded bool)) Options {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q collector.ExportLogsServiceRequest
		if body, err := io.ReadAll(r.Body); err != nil || proto.Unmarshal(body, &q) != nil {
			return
		}
		if resource := q.ResourceLogs[0].Resource.String(); !strings.Contains(resource, "production") {
			t.Errorf("the resource has no cluster name: %s", resource)
		}
		var ids []string
		for _, l := range q.ResourceLogs[0].ScopeLogs[0].LogRecords {
			ids = append(ids, l.Attributes[0].Value.GetStringValue())
		}
		if !respond(w, ids) {
			for _, id := range ids {
				g.take(t, id, id)
			}
		}
	}))
	t.Cleanup(s.Close)
	return Options{Name: "otlp", Target: NewOTLP(OTLPOptions{URL: s.URL, Cluster: "production"})}
}

func respondWith(w http.ResponseWriter, status int, media, body string) bool {
	w.Header().Set("Content-Type", media)
	w.WriteHeader(status)
	_, _ = io.WriteString(w, body)
	return true
}

const protobuf, tooOld = "application/x-protobuf", "\x08\x03\x12\x07too old" // a google.rpc.Status

func TestRejectedEventsDoNotStopASink(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		bad    func(id string) bool
		count  int
	}{
		"one event":        {400, func(id string) bool { return id == "n1-17" }, 1},
		"the last event":   {413, func(id string) bool { return id == "n1-40" }, 1},
		"every old event":  {400, func(id string) bool { return strings.HasPrefix(id, "n1-") }, 40},
		"only the request": {400, nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w, g := newWorld(t), newGot()
			w.write("n1", 40)
			w.anchor("n1", "")
			s, _ := w.run("n1", pickyCollector(t, g, func(w http.ResponseWriter, ids []string) bool {
				return (c.bad == nil && len(ids) > 3 || c.bad != nil && slices.ContainsFunc(ids, c.bad)) && respondWith(w, c.status, protobuf, tooOld)
			}))
			g.wait(t, "the cursor", func() bool { return w.cursor("otlp", "n1").Row == 40 })
			if rejected := testutil.ToFloat64(s.metrics.rejected.WithLabelValues("otlp")); int(rejected) != c.count || len(g.ids()) != 1+40-c.count {
				t.Errorf("%v events are rejected, want %d; the collector has %v", rejected, c.count, g.ids())
			}
		})
	}
}

func TestCollectorThatTakesNothingLosesNoEvent(t *testing.T) {
	for name, c := range map[string]struct {
		status            int
		media, body, want string
		after             int32 // requests that it judges by their content first
	}{
		"wrong tenant":       {400, protobuf, "\x12\x09no tenant", "no tenant", 0},
		"while halving":      {400, protobuf, "\x12\x09no tenant", "no tenant", 2},
		"wrong token":        {401, protobuf, "\x12\x07expired", "expired", 0},
		"wrong path":         {404, "text/plain", "not found", "/v1/logs", 0},
		"sign-in page":       {200, "text/html", "<html>", "sign-in page", 0},
		"redirect":           {302, "text/html", "", "sign-in page", 0},
		"success of nothing": {200, protobuf, "\x0a\x02\x08\x7f", "whole request", 0},
	} {
		t.Run(name, func(t *testing.T) {
			w, g := newWorld(t), newGot()
			w.write("n1", 9)
			w.anchor("n1", "")
			var repaired atomic.Bool
			var requests atomic.Int32
			w.run("n1", pickyCollector(t, g, func(w http.ResponseWriter, ids []string) bool {
				if requests.Add(1) <= c.after {
					return len(ids) > 1 && respondWith(w, 400, protobuf, tooOld)
				}
				return !repaired.Load() && respondWith(w, c.status, c.media, c.body)
			}))
			g.wait(t, "the reason", func() bool { return strings.Contains(w.cursor("otlp", "n1").Error, c.want) })
			if at := w.cursor("otlp", "n1"); at.Row != 0 {
				t.Errorf("the cursor is %+v", at)
			}
			repaired.Store(true)
			g.waitRows(t, "n1", 1, 9)
		})
	}
}

func batchOf(ids ...string) *Batch {
	b := new(Batch)
	for _, id := range ids {
		b.add(lineOf(adminapi.AuditRow{ID: id, User: "line\nfeed"}))
	}
	return b
}

func TestSyslogLinesAndAReceiverThatClosesFirst(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := NewSyslog(SyslogOptions{Address: l.Addr().String(), Node: "n1", Lines: true, EnterpriseNumber: 99})
	if err := s.Send(t.Context(), batchOf("n1-1", "n1-2")); err != nil {
		t.Fatal(err)
	}
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(conn)
	for _, id := range []string{"n1-1", "n1-2"} {
		if line, _ := lines.ReadString('\n'); !strings.HasPrefix(line, "<110>1 ") || !strings.Contains(line, `[mcpraft@99 id="`+id) || !strings.HasSuffix(line, "}\n") {
			t.Errorf("the line of %s is %q", id, line)
		}
	}
	conn.Close()
	s.closed <- <-s.closed // waits until the sink has noticed
	if s.Close() == nil {
		t.Error("Close confirms the delivery to a receiver that closed first")
	}
}

func TestStreamSurvivesABlockedAndAClosedPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	s, big := &Stream{w: w}, strings.Repeat("x", 2<<20) // more than a pipe holds
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 2 {
		if err := errors.Join(s.Send(ctx, batchOf(big, "lost")), s.Close()); err == nil {
			t.Fatal("a blocked pipe took a batch")
		}
	}
	sent := make(chan error, 1)
	go func() { sent <- s.Send(t.Context(), batchOf("n1-1", "n1-2")) }()
	lines := bufio.NewReader(r)
	for _, id := range []string{big, "n1-1", "n1-2"} {
		if line, _ := lines.ReadString('\n'); line != string(batchOf(id).Lines[0].JSON)+"\n" {
			t.Errorf("the line of %.10s is %.80q", id, line)
		}
	}
	if err := errors.Join(<-sent, r.Close()); err != nil {
		t.Fatal(err)
	}
	if s.Send(t.Context(), batchOf("n1-3")) == nil {
		t.Error("a closed pipe took a batch")
	}
}
