package archive

import (
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

func TestAlertRulesNameMetricsOfTheArchiveThatExist(t *testing.T) {
	rules, err := os.ReadFile("../../../docs/samples/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`\bmcpraft_(wal|pitr|backup)_\w+`).FindAllString(string(rules), -1)
	if len(names) == 0 {
		t.Fatal("the rules name no metric")
	}
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.make(Options{PITR: PITR{Enabled: true}, Schedule: Schedule{After: snapshot.LevelDecode}})
		defer w.serve(a.Run, a.Rebase, a.Check)()
		w.write(10, 10)
		time.Sleep(5 * time.Minute)
		registry := prometheus.NewRegistry()
		registry.MustRegister(a)
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		exist := make(map[string]bool)
		for _, f := range families {
			exist[f.GetName()] = true
		}
		for _, name := range names {
			if !exist[name] {
				t.Errorf("%s does not exist", name)
			}
		}
	})
}
