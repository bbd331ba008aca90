package scripttest

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestTheFieldsOfStatusAreDescribed(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guides/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, view := range []any{adminapi.ClusterStatus{}, adminapi.MemberStatus{}} {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(view)) {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && !strings.Contains(string(page), "`"+name+"`") {
				t.Errorf("docs/guides/cli.md does not describe %s of status -o json", name)
			}
		}
	}
}
