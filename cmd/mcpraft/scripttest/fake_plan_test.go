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
