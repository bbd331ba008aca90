package browser

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

func TestARESTAPIInABrowser(t *testing.T) {
	nodejs.InBrowser(t, "openapi.mjs")
}
