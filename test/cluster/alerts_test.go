package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

var (
	commandOfMcpraft = regexp.MustCompile("`mcpraft ([^`]+)`")
	subcommand       = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

// TestEachAlertSaysWhatToDo looks for the commands that alerts name in the help of mcpraft, and
// for a unit test in which the alert fires.
func TestEachAlertSaysWhatToDo(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		read := func(name string) string { return clustertest.ReadRepoFile(t, "docs/samples/"+name) }
		tests := read("alerts_test.yaml") + read("alerts_days_test.yaml")
		for _, rule := range strings.Split(read("alerts.yaml"), "- alert: ")[1:] {
			name, _, _ := strings.Cut(rule, "\n")
			name, _, _ = strings.Cut(name, " ")
			if !strings.Contains(rule, " summary: ") || !strings.Contains(rule, " action: ") {
				t.Errorf("%s does not say what is wrong and what to do", name)
			}
			if !strings.Contains(tests, `alertname="`+name+`", alertstate="firing"`) && !strings.Contains(tests, "alertname: "+name+"\n") {
				t.Errorf("no test in docs/samples makes %s fire", name)
			}
			for _, m := range commandOfMcpraft.FindAllStringSubmatch(rule, -1) {
				words := strings.Fields(m[1])
				end := slices.IndexFunc(append(words, ""), func(word string) bool { return !subcommand.MatchString(word) })
				help, _, _ := clustertest.RunCLI(t, t.TempDir(), append(slices.Clone(words[:end]), "--help")...)
				for _, want := range append(words[end:], "mcpraft "+strings.Join(words[:end], " ")+" ") {
					if (strings.HasPrefix(want, "-") || strings.HasPrefix(want, "mcpraft")) && !strings.Contains(help, want) {
						t.Errorf("%s names %q, whose help has no %q", name, m[1], want)
					}
				}
			}
		}
	})
}
