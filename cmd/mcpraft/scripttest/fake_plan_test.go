package scripttest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// planImport responds to the dry run of an import. It denies the upstream named denied.
func planImport(r *http.Request) (any, error) {
	var spec adminapi.ApplySpec
	if err := json.NewDecoder(r.Body).Decode(&spec); err != nil {
		return nil, err
	}
	for i, d := range spec.Documents {
		switch {
		case !spec.DryRun || strings.Trim(d.Secret, "x \n") != "":
			return nil, fault.New(fault.Invalid, "the request writes or has a secret")
		case d.Name == "denied":
			return nil, fault.At(fmt.Sprintf("documents[%d]: upstream denied", i), fault.New(fault.Forbidden, "permission denied"))
		}
	}
	return adminapi.Plan{}, nil
}

// previewWithoutRunners responds to a preview. It rejects every package, and finds no consequences.
func previewWithoutRunners(r *http.Request) (any, error) {
	var request struct{ Body adminapi.UpstreamSpec }
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return nil, err
	}
	if request.Body.Package == "" {
		return adminapi.Preview{}, nil
	}
	rejection := fault.New(fault.Unsupported, "no runner allows the package %s", request.Body.Package).
		WithHint("add it to the packages of a runner in the nodes' configuration")
	return adminapi.Preview{Rejection: new(adminapi.ErrorOf(rejection, ""))}, nil
}
