package rootcmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

func checkWords(words ...string) error {
	a, _, _ := clitest.NewApp()
	return checkCommandLine(a, New(a), words)
}

func TestEveryFlagIsChecked(t *testing.T) {
	a, _, stderr := clitest.NewApp()
	root, exists := New(a), make(map[string]bool)
	clitest.WalkCommands(root, func(cmd *cobra.Command) {
		exists[cmd.CommandPath()], exists[cmd.Name()] = true, true
		var flags []*pflag.Flag
		if cmd.HasParent() {
			cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { flags = append(flags, f) })
		}
		for _, f := range flags {
			exists[f.Name] = true
			flag := "--" + f.Name + "="
			kind := f.Value.Type()
			_, repeatable := f.Value.(pflag.SliceValue)
			for misuse, applies := range map[string]bool{
				flag:                      !slices.Contains(clearableFlags, f.Name) && !strings.Contains(f.Usage, "empty:"),
				flag + ",":                kind == "stringSlice",
				flag + "010":              strings.Contains(kind, "int"),
				flag + "1 " + flag + "2":  !repeatable,
				flag + "corp#a\u200blice": strings.HasPrefix(kind, "string") && slices.Contains(nameFlags, f.Name) && cmd.CommandPath() != "mcpraft auth revoke",
			} {
				line := cmd.CommandPath() + " " + misuse
				if !applies || line == "mcpraft auth roles put --when=" {
					continue
				}
				before := len(stderr.String())
				err := checkCommandLine(a, root, strings.Fields(line)[1:])
				harmless := slices.Contains(readCommands, cmd.Name()) || slices.Contains(harmlessFlags, f.Name)
				harmless = harmless && (misuse != flag || !strings.Contains(kind, "int"))
				if warned := len(stderr.String()) > before; warned != harmless || (err == nil) != harmless {
					t.Errorf("%q: warned = %v, error = %v", line, warned, err)
				}
			}
		}
	})
	for _, name := range slices.Concat(readCommands, harmlessFlags, clearableFlags, nameFlags, nameCommands, verbatimCommands) {
		if !exists[name] {
			t.Errorf("there is no flag or command %q", name)
		}
	}
}

func TestMisleadingCommandLinesAreRejected(t *testing.T) {
	for line, want := range map[string]string{
		"auth grant user corp#a --on ,":                             "empty item",
		"auth roles put r --on ''":                                  "must not be empty",
		"token create t --role user@":                               "empty item",
		"status --context ''":                                       "must not be empty",
		"cache clear ''":                                            "argument 1",
		"auth block 'corp#eve '":                                    "stray space",
		"auth block 'corp# eve'":                                    "stray space",
		"auth block 'corp#eve\u00a0'":                               "U+00A0",
		"auth block corp#eve,corp#bob":                              "one name",
		"auth grant user corp#a --on resource/crm/a,resource/crm/b": "one name",
		"auth roles put r --except resource/crm/a,crm__delete":      "one name",
		"virtual put v --resources files/file:///a,files/file:///b": "one name",
	} {
		if err := checkWords(clitest.SplitWords(line)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", line, err, want)
		}
	}
}

func TestMeaningfulCommandLinesAreAccepted(t *testing.T) {
	for _, line := range []string{
		"auth grant user 'group:corp#CN=Sales Team,OU=Köln' --on 'server/a, server/b' --on resource/crm/geo:1,2",
		"auth block 'corp#eve ' --force",
		"auth unblock 'corp#eve '",
		"auth revoke user 'corp#eve ' --on resource/crm/a,resource/crm/b",
		"virtual put v --title '' --prompts '' --tools 'a__b, a__c'",
		"token roles t --role ''",
		"offline status --data-dir ''",
		"snapshot restore --latest-backup --into '' --node '' --cluster-id ''",
		"keys kit create kit --passphrase-file ''",
		"cluster cert issue n1 --out ''",
		"token create t --role user@server/a,resource/a/b",
		"limits put l --limit 0 --limit 0 --per ''",
		"status -o json -o yaml",
		"upstreams add a -- program --flag ''",
		"tools call a__b note=",
		"audit hash ''",
		"registry ls tool --prefix '' --limit 5 --limit 6",
		"upstreams set a --request-timeout 5s --request-timeout 6s",
	} {
		if err := checkWords(clitest.SplitWords(line)...); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}
