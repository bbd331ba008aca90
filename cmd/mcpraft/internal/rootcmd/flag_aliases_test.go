package rootcmd

import (
	"errors"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func TestReleasedFlagNamesSetTheStandardFlag(t *testing.T) {
	for _, c := range []struct{ line, flag, want string }{
		{"auth roles put r --may tools.call --permissions prompts.get", "permissions", "[tools.call,prompts.get]"},
		{"auth review --would-refuse", "would-deny", "true"},
		{"audit settings --keep-for 30d", "max-age", "30d"},
		{"audit settings --keep-bytes 20GiB", "max-size", "20GiB"},
		{"cluster cert issue n1 --valid 90d", "validity", "90d"},
		{"cluster cert secret --valid 90d", "validity", "90d"},
		{"limits put l --when-unsure refuse", "failure-mode", "refuse"},
		{"pitr restore --former-keys k", "previous-keys", "k"},
		{"snapshot restore --former-keys k", "previous-keys", "k"},
		{"upstreams cache crm --even-if-it-writes", "allow-mutating", "true"},
	} {
		a, _, _ := clitest.NewApp()
		cmd, rest, err := New(a).Find(strings.Fields(c.line))
		if err := errors.Join(err, cmd.ParseFlags(rest)); err != nil {
			t.Fatal(err)
		}
		if f := cmd.Flags().Lookup(c.flag); !f.Changed || f.Value.String() != c.want {
			t.Errorf("%s: --%s is %s (changed: %t), want %s", c.line, c.flag, f.Value, f.Changed, c.want)
		}
	}
}

func TestFlagAliasesAreCheckedLikeTheStandardFlag(t *testing.T) {
	a, _, _ := clitest.NewApp()
	for line, valid := range map[string]bool{
		"limits put l --when-unsure=":                            true,
		"limits put l --when-unsure allow --failure-mode refuse": false,
		"auth roles put r --may tools.call --may prompts.get":    true,
		"auth roles put r --may tools.call,":                     false,
	} {
		if err := checkCommandLine(a, New(a), strings.Fields(line)); (err == nil) != valid {
			t.Errorf("%s: error %v, want valid = %t", line, err, valid)
		}
	}
}
