package catalog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestRefreshListsAgainAndSkipsTheBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStory(t)
		defer s.end()
		s.register(t, "a", "x")
		refresh := func(wantFailure string, wantTools int) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 2*listEvery)
			defer cancel()
			failure, err := s.leader.Refresh(ctx, "a")
			synctest.Wait()
			if tools := s.tools(t); err != nil || failure != wantFailure || len(tools) != wantTools {
				t.Fatalf("got %q, %v and tools %v; want %q and %d tools", failure, err, tools, wantFailure, wantTools)
			}
		}
		s.fakes.change("a", func(f *fakeServer) { f.tools = append(f.tools, "y") })
		refresh("", 2)

		down := rejection("429", time.Hour)
		s.fakes.change("a", func(f *fakeServer) { f.down = down })
		refresh(reason(down), 2)
		s.resign()
		s.lead(t, t.Context(), 1) // inherits the backoff
		defer s.resign()
		refresh(reason(down), 2)
		s.fakes.change("a", func(f *fakeServer) { f.down, f.tools = nil, []string{"z"} })
		refresh("", 1)

		if _, err := s.leader.Refresh(t.Context(), "unknown"); fault.Of(err) != fault.Unavailable {
			t.Errorf("an upstream without a watcher: %v", err)
		}
	})
}
