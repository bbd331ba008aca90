package access

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

func TestTimesWithoutAZoneAreLocal(t *testing.T) {
	zone := time.FixedZone("JST", 9*3600)
	now := time.Date(2026, 12, 2, 10, 0, 0, 0, zone)
	for want, flags := range map[string]auditFlags{
		"2 09:58 to 2 10:08": {around: "10:03"},
		"1 12:45 to 1 12:55": {around: "12:50"},
		"2 09:00 to 2 11:00": {since: "9:00", until: "11:00"},
		"1 23:00 to 2 01:00": {since: "23:00", until: "01:00"},
		"1 11:00 to 1 12:00": {since: "11:00", until: "12:00"},
		"1 00:00 to 2 09:00": {since: "2026-12-01", until: "1h"},
		"1 09:00 to 1 12:30": {since: "2026-12-01T00:00Z", until: "2026-12-01 12:30"},
	} {
		var notes strings.Builder
		a := new(cli.App)
		a.Stderr = &notes
		since, until, err := flags.period(a, now)
		got := since.Time().In(zone).Format("2 15:04") + " to " + until.Time().In(zone).Format("2 15:04")
		if err != nil || got != want || !strings.Contains(notes.String(), "JST") {
			t.Errorf("got %s, %v and %q, want %s", got, err, notes.String(), want)
		}
	}
}
