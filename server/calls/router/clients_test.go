package router

import (
	"os"
	"strings"
	"testing"
)

func TestEveryAdaptationIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Adaptations to clients")
	section, _, _ = strings.Cut(section, "\n## ")
	for product := range adaptations {
		if !strings.Contains(section, "`"+product+"`") {
			t.Errorf("docs/reference/compatibility.md does not list the adaptation for %s", product)
		}
	}
}
