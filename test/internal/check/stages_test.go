//go:build unix

package main

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// onDemand lists the directories whose tests are too slow or need too much for make check-all.
var onDemand = []string{"test/dist", "test/proof"}

// partsOfTestFull lists the stages of make check that test-full includes besides test.
var partsOfTestFull = []string{"integration", "examples", "allocations"}

// TestStagesSelectEveryTest checks the recipes of this repository's stages.
func TestStagesSelectEveryTest(t *testing.T) {
	t.Parallel()
	needPrograms(t)
	// MAKEFLAGS can override the lists of stages.
	env := slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "MAKEFLAGS=") })
	r := &runner{root: "../../..", env: env, make: "make"}
	stagesOf := func(level string) []string {
		out, err := r.output(t.Context(), r.make, "--no-print-directory", level+"-stages")
		must(t, err)
		return strings.Fields(out)
	}
	recipeOf := func(stage string) recipe {
		rec, err := r.recipeOf(t.Context(), stage)
		must(t, err)
		return rec
	}

	all := stagesOf("check-all")
	for _, stage := range stagesOf("check") {
		recipeOf(stage) // fails if make cannot expand it
		full := strings.TrimSuffix(stage, "-short") + "-full"
		if slices.Contains(partsOfTestFull, stage) {
			full = "test-full"
		}
		if !slices.Contains(all, stage) && !slices.Contains(all, full) {
			t.Errorf("make check-all lacks the stage %s: add it to a lane in the Makefile", stage)
		}
	}
	partial := regexp.MustCompile(`[\s'"=]--?(test\.)?(run|skip|short)\b`)
	var complete []string
	for _, stage := range slices.DeleteFunc(all, func(stage string) bool { return stage == "crash" }) {
		rec := recipeOf(stage)
		if flag := partial.FindString(string(rec)); flag != "" {
			t.Errorf("stage %s selects tests with %s: move the tests to their own directory", stage, flag[1:])
		}
		complete = append(complete, rec.patterns()...)
	}

	unit := recipeOf("test").patterns()
	integration := recipeOf("integration").patterns()
	crash := recipeOf("crash")
	for dir, files := range testFiles(t, r.root) {
		isOnDemand := slices.ContainsFunc(onDemand, func(parent string) bool { return within(dir, parent) })
		isSuite := within(dir, "jepsen") || dir == "server" || dir == "cmd/mcpraft/scripttest"
		switch inStage := includes(complete, dir); {
		case !inStage && !isOnDemand:
			t.Errorf("no stage runs the tests in %s: add the directory to a stage in the Makefile, or move it to test/proof", dir)
		case inStage && isOnDemand:
			t.Errorf("a stage runs %s, which is on demand: remove the directory from the stage in the Makefile", dir)
		case isSuite && !includes(integration, dir):
			t.Errorf("make integration omits %s: correct OWN_STAGE in the Makefile", dir)
		case !isSuite && !within(dir, "test") && !includes(unit, dir):
			t.Errorf("make test omits the product package %s: correct SUITES in the Makefile", dir)
		}
		for _, name := range failpointTests(t, files) {
			if !includes(crash.patterns(), dir) || !regexp.MustCompile(`[(|]`+name+`[|)]`).MatchString(string(crash)) {
				t.Errorf("the stage crash omits %s in %s: correct FAILPOINTS or CRASH_FILES in the Makefile", name, dir)
			}
		}
	}
}

// TestSlowTestsIncludeNoRequiredTest checks the list of tests that make check omits. Conformance, the checks
// against releases and the tests in the table of guarantees must run in make check.
func TestSlowTestsIncludeNoRequiredTest(t *testing.T) {
	t.Parallel()
	const root = "../../.."
	list, err := os.ReadFile(filepath.Join(root, "test", "make", "slow-tests.txt"))
	must(t, err)
	guarantees, err := os.ReadFile(filepath.Join(root, "test", "docs", "guarantees.md"))
	must(t, err)
	required := regexp.MustCompile(`Conformance|StoredData|Release|Upgrade`)

	exists := make(map[string]bool)
	for dir, files := range testFiles(t, root) {
		if !within(dir, "test/e2e") {
			continue
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			must(t, err)
			for _, match := range testFunction.FindAllSubmatch(text, -1) {
				exists[string(match[1])] = true
			}
		}
	}

	for line := range strings.Lines(string(list)) {
		name := strings.TrimSuffix(line, "\n")
		switch {
		case name == "" || strings.HasPrefix(name, "#"):
		case !exists[name]:
			t.Errorf("test/e2e has no test %q: remove it from slow-tests.txt", name)
		case required.MatchString(name) || strings.Contains(string(guarantees), "`"+name+"`"):
			t.Errorf("%s must run in make check: remove it from slow-tests.txt", name)
		}
	}
}

func includes(patterns []string, dir string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return matches(p, dir) })
}

// testFiles returns the paths of the test files in each directory below root. The walk also makes go test
// repeat the test after a change to a makefile.
func testFiles(t *testing.T, root string) map[string][]string {
	files := make(map[string][]string)
	must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && name != "." && (strings.HasPrefix(entry.Name(), ".") ||
			slices.Contains([]string{"bin", "dist", "jepsen/results"}, name) || slices.Contains([]string{"node_modules", "testdata"}, entry.Name())) {
			return fs.SkipDir
		}
		if strings.HasSuffix(name, "_test.go") {
			files[path.Dir(name)] = append(files[path.Dir(name)], filepath.Join(root, name))
		}
		return nil
	}))
	return files
}

var (
	failpointTag = regexp.MustCompile(`^//go:build.*[ (]failpoint`)
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)`)
)

// failpointTests returns the tests in files that need the build tag failpoint.
func failpointTests(t *testing.T, files []string) (names []string) {
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		if failpointTag.Match(text) {
			for _, m := range testFunction.FindAllSubmatch(text, -1) {
				names = append(names, string(m[1]))
			}
		}
	}
	return names
}
