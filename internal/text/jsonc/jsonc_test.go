package jsonc

import (
	"strings"
	"testing"
)

func TestOnlyRealNestingCounts(t *testing.T) {
	open := strings.Repeat("[", maxDepth+1)
	for _, text := range []string{`"\"` + open + `"`, "// " + open + "\n1", "/*/ " + open + "*/1", "[" + strings.Repeat("{},", 2*maxDepth) + "]"} {
		if _, err := Parse([]byte(text)); err != nil {
			t.Errorf("%.20s: %v", text, err)
		}
	}
	for _, level := range []string{"[", `{"]":`, `["\\",`, "[/*]*/", "[/**/", "[//]\"\n"} {
		if _, err := Parse([]byte(strings.Repeat(level, maxDepth+1))); err == nil || !strings.Contains(err.Error(), "levels deep") {
			t.Errorf("%q: %v", level, err)
		}
	}
}
