package sdks

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestMain(m *testing.M) { procs.Main(m) }
