package shell

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

var (
	printableWords = []string{
		"", "crm__search", "auth0|5f7c", "a b", "it's", `"x"`, "$HOME", "$(echo x)", "`echo x`", "a;b", "a&b", "*", "~",
		"#x", "!x", "{a,b}", "[a]", `a\b`, `\`, "<x>", "=ls", "Müller", "--all",
	}
	unprintableWords = []string{
		"a\nb", "end\n", "\t", "\x1b[31m", "\x011", "\u009b", "\u202e", "\u00a0", "\xff", "\n'; echo x; '", "\n\\", "\r$(echo x)",
	}
)

// readBy returns the words that a shell reads in line.
func readBy(t *testing.T, shell, line string) []string {
	t.Helper()
	if _, err := exec.LookPath(shell); err != nil {
		prereq.Missing(t, "%v; install %s", err, shell)
	}
	out, err := exec.Command(shell, "-c", `printf '%s\0' `+line).Output()
	if err != nil {
		t.Fatalf("%s cannot read %s: %v", shell, line, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

func TestShellReadsTheSameWords(t *testing.T) {
	for shell, words := range map[string][]string{"sh": printableWords, "bash": slices.Concat(printableWords, unprintableWords)} {
		t.Run(shell, func(t *testing.T) {
			if got := readBy(t, shell, Join(words...)); !slices.Equal(got, words) {
				t.Errorf("got %q, want %q", got, words)
			}
		})
	}
}

func TestEscapedWordIsPrintableAndOneWordInAnyShell(t *testing.T) {
	for _, word := range unprintableWords {
		quoted := Quote(word)
		if got := readBy(t, "sh", quoted); len(got) != 1 || strings.ContainsFunc(quoted, needsEscape) {
			t.Errorf("Quote(%q) = %q, which sh reads as %q", word, quoted, got)
		}
	}
}

func TestOnlyWhatIsNeededIsAdded(t *testing.T) {
	for got, want := range map[string]string{
		Quote("user@server/crm-1:a=b,c"): "user@server/crm-1:a=b,c",
		Operands("crm", "a b"):           "crm 'a b'",
		Operands("crm", "--all"):         "-- crm --all",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
