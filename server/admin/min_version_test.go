package admin

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// member is the observer of a node that has a cluster.
type member struct{ *observer }

func (member) Status() adminapi.Status { return adminapi.Status{ClusterID: "02"} }

func TestOperationsBelowMinVersion(t *testing.T) {
	replica := solo.NewAt(t, fsm.MinVersion-1)
	f := newFixture(t, replica)
	for _, hasCluster := range []bool{false, true} {
		exempt := []adminapi.Op{adminapi.OpInitCluster, adminapi.OpAddMember, adminapi.OpDrainMember, adminapi.OpRemoveMember, adminapi.OpDecommissionMember}
		if hasCluster {
			f.api.cluster.Observer = member{f.observer}
		} else {
			exempt = append(exempt, adminapi.OpReloadConfig, adminapi.OpTestDestination)
		}
		for name, rt := range f.api.routes {
			stub := *rt
			stub.Do = func(context.Context, *operation.Call, operation.Request) (any, adminapi.Info, error) {
				return nil, adminapi.Info{}, nil
			}
			_, _, err := f.api.execute(t.Context(), &operation.Call{Route: &stub, Caller: tester, Body: []byte{0xa0}}) // an empty CBOR map
			if !rt.Op.Write || slices.Contains(exempt, rt.Op.Op) {
				if err != nil {
					t.Errorf("%s: %v", name, err)
				}
			} else if err == nil || fault.As(err).Message != fault.As(replica.VersionErr()).Message {
				t.Errorf("%s: got %v, want the error of the version", name, err)
			}
		}
	}
}

func TestHoldEndsAndStateIsReadBelowMinVersion(t *testing.T) {
	replica := solo.NewAt(t, 1)
	f := newFixture(t, replica)
	hold := "/v1/registry/resource/" + url.PathEscape(record.VersionHoldKey)
	replica.Must(t, thisNode, &fsm.RegisterEntry{Entry: record.Entry{Type: record.TypeResource, Key: record.VersionHoldKey}})
	const documents = `"documents":[{"kind":"upstream","name":"a","spec":{"url":"https://a.example/mcp"}}]}`
	for _, c := range []struct {
		request, body string
		status        int
	}{
		{"GET /v1/cluster/status", "", http.StatusOK},
		{"GET /v1/upstreams?consistency=any", "", http.StatusOK},
		{"GET /v1/users", "", http.StatusOK},
		{"GET /v1/usage", "", http.StatusOK},
		{"GET /v1/export", "", http.StatusOK},
		{"GET /v1/snapshot?consistency=any", "", http.StatusOK},
		{"POST /v1/apply", `{"dry_run":true,` + documents, http.StatusOK},
		{"POST /v1/apply", `{` + documents, http.StatusServiceUnavailable},
		{"DELETE /v1/registry/resource/other", "", http.StatusServiceUnavailable},
		{"DELETE /v1/registry/tool/" + url.PathEscape(record.VersionHoldKey), "", http.StatusServiceUnavailable},
		{"DELETE " + hold, "", http.StatusOK},
		{"GET " + hold, "", http.StatusNotFound},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if got := f.do(t, method, path, c.body); got.Code != c.status {
			t.Errorf("%s: got %d %.200s, want %d", c.request, got.Code, got.Body, c.status)
		}
	}
	if got := f.do(t, http.MethodDelete, "/v1/upstreams/a", "", "Authorization", "Bearer wrong"); got.Code != http.StatusUnauthorized {
		t.Errorf("with a wrong token: %d %s", got.Code, got.Body)
	}
}
