package approval

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestLargeResponseConfirmsANotification(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, strings.Repeat("x", maxNotifyResponse+1))
	}))
	defer server.Close()
	a := New(Config{Replica: solo.New(t), Link: record.ApprovalID.String, Transport: server.Client().Transport})
	if err := a.notify(t.Context(), &receiver{Guardrail: new(record.Guardrail), address: server.URL}, new(record.Approval)); err != nil {
		t.Error(err)
	}
}
