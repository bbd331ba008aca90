package approval

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// A fakeCluster has no blocks and no names, and ignores alarms.
type fakeCluster struct{ raftnode.Replica }

func (fakeCluster) Raise(_, _ string)                                           {}
func (fakeCluster) Now() time.Time                                              { return time.Now() }
func (fakeCluster) Clear(string)                                                {}
func (fakeCluster) IsBlocked(*exchange.Caller) bool                             { return false }
func (fakeCluster) Names(*fsm.View, record.Principal, string) map[string]string { return nil }
func (fakeCluster) Link(id record.ApprovalID) string                            { return id.String() }

func newApprovals(t *testing.T, transport http.RoundTripper) *Approvals {
	c := fakeCluster{solo.New(t)}
	return New(c, hashKeys{}, c, nil, transport, nil, Config{})
}

func TestLargeResponseConfirmsANotification(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, strings.Repeat("x", maxNotifyResponse+1))
	}))
	defer server.Close()
	a := newApprovals(t, server.Client().Transport)
	if err := a.notify(t.Context(), &receiver{Guardrail: new(record.Guardrail), address: server.URL}, new(record.Approval)); err != nil {
		t.Error(err)
	}
}
