package access

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A scriptedEvent is written at one time and becomes readable at a later time.
type scriptedEvent struct {
	id                string
	written, readable time.Duration
}

// scriptedLog returns an audit query function that also audits each query. The cluster's clock is an
// hour behind the caller's clock. trouble decides whether a query is incomplete or fails.
func scriptedLog(events []scriptedEvent, trouble func(elapsed time.Duration) ([]string, error)) func(context.Context, *adminapi.AuditRequest) (adminapi.AuditPage, adminapi.Info, error) {
	begun := time.Now()
	var polls []adminapi.AuditRow
	return func(_ context.Context, r *adminapi.AuditRequest) (page adminapi.AuditPage, info adminapi.Info, err error) {
		elapsed, zero := time.Since(begun), begun.Add(-time.Hour)
		if page.Missing, err = trouble(elapsed); err != nil {
			return page, info, err
		}
		all := slices.Clone(polls)
		for _, e := range events {
			if e.readable <= elapsed {
				all = append(all, adminapi.AuditRow{ID: e.id, Timestamp: zero.Add(e.written)})
			}
		}
		slices.SortStableFunc(all, func(a, b adminapi.AuditRow) int { return a.Timestamp.Compare(b.Timestamp) })
		if page.Items = slices.DeleteFunc(all, func(e adminapi.AuditRow) bool { return adminapi.TimeOf(e.Timestamp) < r.Since }); !r.Oldest {
			page.Items = page.Items[len(page.Items)-1:]
		}
		info.RequestID = fmt.Sprint("request-", len(polls))
		polls = append(polls, adminapi.AuditRow{
			ID: fmt.Sprint("poll-", len(polls)), Timestamp: zero.Add(elapsed), Action: "audit.read", Details: adminapi.AuditDetails{RequestID: info.RequestID},
		})
		return page, info, nil
	}
}

func TestFollowPrintsLateEventsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s = time.Second
		a, stdout, stderr := clitest.NewApp()
		a.Flags.Output = cli.FormatJSON
		f := &auditFollower{app: a, query: scriptedLog([]scriptedEvent{
			{"earlier", -5 * s, -5 * s},
			{"first", 2 * s, 2 * s},
			{"late", 3 * s, 45 * s},
			{"second", 4 * s, 4 * s},
			{"unavailable-node", 100 * s, 400 * s},
			{"during-failure", 510 * s, 510 * s},
		}, func(elapsed time.Duration) ([]string, error) {
			switch {
			case elapsed >= 100*s && elapsed < 400*s:
				return []string{"n2 is not responding"}, nil
			case elapsed >= 500*s && elapsed < 700*s:
				return nil, fault.New(fault.Unreachable, "cannot reach any node")
			}
			return nil, nil
		})}
		ctx, stop := context.WithTimeout(t.Context(), 800*s)
		defer stop()
		if err := f.run(ctx); err != nil {
			t.Fatal(err)
		}
		var got []string
		for line := range strings.Lines(stdout.String()) {
			var event adminapi.AuditRow
			if err := json.Unmarshal([]byte(line), &event); err != nil {
				t.Fatal(err)
			}
			got = append(got, event.ID)
		}
		if want := []string{"first", "second", "late", "unavailable-node", "during-failure"}; !slices.Equal(got, want) {
			t.Errorf("printed %v, want %v", got, want)
		}
		if strings.Count(stderr.String(), "\n") != 2 {
			t.Errorf("want one warning for each outage, got:\n%s", stderr)
		}
		if len(f.seen) > 200 {
			t.Errorf("%d IDs are retained", len(f.seen))
		}
	})
}

func TestFollowStopsRetrying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, _ := clitest.NewApp()
		f := &auditFollower{app: a, query: scriptedLog([]scriptedEvent{{id: "earlier"}}, func(elapsed time.Duration) ([]string, error) {
			if elapsed > 0 {
				return nil, fault.New(fault.Unreachable, "cannot reach any node")
			}
			return nil, nil
		})}
		ctx, stop := context.WithTimeout(t.Context(), 2*followTimeout)
		defer stop()
		if err := f.run(ctx); err == nil || !strings.Contains(fault.As(err).Hint, "--since") {
			t.Errorf("got %v, want an error with a hint to resume", err)
		}
	})
}
