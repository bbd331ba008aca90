package toolschema

import (
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func TestJSONArgumentsMustBeUnambiguous(t *testing.T) {
	a, _, _ := clitest.NewApp()
	for _, text := range []string{`{"a": 1, "a": 2}`, "{\"a\": \"M\xfcller\"}"} {
		_, objectErr := ReadObject(a, "--json", text, "")
		if _, err := ReadArguments(a, []string{"a:=" + text}, ""); err == nil || objectErr == nil {
			t.Errorf("%q: errors = %v, %v", text, objectErr, err)
		}
	}
}
