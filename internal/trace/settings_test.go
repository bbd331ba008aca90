package trace

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

func TestListHeadersAreValidatedAndBounded(t *testing.T) {
	members := func(n, size int) string {
		list := make([]string, n)
		for i := range list {
			list[i] = fmt.Sprintf("k%03d=%s", i, strings.Repeat("v", size-5))
		}
		return strings.Join(list, ",")
	}
	for _, c := range []struct {
		list     list
		in, want string
	}{
		{stateList, "a=1, t@v=x y", "a=1, t@v=x y"},
		{stateList, "A=1,b=2,c,,d=x=y", "b=2"},
		{stateList, members(40, 6), members(32, 6)},
		{stateList, members(6, 100), members(5, 100)},
		{stateList, "big=" + strings.Repeat("v", 200) + "," + members(4, 100), members(4, 100)},
		{baggageList, "user=al%20ice;p;q=1 , Empty=,x=a=b", "user=al%20ice;p;q=1 , Empty=,x=a=b"},
		{baggageList, "a=1\r\nX: y,b=two words,c=\"q\",=1,d=\u00e9,ok=1", "ok=1"},
		{baggageList, members(200, 6), members(180, 6)},
		{baggageList, members(9, 1000), members(8, 1000)},
		{baggageList, members(999, 100), ""},
	} {
		if got := c.list.clean(c.in); got != c.want {
			t.Errorf("%.60q became %.60q, want %.60q", c.in, got, c.want)
		}
	}
}

func TestPropagatorsApplyWithAndWithoutACollector(t *testing.T) {
	h := http.Header{HeaderParent: {given}, HeaderBaggage: {"a=1", "b=2"}}
	for _, url := range []string{"", "http://collector.test"} {
		for _, o := range []Options{{}, {NoBaggage: true}, {NoTraceContext: true}, {NoBaggage: true, NoTraceContext: true}} {
			o.URL, o.Sample, o.PerSecond = url, 1, 1
			tracer := New(o)
			_, s := tracer.Begin(t.Context(), Server, "ping", time.Now(), In(h))
			got := Start(s.Carry(tracer.Extract(h)).In(t.Context()), Client, "ping").Context()
			if got.Parent.IsZero() != o.NoTraceContext || (got.Baggage == "a=1,b=2") == o.NoBaggage || s.Records() != (url != "") {
				t.Errorf("%+v sends %+v", o, got)
			}
		}
	}
}

func TestOwnTracesHaveOnlyTheSampledFlag(t *testing.T) {
	_, s := newDesk(Options{Sample: 1}, nil).Begin(t.Context(), Server, "ping", time.Now())
	if parent := s.Remote().Parent(); !strings.HasSuffix(parent, "-01") {
		t.Errorf("traceparent is %s", parent)
	}
}

func TestSamplerThatIgnoresTheParentDecidesByTraceID(t *testing.T) {
	for ratio, want := range map[float64]bool{0: false, 0.6: false, 0.7: true, 1: true} { // the ID of given is at 0.64
		for _, flags := range []string{"00", "01"} {
			if got := newDesk(Options{Sample: ratio, IgnoreParent: true}, nil).Samples(Read(given[:53]+flags, "")); got != want {
				t.Errorf("ratio %v, flags %s: sampled is %v", ratio, flags, got)
			}
		}
	}
}

func TestSpanLimitsCountWhatTheyDrop(t *testing.T) {
	tuning := DefaultTuning()
	tuning.ValueLength, tuning.Attributes, tuning.Events, tuning.Links, tuning.EventAttributes = 2, 1, 1, 0, 0
	d := newDesk(Options{Tuning: &tuning}, nil)
	s := d.Record(Server, "ping", time.Now(), Read(given, ""), Read(given[:53]+"00", ""))
	s.Set("a", "\u00e4\u00f6\u00fc", "b", "2")
	s.Event("one", "c", "3")
	s.Event("two")
	s.End("failed")
	var got pb.Span
	if err := proto.Unmarshal(d.batch()[0], &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Attributes) != 1 || got.Attributes[0].Value.GetStringValue() != "\u00e4\u00f6" || got.DroppedAttributesCount != 2 ||
		len(got.Events) != 1 || got.Events[0].DroppedAttributesCount != 1 || got.DroppedEventsCount != 1 || got.Links != nil || got.DroppedLinksCount != 1 {
		t.Errorf("the span is %v", &got)
	}
}

func TestBatchSettingsApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tuning := Tuning{Queue: 5, Batch: 2, Delay: time.Hour, BatchTimeout: time.Minute}
		var sizes []int
		d := newDesk(Options{Tuning: &tuning}, func(ctx context.Context, spans []message) (int, error) {
			if sizes = append(sizes, len(spans)); len(spans) == 2 {
				return 0, nil
			}
			<-ctx.Done()
			return 0, &retryableError{err: ctx.Err()}
		})
		d.record(6)
		defer d.run(t.Context())()
		time.Sleep(time.Hour - time.Second)
		d.counts(t, 4, 0, 1)
		time.Sleep(2 * time.Minute)
		d.counts(t, 4, 0, 2)
		synctest.Wait()
		if !slices.Equal(sizes, []int{2, 2, 1}) {
			t.Errorf("the requests had %v spans", sizes)
		}
	})
}

func TestOneBadSpanDoesNotCostItsBatch(t *testing.T) {
	requests, all := 0, false
	d := newDesk(Options{}, func(_ context.Context, spans []message) (int, error) {
		if requests++; all || slices.ContainsFunc(spans, func(m message) bool { return m != nil }) {
			return len(spans), badDataError{errors.New("bad span")}
		}
		return 0, nil
	})
	batch := make([]message, maxBatch)
	batch[77] = message("bad")
	d.deliver(t.Context(), batch)
	d.counts(t, maxBatch-1, 1, 0)
	requests, all = 0, true
	for range 10 {
		d.deliver(t.Context(), batch)
	}
	if d.counts(t, maxBatch-1, 1+10*maxBatch, 0); requests > 2*maxSplits+10 {
		t.Errorf("a collector that rejects everything got %d requests", requests)
	}
}

func TestSenderCompressesAndRedactsTheCollectorsMessage(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body []byte
		if plain, err := gzip.NewReader(r.Body); err == nil {
			body, _ = io.ReadAll(plain)
		}
		if r.Header.Get("Content-Encoding") != "gzip" || !bytes.Contains(body, []byte("the span")) {
			t.Errorf("the request is %v %q", r.Header, body)
		}
		http.Error(w, "unknown key "+r.Header.Get("Api-Key"), http.StatusUnauthorized)
	}))
	defer s.Close()
	headers := func() (http.Header, error) { return http.Header{"Api-Key": {"hunter2-hunter2"}}, nil }
	_, err := newSender(&Options{URL: s.URL, Gzip: true, Headers: headers}).send(t.Context(), []message{message("the span")})
	if text := fmt.Sprint(err); !strings.Contains(text, "unknown key") || strings.Contains(text, "hunter2") {
		t.Errorf("the error is %v", err)
	}
}
