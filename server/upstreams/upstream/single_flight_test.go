package upstream

import (
	"context"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
)

func TestSingleFlightRunsAgainAfterAPanic(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	var f singleFlight[int]
	_ = supervise.Contain(func() error {
		_, err := f.do(ctx, func() (int, error) { panic("a bug") })
		return err
	})
	if got, err := f.do(ctx, func() (int, error) { return 1, nil }); got != 1 || err != nil {
		t.Errorf("got %d, %v; want 1", got, err)
	}
}
