package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// fakeGo prints the file first, and on later runs the file second. It fails if its output has a failure.
const fakeGo = `cd "$0"; file=first; [ ! -e calls ] || file=second; echo "go test" "$@" >>calls; cat $file; ! grep -q FAIL $file`

func TestOnlyOrdinaryFailuresAreRerun(t *testing.T) {
	const (
		failure = "--- FAIL: TestA (0.01s)\n    --- FAIL: TestA/sub (0.00s)\n"
		end     = "FAIL\nFAIL\tm/a\t0.1s\nFAIL\n"
		pass    = "--- PASS: TestA (0.01s)\n    --- PASS: TestA/sub (0.00s)\nPASS\nok  \tm/a\t0.1s\n"
	)
	for name, tc := range map[string]struct {
		first, second string
		rerun, ok     bool
	}{
		"pass":            {pass, "", false, true},
		"flaky":           {failure + end, pass, true, true},
		"two failures":    {failure + end, failure + end, true, false},
		"then a skip":     {failure + end, strings.Replace(pass, "PASS", "SKIP", 1), true, false},
		"skipped subtest": {failure + end, strings.Replace(pass, "PASS: TestA/", "SKIP: TestA/", 1), true, false},
		"then a panic":    {failure + end, "panic: nil map\n" + pass, true, false},
		"no newline":      {"progress..." + failure + end, pass, true, true},
		"race":            {"WARNING: DATA RACE\n" + failure + end, pass, false, false},
		"panic of a node": {failure + "        panic: nil map\n" + end, pass, false, false},
		"runtime error":   {failure + "        fatal error: concurrent map writes\n" + end, pass, false, false},
		"violation":       {failure + "        VIOLATION: a call ran twice\n" + end, pass, false, false},
		"build error":     {"FAIL\tm/b [build failed]\n" + failure + end, pass, false, false},
		"killed test":     {failure + "signal: killed\nFAIL\tm/a\t0.1s\nFAIL\n", pass, false, false},
		"killed command":  {failure + "FAIL\nFAIL\tm/a\t0.1s\n", pass, false, false},
		"many failures":   {strings.Repeat(failure, maxTests+1) + end, pass, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for file, text := range map[string]string{"first": tc.first, "second": tc.second} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var out strings.Builder
			if err := run([]string{"sh", "-c", fakeGo, dir}, &out); (err == nil) != tc.ok {
				t.Errorf("run returned %v", err)
			}
			want := "go test -failfast=false\n"
			if tc.rerun {
				want += "go test -failfast=false -v -run ^(TestA)$\n"
			}
			if calls, err := os.ReadFile(filepath.Join(dir, "calls")); string(calls) != want {
				t.Errorf("the commands were %q (%v), want %q", calls, err, want)
			}
			if flaky := strings.Contains(out.String(), "\nFLAKY: TestA in m/a "); flaky != (tc.rerun && tc.ok) || !strings.HasPrefix(out.String(), tc.first) {
				t.Errorf("want the first output, and FLAKY only after a successful rerun:\n%s", &out)
			}
		})
	}
}
