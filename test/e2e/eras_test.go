package e2e

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

func TestAProgramOfTheModernEraServesClientsOfBoth(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	fixture.CheckBothEras(c, startWithProgram(c, fakes.StartCounted(t).URL+"/mcp", modernVariable+"=1"))
}
