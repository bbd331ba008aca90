package upstream

import (
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// The test changes each field of the record in turn, so it also covers fields that are added later.
func TestOnlyListedFieldsChangeWithoutReplacement(t *testing.T) {
	always := []string{"Revision", "Updated", "Metadata", "Origin", "Pin", "Cache", "WithholdIncompatible", "RequestTimeout", "FailoverTimeout", "Pool.Timeout"}
	always = append(always, "Pool.Size", "Pool.MaxOverflow", "Pool.KeepAlive", "OpenAPI", "MaxResult", "EventWebhooks", "Overrides", "Downloads", "HadSharedKey")
	stdio := append([]string{"HealthCheck.Interval", "HealthCheck.Timeout", "HealthCheck.Threshold", "Recovery"}, always...)
	for _, test := range []struct {
		rec  record.Upstream
		want []string
	}{
		{record.Upstream{Transport: record.TransportHTTP}, always},
		{record.Upstream{Transport: record.TransportStdio, Pool: record.Pool{Size: 2}}, stdio},
		{record.Upstream{Transport: record.TransportStdio, Pool: record.Pool{Size: 2}, SessionMode: modePerSession}, stdio},
	} {
		var got []string
		edited := test.rec
		changeEachField(reflect.ValueOf(&edited).Elem(), "", func(name string) {
			if test.rec.Compare(&edited).InPlace {
				got = append(got, name)
			}
		})
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(test.want))) {
			t.Errorf("%s %s: updated in place: %v, want %v", test.rec.Transport, test.rec.SessionMode, got, test.want)
		}
	}
}

func changeEachField(v reflect.Value, prefix string, changed func(name string)) {
	for field, f := range v.Fields() {
		old := reflect.ValueOf(f.Interface())
		switch f.Kind() {
		case reflect.Struct:
			changeEachField(f, field.Name+".", changed)
			continue
		case reflect.String:
			f.SetString(f.String() + "x")
		case reflect.Bool:
			f.SetBool(true)
		case reflect.Slice:
			f.Set(reflect.MakeSlice(f.Type(), 1, 1))
		case reflect.Map:
			f.Set(reflect.MakeMap(f.Type()))
		case reflect.Pointer:
			f.Set(reflect.New(f.Type().Elem()))
		case reflect.Int64:
			f.SetInt(f.Int() + 1)
		default:
			f.SetUint(f.Uint() + 1)
		}
		changed(prefix + field.Name)
		f.Set(old)
	}
}

func TestUpdatedValuesTakeEffect(t *testing.T) {
	rec := record.Upstream{Alias: "kid", Transport: record.TransportStdio, SessionMode: modePerSession, Revision: 1}
	u := NewTest(TestConfig{Lookup: func(string) (record.Upstream, error) { return rec, nil }, Children: TestChildren{Claims: struct{ Claims }{}}})
	before, _ := u.find("kid")
	rec.Revision, rec.RequestTimeout, rec.FailoverTimeout, rec.Recovery = 2, 1000, 2000, record.RecoverTakeover
	rec.Pool = record.Pool{Size: 100, MaxOverflow: 1, Timeout: 3000, KeepAlive: 4000}
	up, err := u.find("kid")
	if err != nil || up != before {
		t.Fatalf("the upstream was replaced: %v", err)
	}
	got := []any{up.settings().timeout, up.failoverTimeout(), up.limiter.waitTimeout, up.processKeepAlive(), up.maxChildren(), up.wantsStandby("s1")}
	if want := []any{time.Second, 2 * time.Second, 3 * time.Second, 4 * time.Second, 101, true}; !slices.Equal(got, want) {
		t.Errorf("settings = %v, want %v", got, want)
	}
	rec.Revision, rec.Pool.Size = 3, 99
	if up, _ = u.find("kid"); up != before || up.maxChildren() != 100 {
		t.Error("a smaller pool was not applied in place")
	}
}

func TestPoolChangeAppliesToWaitingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec := record.Upstream{Alias: "up", Transport: record.TransportHTTP, URL: "http://up.example", Pool: record.Pool{Size: 1}}
		u := NewTest(TestConfig{Lookup: func(string) (record.Upstream, error) { return rec, nil }})
		up, _ := u.find("up")
		set := func(p record.Pool) {
			rec.Revision, rec.Pool = rec.Revision+1, p
			u.Refresh("up")
		}
		g, admitted := up.limiter, make(chan error, 1)
		fill(g)
		go func() { admitted <- g.acquire(t.Context(), slotOf("amy")) }()
		synctest.Wait()
		set(record.Pool{Size: 1, Timeout: 60_000})
		time.Sleep(2 * DefaultPoolWait)
		set(record.Pool{})
		if err := <-admitted; err != nil {
			t.Fatal(err)
		}

		others := fill(g)
		set(record.Pool{Size: 2})
		go func() { admitted <- g.acquire(t.Context(), slotOf("amy")) }()
		synctest.Wait()
		for _, s := range others {
			s.release()
		}
		if err := <-admitted; err == nil || u.extra.InUse() != 0 {
			t.Errorf("in a smaller pool that is full: %v, %d extra connections", err, u.extra.InUse())
		}
	})
}
