package scripttest

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
)

// TestAuditSaysWhoChangedWhat changes a limit at a real node, and asks as an auditor does.
func TestAuditSaysWhoChangedWhat(t *testing.T) {
	t.Parallel()
	file, addr := clitest.WriteNode(t, false)
	defer startServer(t, file)()
	run := func(line string) string {
		t.Helper()
		a, stdout, stderr := clitest.NewApp()
		a.Getenv = func(name string) string {
			return map[string]string{"MCPRAFT_ADDR": addr, "MCPRAFT_TOKEN": clitest.Token, "XDG_CONFIG_HOME": t.TempDir()}[name]
		}
		if code := rootcmd.Execute(t.Context(), a, clitest.SplitWords(line)[1:]); code != 0 {
			t.Fatalf("%s: exit %d\n%s%s", line, code, stdout, stderr)
		}
		return stdout.String()
	}
	run("mcpraft limits put crm --limit 100 --window 1m")
	run("mcpraft limits put crm --limit 50")
	run("mcpraft limits rm crm")
	var changes []string
	for id := range strings.FieldsSeq(run("mcpraft audit ls -q --on limit/crm")) {
		if strings.HasPrefix(id, "s-") {
			changes = append(changes, id)
		}
	}
	if len(changes) != 3 {
		t.Fatalf("%d changes of the limit have rows, want 3: %v", len(changes), changes)
	}
	if shown := run("mcpraft audit show " + changes[1]); !strings.Contains(shown, "100 -> 50") || !strings.Contains(shown, "mcpraft#bootstrap") {
		t.Errorf("the row does not say who changed what:\n%s", shown)
	}
	if shown := run("mcpraft audit show " + changes[0]); !strings.Contains(shown, "removed:") {
		t.Errorf("the row does not say that it was removed:\n%s", shown)
	}
	clitest.Eventually(t, "the lookups have rows", func() bool {
		return strings.Contains(run("mcpraft audit ls --on limit/crm --action limits.show"), "limits.show")
	})
	if settings := run("mcpraft audit settings --max-age 30d --calls=false"); !strings.Contains(settings, "30d") || !strings.Contains(settings, "no (only configuration changes") {
		t.Errorf("the settings are:\n%s", settings)
	}
	if rows := run("mcpraft audit export --since 1h"); strings.Count(rows, "\n") < 5 || !strings.Contains(rows, `"action":"audit.put_settings"`) {
		t.Errorf("the export has:\n%s", rows)
	}
	run("mcpraft audit erase --user mcpraft#bootstrap --yes")
	clitest.Eventually(t, "the node has also erased the events from its chain", func() bool {
		left := run("mcpraft audit ls --on limit/crm --until " + time.Now().Add(time.Hour).Format(time.RFC3339) + " --action limits.put")
		return !strings.Contains(left, "limits.put")
	})
}
