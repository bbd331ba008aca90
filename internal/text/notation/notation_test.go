package notation

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestDurationsAreReadBackAsWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := Duration(rapid.Int64Min(0).Draw(t, "ns"))
		var got Duration
		if err := got.UnmarshalText([]byte(want.String())); err != nil || got != want {
			t.Fatalf("%q reads as %v (%v), want %d", want, got, err, want)
		}
	})
}

// What time.ParseDuration takes was taken by flags and requests before there was this parser.
func TestGoDurationsAreReadAsGoReadsThem(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := time.Duration(rapid.Int64Min(-1<<62).Draw(t, "ns"))
		if got, err := ParseDuration(want.String()); err != nil || got != want {
			t.Fatalf("%q reads as %v (%v)", want, got, err)
		}
	})
	for _, in := range []string{"0", "+5s", ".5s", "1.s", "1h0m", "-1.5h", "100us", "1µs", "1μs"} {
		want, err := time.ParseDuration(in)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ParseDuration(in); err != nil || got != want {
			t.Errorf("%q reads as %v (%v), want %v", in, got, err, want)
		}
	}
}

func TestSizesAreReadBackAsWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := Size(rapid.Int64Min(0).Draw(t, "bytes"))
		var got Size
		if err := got.UnmarshalText([]byte(want.String())); err != nil || got != want {
			t.Fatalf("%q reads as %v (%v), want %d", want, got, err, want)
		}
	})
}

func TestDurationNotation(t *testing.T) {
	for in, want := range map[string]time.Duration{
		"0s": 0, "0": 0, "250ms": 250 * time.Millisecond, "1h30m": 90 * time.Minute, "7d": 7 * day, "1d12h": 36 * time.Hour, "1.5h": 90 * time.Minute,
		"2w": 14 * day, "10 minutes": 10 * time.Minute, "1 day 6 hours": 30 * time.Hour, "0.5d": 12 * time.Hour, "7D": 7 * day, " 30 Sec ": 30 * time.Second,
	} {
		var d Duration
		if err := d.UnmarshalText([]byte(in)); err != nil || d.Std() != want {
			t.Errorf("%q = %v (%v), want %v", in, d, err, want)
		}
	}
	for _, in := range []string{"", " ", "7", "1.5", "d", "-1d", "1d-1h", "1d+1h", "99999999999d", "s", "1d2", "NaN", "inf", "5M", "1.2.3s", ".s", "1e3s", "7 fortnights"} {
		var d Duration
		if err := d.UnmarshalText([]byte(in)); err == nil {
			t.Errorf("%q = %v, want an error", in, d)
		}
	}
}

func TestSizeNotation(t *testing.T) {
	for in, want := range map[string]int64{
		"0B": 0, "512B": 512, "64KiB": 64 << 10, "256 MiB": 256 << 20, "4GiB": 4 << 30, "1TiB": 1 << 40,
		"0.5GiB": 512 << 20, "1.5KiB": 1536, "512Mi": 512 << 20, "4gib": 4 << 30, "1b": 1,
	} {
		var s Size
		if err := s.UnmarshalText([]byte(in)); err != nil || s.Bytes() != want {
			t.Errorf("%q = %v (%v), want %d", in, s, err, want)
		}
	}
	for _, in := range []string{"", "B", "1", "-1B", "+1B", "0.3KiB", "1MB", "1k", "1G", "1PiB", "9999999999TiB", "1 2B", "0x10B", "1/2KiB"} {
		var s Size
		if err := s.UnmarshalText([]byte(in)); err == nil {
			t.Errorf("%q = %v, want an error", in, s)
		}
	}
}

func TestTimeNotation(t *testing.T) {
	now := time.Date(2026, 12, 21, 3, 34, 10, 0, time.FixedZone("", 2*60*60))
	want := time.Date(2026, 12, 21, 1, 34, 10, 0, time.UTC)
	for _, in := range []string{
		"2026-12-21T01:34:10Z", "2026-12-21 01:34:10Z", "2026-12-21 01:34:10+00:00", "2026-12-21T03:34:10+0200", "2026-12-21 03:34:10 +0200",
		"2026-12-21t03:34:10+02", "2026-12-20T20:34:10-05:00", "2026-12-21 01:34:10 UTC", "2026-12-21T01:34:10.000Z", "2026-12-21T01:34:10,000Z",
		"Mon Dec 21 01:34:10 UTC 2026", "Mon, 21 Dec 2026 03:34:10 +0200", "Mon, 21 Dec 2026 01:34:10 GMT", "Mon Dec 21 03:34:10 2026 +0200", "21/Dec/2026:01:34:10 +0000",
		"@1797816850", "now", " 0s ago ",
	} {
		if got, err := ParseTime(in, now); err != nil || !got.Equal(want) {
			t.Errorf("%q = %v (%v), want %v", in, got, err, want)
		}
	}
	for in, want := range map[string]time.Time{
		"2026-12-21T01:34Z": want.Add(-10 * time.Second), "2026-12-21 03:34+02:00": want.Add(-10 * time.Second),
		"10 minutes ago": want.Add(-10 * time.Minute), "1d6h ago": want.Add(-30 * time.Hour), "2026-12-21T01:34:10.25Z": want.Add(250 * time.Millisecond),
	} {
		if got, err := ParseTime(in, now); err != nil || !got.Equal(want) {
			t.Errorf("%q = %v (%v), want %v", in, got, err, want)
		}
	}
	for in, hint := range map[string]string{
		"2026-12-21 01:34:10": "2026-12-21T01:34:10Z for UTC or 2026-12-21T01:34:10+02:00 for",
		"2026-12-21":          "2026-12-21T00:00:00Z for UTC",
		"ago":                 "10m ago", "yesterday": "not a time", "12/21/2026 01:34Z": "not a time", "": "not a time", "2026-13-21T01:34:10Z": "not a time", "@": "not a time",
	} {
		if got, err := ParseTime(in, now); err == nil || !strings.Contains(err.Error(), hint) {
			t.Errorf("%q = %v (%v), want an error with %q", in, got, err, hint)
		}
	}
}
