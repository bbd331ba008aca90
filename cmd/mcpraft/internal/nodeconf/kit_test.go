package nodeconf

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func TestPassphraseThatIsNotTextOnlyOpensAKit(t *testing.T) {
	const words = "caf\xe9 au lait, s'il vous pla\xeet"
	kit, err := seal.NewKit()
	if err != nil {
		t.Fatal(err)
	}
	text, err := kit.Format(words)
	k := KitFlags{File: filepath.Join(t.TempDir(), "kit"), passphraseFile: filepath.Join(t.TempDir(), "words")}
	if err := errors.Join(err, os.WriteFile(k.File, text, 0o600), os.WriteFile(k.passphraseFile, []byte(words+"\r\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	a, _, stderr := clitest.NewApp()
	if _, err := k.Open(a); err != nil || !strings.Contains(stderr.String(), "not valid UTF-8") {
		t.Errorf("Open: %v, with the warning %q", err, stderr)
	}
	if _, err := k.NewPassphrase(a); err == nil || !strings.Contains(err.Error(), "not valid UTF-8") {
		t.Errorf("NewPassphrase: %v", err)
	}
}
