//go:build unix

package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// onDemand lists the directories whose tests are too slow or need too much for make check.
var onDemand = []string{"test/dist", "test/proof"}

// TestStagesSelectEveryTestByDirectory checks the recipes of this repository's stages.
func TestStagesSelectEveryTestByDirectory(t *testing.T) {
	t.Parallel()
	needPrograms(t)
	// MAKEFLAGS can override the lists of stages.
	env := slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "MAKEFLAGS=") })
	r := &runner{root: "../../..", env: env, make: "make"}
	stages, err := r.output(t.Context(), r.make, "--no-print-directory", "check-stages")
	must(t, err)

	byName := regexp.MustCompile(`[\s'"=]--?(test\.)?(run|skip|short)\b`)
	var patterns []string
	for stage := range strings.FieldsSeq(stages) {
		rec, err := r.recipeOf(t.Context(), stage)
		must(t, err)
		if flag := byName.FindString(string(rec)); flag != "" {
			t.Errorf("stage %s selects tests with %s: move the tests to their own directory", stage, flag[1:])
		}
		patterns = append(patterns, rec.patterns()...)
	}

	// The walk also makes go test repeat this test after a change to a makefile.
	dirs := map[string]bool{}
	must(t, fs.WalkDir(os.DirFS(r.root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && name != "." && (strings.HasPrefix(entry.Name(), ".") ||
			slices.Contains([]string{"bin", "dist", "jepsen/results"}, name) || slices.Contains([]string{"node_modules", "testdata"}, entry.Name())) {
			return fs.SkipDir
		}
		if strings.HasSuffix(name, "_test.go") {
			dirs[path.Dir(name)] = true
		}
		return nil
	}))
	for dir := range dirs {
		inStage := slices.ContainsFunc(patterns, func(p string) bool { return matches(p, dir) })
		isOnDemand := slices.ContainsFunc(onDemand, func(parent string) bool { return within(dir, parent) })
		if !inStage && !isOnDemand {
			t.Errorf("no stage runs the tests in %s: add the directory to a stage in the Makefile, or move it to test/proof", dir)
		}
		if inStage && isOnDemand {
			t.Errorf("a stage runs %s, which is on demand: remove the directory from the stage in the Makefile", dir)
		}
	}
}
