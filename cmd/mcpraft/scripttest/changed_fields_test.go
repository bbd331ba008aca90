package scripttest

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// runAtOnce runs command lines concurrently. All of them must succeed.
func (w *way) runAtOnce(lines ...string) {
	var commands sync.WaitGroup
	for _, line := range lines {
		commands.Go(func() {
			if verdict, output := w.execute(strings.Fields(line)...); verdict != 0 {
				w.t.Errorf("%s: exit %d\n%s", line, verdict, output)
			}
		})
	}
	commands.Wait()
}

func TestConcurrentCommandsRetainEachOthersChanges(t *testing.T) {
	t.Parallel()
	w := startWay(t, "the CLI", (*way).runCommand)
	w.runAtOnce("limits put l --limit 1 --window 1m", "guardrails put g --on * --action block")

	wanted := map[string]string{
		"limits put l --limit 77":                     `"limit":77`,
		"limits put l --per tool":                     `"per":["tool"]`,
		"guardrails put g --observe":                  `"observe":true`,
		"guardrails put g --description why":          `"description":"why"`,
		"virtual put v --tools crm__search":           `tool/crm/search`,
		"virtual put v --prompts crm__greeting":       `prompt/crm/greeting`,
		"token roles agent --add user@server/a":       `server/a`,
		"token roles agent --add user@server/b":       `server/b`,
		"auth roles put first --on server/c":          `server/c`,
		"auth roles put second --on server/d":         `server/d`,
		"audit settings --when-full drop":             `"when_full":"drop"`,
		"audit settings --usage totals":               `"usage":"totals"`,
		"sessions settings set --max-total 7000":      `"max_total":7000`,
		"sessions settings set --max-per-principal 9": `"max_per_principal":9`,
	}
	var lines []string
	for line := range wanted {
		lines = append(lines, line)
	}
	w.runAtOnce(lines...)

	export := w.export().String()
	for line, text := range wanted {
		if !strings.Contains(export, text) {
			t.Errorf("%s was lost:\n%s", line, export)
		}
	}
}

func TestANewDocumentReplacesThatOfAListing(t *testing.T) {
	t.Parallel()
	w := startWay(t, "the CLI", (*way).runCommand)
	file := filepath.Join(w.dir, "server.json")
	for _, fields := range []string{`"version":"1.0.0","title":"Former"`, `"version":"1.1.0"`} {
		document := `{"name":"com.example/crm","description":"Customers",` + fields + `}`
		must(t, os.WriteFile(file, []byte(document), 0o600))
		w.runAtOnce("listings put crm --document " + file)
	}
	if export := w.export().String(); strings.Contains(export, "Former") {
		t.Errorf("the listing retains a member of its former document:\n%s", export)
	}
}
