package backup

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A gap that was recorded is known: the cluster said so when it was made. Everything
// else that is missing is damage.
func TestTheVerdictOfAVerification(t *testing.T) {
	damage := []adminapi.PITRDamage{{Object: "v1/x/wal/y", Problem: "it is cut", Hint: "what to do"}}
	gap := func(reason string) []adminapi.PITRGap {
		return []adminapi.PITRGap{{Reason: "recorded", Text: "indexes 1 to 4"}, {Reason: reason, Text: "indexes 5 to 9"}}
	}
	for _, c := range []struct {
		name string
		v    adminapi.PITRVerification
		want fault.Kind
		says string
	}{
		{"nothing is wrong", adminapi.PITRVerification{Segments: 3}, 0, ""},
		{"an archive that is empty", adminapi.PITRVerification{}, 0, ""},
		{"a recorded gap", adminapi.PITRVerification{Gaps: gap("recorded")}, 0, ""},
		{"damage", adminapi.PITRVerification{Damage: damage}, fault.Integrity, "damaged or missing objects: 1"},
		{"damage and a recorded gap", adminapi.PITRVerification{Damage: damage, Gaps: gap("recorded")}, fault.Integrity, "objects: 1"},
		{"a segment is missing", adminapi.PITRVerification{Gaps: gap("missing")}, fault.Integrity, "indexes 5 to 9"},
		{"the end is missing", adminapi.PITRVerification{Gaps: gap("tip")}, fault.Integrity, "indexes 5 to 9"},
		{"no backup to start from", adminapi.PITRVerification{Gaps: gap("no_backup")}, fault.Integrity, "indexes 5 to 9"},
	} {
		err := verificationError(c.v)
		if fault.Of(err) != c.want || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v, want %v saying %q", c.name, err, c.want, c.says)
		}
		if err != nil && fault.As(err).Hint == "" {
			t.Errorf("%s: nothing is said of what to do", c.name)
		}
	}
}
