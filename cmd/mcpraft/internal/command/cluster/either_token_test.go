package cluster

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestEitherTokenFollowsTheTokenOfTheNode(t *testing.T) {
	var accepted atomic.Value
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Header.Get("Authorization") != fmt.Sprint("Bearer ", accepted.Load()) {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error": {"code": "unauthenticated", "message": "unknown token"}}`)
			return
		}
		fmt.Fprint(w, `{"node": "n1"}`)
	}))
	defer node.Close()
	client, err := newEitherToken(0, cli.Target{Token: "new"}, "old", []string{node.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, token := range []string{"old", "new", "old", "other"} {
		accepted.Store(token)
		if _, _, err := client.Status(t.Context(), &adminapi.StatusRequest{}); fault.Of(err) != map[string]fault.Kind{"other": fault.Unauthenticated}[token] {
			t.Errorf("with the token %s: %v", token, err)
		}
	}
}
