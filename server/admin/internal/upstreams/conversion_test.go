package upstreams

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestConversionRunsAlone(t *testing.T) {
	var h Handlers
	h.conversions.TryTake(1)
	r := &adminapi.ConvertOpenAPIRequest{Document: "openapi: 3.0.0"}
	if _, _, err := h.convertOpenAPI(t.Context(), nil, r); fault.Of(err) != fault.Overloaded || !strings.Contains(err.Error(), "already converting") {
		t.Errorf("a concurrent request got %v", err)
	}
}
