package trace

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

const given = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func TestTraceparentIsReadAsTheW3CSays(t *testing.T) {
	for _, c := range []struct{ name, parent, want string }{
		{"as it should be", given, given},
		{"not sampled", given[:53] + "00", given[:53] + "00"},
		{"flags that nobody knows yet", given[:53] + "ff", given[:53] + "03"},
		{"a later version with more behind it", "cc" + given[2:] + "-what-the-future-brings", given},
		{"a later version with more, wrongly", "cc" + given[2:] + ".what", ""},
		{"version 00 with more behind it", given + "-x", ""},
		{"the version that is none", "ff" + given[2:], ""},
		{"capitals", strings.ToUpper(given), ""},
		{"no trace", "00-00000000000000000000000000000000-00f067aa0ba902b7-01", ""},
		{"no span", "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", ""},
		{"not hexadecimal", strings.Replace(given, "4bf9", "4bg9", 1), ""},
		{"too short", given[:54], ""},
		{"nothing", "", ""},
		{"10 MB", "cc" + given[2:] + "-" + strings.Repeat("a", 10<<20), ""},
	} {
		if got := Read(c.parent, "").Parent(); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestTracestateThatCannotBeAHeaderIsDropped(t *testing.T) {
	for state, want := range map[string]string{
		"vendor=1,other=2":              "vendor=1,other=2",
		"a=1\r\nX-Admin: yes":           "",
		"a=" + strings.Repeat("1", 511): "",
		"a=\u00e9":                      "",
	} {
		if got := Read(given, state).State(); got != want {
			t.Errorf("%.30q became %q", state, got)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(given, "a=1")
	f.Add("cc"+given[2:]+"-more", "")
	f.Fuzz(func(t *testing.T, parent, state string) {
		r := Read(parent, state)
		if again := Read(r.Parent(), r.State()); again != r {
			t.Errorf("%+v is read again as %+v", r, again)
		}
	})
}

// A desk is a Tracer whose collector is a function.
type desk struct {
	*Tracer
	registry *prometheus.Registry
	log      bytes.Buffer
}

func newDesk(o Options, send func(ctx context.Context, spans []message) (int, error)) *desk {
	d := &desk{registry: prometheus.NewRegistry()}
	o.URL, o.Registerer, o.Logger = "http://collector.test/v1/traces?key=secret", d.registry, slog.New(slog.NewTextHandler(&d.log, nil))
	if o.PerSecond == 0 {
		o.PerSecond = 1 << 20
	}
	d.Tracer = New(o)
	d.send = send
	return d
}

func (d *desk) run(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() { defer close(done); _ = d.Run(ctx) }()
	return func() { cancel(); <-done }
}

func (d *desk) record(n int) {
	for range n {
		_, s := d.Begin(context.Background(), Server, "ping", time.Now(), Read(given, ""))
		s.End("")
	}
}

func (d *desk) counts(t *testing.T, sent, refused, dropped float64) {
	t.Helper()
	if s, r, l := testutil.ToFloat64(d.sent), testutil.ToFloat64(d.rejected), testutil.ToFloat64(d.dropped); s != sent || r != refused || l != dropped {
		t.Errorf("%v sent, %v refused, %v dropped; want %v, %v, %v", s, r, l, sent, refused, dropped)
	}
}

// TestCollectorThatHangsKeepsNobodyWaiting has it hang for ten minutes, and then work.
func TestCollectorThatHangsKeepsNobodyWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var well atomic.Bool
		d := newDesk(Options{}, func(ctx context.Context, spans []message) (int, error) {
			if well.Load() {
				return 0, nil
			}
			<-ctx.Done()
			return 0, &retryableError{err: ctx.Err()}
		})
		defer d.run(t.Context())()
		d.record(maxBatch)
		synctest.Wait() // they are on their way
		began := time.Now()
		d.record(5000)
		if took := time.Since(began); took != 0 {
			t.Errorf("recording took %v", took)
		}
		time.Sleep(10*time.Minute - time.Second)
		synctest.Wait()
		if n := strings.Count(d.log.String(), "level=WARN"); n < 5 || n > 10 {
			t.Errorf("%d warnings in 10 minutes:\n%s", n, d.log.String())
		}
		if strings.Contains(d.log.String(), "secret") {
			t.Error("the log has the key of the URL")
		}
		well.Store(true)
		time.Sleep(time.Minute)
		synctest.Wait()
		d.counts(t, MaxWaiting, 0, 5000+maxBatch-MaxWaiting)
	})
}

func TestWhatIsLeftIsSentAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(Options{}, func(context.Context, []message) (int, error) { return 0, nil })
		stop := d.run(t.Context())
		d.record(600)
		stop()
		d.counts(t, 600, 0, 0)
		d = newDesk(Options{}, func(ctx context.Context, _ []message) (int, error) {
			<-ctx.Done()
			return 0, &retryableError{err: ctx.Err()}
		})
		stop = d.run(t.Context())
		d.record(600)
		began := time.Now()
		stop()
		if took := time.Since(began); took > finalExportTimeout {
			t.Errorf("a collector that hangs held the end up for %v", took)
		}
		d.counts(t, 0, 0, 600)
	})
}

func TestSamplingIsThatOfTheClientWithinTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(Options{Sample: 0.5, PerSecond: 100}, nil)
		recorded := func(n int, parents ...Remote) (count int) {
			for range n {
				if _, s := d.Begin(t.Context(), Server, "ping", time.Now(), parents...); s.Records() {
					count++
				}
			}
			return count
		}
		if n := recorded(1000, Read(given, "")); n != 100 {
			t.Errorf("%d of 1000 that a client has sampled at once, want 100", n)
		}
		time.Sleep(time.Second)
		if n := recorded(1000, Read(given[:53]+"00", "")); n != 0 {
			t.Errorf("%d that a client has not sampled", n)
		}
		if n := recorded(100); n < 20 || n > 80 {
			t.Errorf("%d of 100 that began here, want about half", n)
		}
	})
}

func TestNothingIsRecordedWithoutATracer(t *testing.T) {
	off := New(Options{Registerer: prometheus.NewRegistry()})
	ctx := t.Context()
	if n := testing.AllocsPerRun(100, func() {
		inner, s := off.Begin(ctx, Server, "ping", time.Time{}, Remote{})
		child := Start(inner, Client, "ping")
		child.Event("went on", Node, "n2")
		Wait(inner, "a place").End(Upstream, "crm")
		child.End("")
		s.End("")
		if inner != ctx || s.Records() || child.Records() {
			t.Error("something is recorded")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestAnswersOfCollectors(t *testing.T) {
	for _, c := range []struct {
		name  string
		serve http.HandlerFunc
		gone  bool // the spans are: refused
		later time.Duration
		err   string
	}{
		{name: "taken", serve: func(http.ResponseWriter, *http.Request) {}},
		{name: "not OTLP", gone: true, err: "not with an OTLP response", serve: func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("thank you")) }},
		{name: "busy", later: 7 * time.Second, err: "429", serve: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "7")
			w.WriteHeader(http.StatusTooManyRequests)
		}},
		{name: "refused", gone: true, err: "401", serve: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }},
		{name: "sent elsewhere", gone: true, err: "302", serve: func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/other", http.StatusFound) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := httptest.NewServer(c.serve)
			defer s.Close()
			refused, err := newSender(&Options{URL: s.URL}).send(t.Context(), []message{{}})
			if (refused == 1) != c.gone || (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("%d refused, %v", refused, err)
			}
			if later, ok := errors.AsType[*retryableError](err); ok != (c.later > 0) || ok && later.wait != c.later {
				t.Errorf("again: %+v, want after %v", later, c.later)
			}
		})
	}
}

func TestLinesOfTheLogLeadToTheirTrace(t *testing.T) {
	var b bytes.Buffer
	log := slog.New(Handler(slog.NewTextHandler(&b, nil))).With("self", "n1")
	d := newDesk(Options{}, nil)
	ctx, s := d.Begin(t.Context(), Server, "ping", time.Now(), Read(given, ""))
	log.InfoContext(ctx, "with")
	log.InfoContext(t.Context(), "without")
	with, without, _ := strings.Cut(b.String(), "\n")
	if !strings.Contains(with, "trace_id=4bf92f3577b34da6a3ce929d0e0e4736 span_id="+s.SpanID()) || strings.Contains(without, "trace_id") {
		t.Errorf("the log:\n%s", b.String())
	}
}
