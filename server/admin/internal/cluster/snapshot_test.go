package cluster

import (
	"net/http"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestConcurrentSnapshotsAreLimited(t *testing.T) {
	var h Handlers
	for range maxSaves {
		h.saves.TryTake(maxSaves)
	}
	_, _, err := h.snapshot(t.Context(), nil, new(adminapi.SnapshotRequest))
	if e := fault.As(err); e == nil || e.Kind.Status() != http.StatusServiceUnavailable || e.RetryAfter != time.Minute {
		t.Errorf("beyond the limit: %+v", e)
	}
}
