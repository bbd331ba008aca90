package admin

import (
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestOtherNodesAskOnlyAboutThisOneAndChangeNothing(t *testing.T) {
	f := newFixture(t, solo.New(t))
	ask := func(operation string, r any) error {
		body, err := adminapi.EncodeRequest(r)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.api.Answer(t.Context(), operation, body)
		return err
	}
	here := adminapi.OfNode{Node: solo.Node}
	if err := ask("status", &adminapi.StatusRequest{OfNode: here}); err != nil {
		t.Errorf("status: %v", err)
	}
	for name, r := range map[string]any{
		"status":         &adminapi.StatusRequest{}, // not of this node: it would be asked in a circle
		"digest":         &adminapi.DigestRequest{Node: "n9"},
		"tokens.list":    &adminapi.TokensRequest{},
		"cluster.init":   &adminapi.InitClusterRequest{},
		"tokens.create":  &adminapi.CreateTokenRequest{},
		"is.not.there":   &adminapi.StatusRequest{OfNode: here},
		"cluster.status": &adminapi.ClusterStatusRequest{},
	} {
		if err := ask(name, r); fault.Of(err) != fault.Unsupported {
			t.Errorf("%s: %v, want it refused", name, err)
		}
	}
}
