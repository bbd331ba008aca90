package sources

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
	"github.com/mcpraft/mcpraft/test/kit/registrytest"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// inMemory is a transport without a network.
type inMemory http.HandlerFunc

func (serve inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if serve(w, r); r.Context().Err() != nil {
		return nil, context.Cause(r.Context())
	}
	return w.Result(), nil
}

func entry(version, host string) string {
	return fmt.Sprintf(`{"name":"com.example/wiki","version":%q,"description":"All pages","remotes":[{"type":"sse","url":"https://%s.example"}]}`, version, host)
}

func sourceAt(host string) Source {
	return Source{host, record.Source{URL: "https://" + host + "/v0.1/", Credential: "key"}}
}

// misbehaving returns a client for sources that behave as their host names say.
func misbehaving(t *testing.T) *Sources {
	credential := func(context.Context, string) (string, string, error) { return "X-Team,X-Key", "a\nplanted", nil }
	return New(nil, nil, inMemory(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Key") != "planted" || !strings.HasPrefix(r.URL.Path, "/v0.1/servers") {
			t.Errorf("%s has the headers %v", r.URL, r.Header)
		}
		const page = `{"servers":[%s],"metadata":{"nextCursor":%q}}`
		switch next := r.FormValue("cursor") + "+"; r.URL.Host {
		case "good":
			fmt.Fprintf(w, page, entry(r.FormValue("search"), "a")+`,{"name":"com.example/wiki2","version":"1"}`, "")
		case "malformed":
			fmt.Fprintf(w, page, "null,5,"+entry("1", "a"), "")
		case "looping":
			fmt.Fprintf(w, page, entry("1", "a"), "same")
		case "endless":
			fmt.Fprintf(w, page, entry(next, "a"), next)
		case "huge":
			fmt.Fprint(w, strings.Repeat(" ", maxPageBytes+1))
		case "slow":
			<-r.Context().Done()
		case "moved":
			http.Redirect(w, r, "https://good/v0.1/servers", http.StatusFound)
		case "constant":
			fmt.Fprint(w, entry("1", "a"))
		default:
			http.Error(w, "planted", http.StatusUnauthorized)
		}
	}), credential, Config{})
}

func TestAFailingSourceLeavesPartialResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			host, warning string
			items         int
		}{
			{"malformed", "omitted: 2", 1},
			{"looping", "repeated a cursor", 1},
			{"endless", "more entries", maxPages},
			{"huge", "16 MiB", 0},
			{"slow", "15s", 0},
			{"moved", "another origin", 0},
			{"constant", "not a list", 0},
			{"denying", "HTTP 401", 0},
		} {
			found, err := misbehaving(t).Search(t.Context(), []Source{sourceAt("good"), sourceAt(test.host)}, "all WIKI")
			warnings := fmt.Sprint(found.Warnings)
			if err != nil || len(found.Items) != 1+test.items || found.Items[0].Version != "wiki" || !strings.Contains(warnings, test.warning) || strings.Contains(warnings, "planted") {
				t.Errorf("%s: %+v, %v", test.host, found, err)
			}
		}
	})
}

func TestAnotherEntryThanRequestedIsRejected(t *testing.T) {
	for name, version := range map[string]string{"com.example/wiki": "2", "com.example/other": Latest} {
		if _, _, err := misbehaving(t).Entry(t.Context(), sourceAt("constant"), name, version); err == nil || !strings.Contains(err.Error(), "instead of") {
			t.Errorf("%s@%s: %v", name, version, err)
		}
	}
}

func TestAnErrorPageIsAFailureOfTheSource(t *testing.T) {
	for _, page := range []string{"", "<p>Down for maintenance</p>", `{"error":"try later"}`} {
		s := New(nil, nil, inMemory(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, page) }), nil, Config{})
		_, _, err := s.Entry(t.Context(), Source{"down", record.Source{URL: "https://down"}}, "com.example/wiki", "1")
		if err == nil || !strings.Contains(err.Error(), "cannot query source") {
			t.Errorf("%q: %v", page, err)
		}
	}
}

type alarm struct{ atomic.Bool }

func (a *alarm) Raise(string, string) { a.Store(true) }
func (a *alarm) Clear(string)         { a.Store(false) }

func TestTheLeaderChecksOncePerDay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica, registry, raised := solo.New(t), new(registrytest.Registry), new(alarm)
		actor := record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}
		var requests atomic.Int64
		var down atomic.Bool
		s := New(replica, raised, inMemory(func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1); down.Load() {
				w.WriteHeader(http.StatusBadGateway)
			}
			registry.ServeHTTP(w, r)
		}), nil, Config{Actor: actor})
		replica.Watch(s.Changed)
		const day = checkInterval + 2*scanInterval
		// Each step is a new term, so the findings and the schedule must come from the state.
		lead := func(d time.Duration, wantRequests int64, status string, wantAlarm bool) {
			t.Helper()
			ctx, end := context.WithCancel(t.Context())
			var term sync.WaitGroup
			defer term.Wait()
			defer end()
			term.Go(func() { _ = s.Monitor(ctx, 1) }) // an error clears the metric
			time.Sleep(d + time.Minute)
			if got := requests.Swap(0); got != wantRequests || raised.Load() != wantAlarm {
				t.Errorf("%d requests, alarm %t", got, raised.Load())
			}
			if status != "" && testutil.ToFloat64(s.origins.WithLabelValues(status)) != 1 {
				t.Errorf("the metric does not report %s", status)
			}
		}
		spec, _ := record.Encode(&record.Source{URL: "https://catalog.example"})
		replica.Must(t, actor, &fsm.PutObject{Object: record.Object{Kind: record.SourceKind.ID, Name: record.OfficialSource, Spec: spec}})
		lead(day, 0, "", false)

		e, _ := serverentry.Parse([]byte(entry("1.9.0", "a")))
		origin := &record.UpstreamOrigin{Source: record.OfficialSource, Name: e.Name, Version: e.Version, Digest: e.Digest}
		add := &fsm.PutUpstream{Upstream: record.Upstream{Alias: "wiki", Transport: record.TransportStdio, Command: "wiki", Origin: origin}}
		replica.Must(t, actor, add)
		lead(time.Hour, 0, unchecked, false)
		lead(day, 3, record.OriginDeleted, true)
		registry.Publish(t, "active", entry("1.9.0", "a"))
		lead(day, 2, record.OriginCurrent, false)
		for _, invalid := range []string{`"remotes":5`, `"title":"` + strings.Repeat("x", serverentry.MaxBytes) + `"`} {
			registry.Publish(t, "active", `{"name":"com.example/wiki","version":"1.9.0",`+invalid+`}`)
			lead(day, 1, record.OriginAltered, true)
			registry.Publish(t, "active", entry("1.9.0", "a"))
			lead(day, 2, record.OriginCurrent, false)
		}
		registry.Publish(t, "active", entry("1.10.0", "a"))
		lead(day, 2, record.OriginOutdated, false)
		registry.Publish(t, "deprecated", entry("1.9.0", "a"))
		lead(day, 2, record.OriginDeprecated, true)
		registry.Publish(t, "active", entry("1.9.0", "b"))
		lead(day, 2, record.OriginAltered, true)
		down.Store(true)
		lead(day, 1, record.OriginAltered, true)
		lead(time.Hour, 0, record.OriginAltered, true)

		replica.Must(t, actor, &fsm.RemoveUpstream{Alias: "wiki"})
		replica.Must(t, actor, add)
		lead(time.Hour, 0, unchecked, false)
	})
}
