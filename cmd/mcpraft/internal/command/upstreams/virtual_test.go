package upstreams

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func TestTheFileInTheHelpIsAVirtualServer(t *testing.T) {
	a, _, _ := clitest.NewApp()
	_, example, _ := strings.Cut(newVirtualPutCommand(a).Long, "\n\n")
	example, _, _ = strings.Cut(example, "\n\n")
	path := filepath.Join(t.TempDir(), "support.yaml")
	if err := os.WriteFile(path, []byte(example), 0o600); err != nil {
		t.Fatal(err)
	}
	v, _, err := readVirtual(a, path)
	if err != nil {
		t.Fatal(err)
	}
	if v.Name != "support" || len(v.Items) != 3 || v.Items[1].As != "open_ticket" {
		t.Errorf("it is read as %+v", v)
	}
}
