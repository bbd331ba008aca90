// Rerun runs a go test command, and runs its failed tests once more. It is for suites with real processes
// or a browser, which depend on the speed of the machine.
//
// Usage:
//
//	rerun go test [flags] packages
//
// If the tests pass the second time, rerun prints "FLAKY: " and the name of each test, and exits with 0.
// make check repeats those lines in its summary. A race report, a panic, a violated guarantee and a failure
// outside a test are final, because a fault that occurs once is still a fault.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// maxTests limits the tests of a rerun. More failures than that have a common cause.
const maxTests = 3

var (
	// final matches the reports of the race detector, the runtime, a node that has recovered from a panic,
	// and clustertest.Violation.
	final         = regexp.MustCompile(`DATA RACE|\bpanic(ked)?\b|fatal error:|SIG(SEGV|BUS|ILL|ABRT):|VIOLATION`)
	testResult    = regexp.MustCompile(`--- (PASS|FAIL): (\S+) \(`) // it can follow output that has no newline
	packageResult = regexp.MustCompile(`^(?:ok  |FAIL)\t(\S+)`)
)

// A test is a test or subtest of a package.
type test struct{ pkg, name string }

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: rerun go test [flags] packages")
		os.Exit(2)
	}
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(command []string, out io.Writer) error {
	command = append(slices.Clone(command), "-failfast=false") // otherwise some tests might never run
	output, err := execute(command, out)
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		return err
	}
	failed, err := rerunnable(output)
	if err != nil {
		return fmt.Errorf("cannot rerun the tests: %w; fix the failure above", err)
	}
	var names []string
	for _, t := range topLevel(failed) {
		names = append(names, t.name)
	}
	fmt.Fprintf(out, "Running %s again.\n", strings.Join(names, ", "))
	output, err = execute(slices.Concat(command, []string{"-v", "-run", "^(" + strings.Join(names, "|") + ")$"}), out)
	passed := testsWith("PASS", output) // a test that skips itself has not passed
	if err != nil || final.MatchString(output) || slices.ContainsFunc(failed, func(t test) bool { return !slices.Contains(passed, t) }) {
		return errors.New("the rerun did not pass either; fix the failures above")
	}
	for _, t := range topLevel(failed) {
		fmt.Fprintf(out, "FLAKY: %s in %s failed once and then passed\n", t.name, t.pkg)
	}
	return nil
}

// execute runs a command. It copies the output to out, and also returns it.
func execute(command []string, out io.Writer) (string, error) {
	var output strings.Builder
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout = io.MultiWriter(out, &output)
	cmd.Stderr = cmd.Stdout
	err := cmd.Run()
	return output.String(), err
}

// rerunnable returns the failed tests in the output of go test, or the reason why the failure is final.
func rerunnable(output string) ([]test, error) {
	if report := final.FindString(output); report != "" {
		return nil, fmt.Errorf("the output contains %q", report)
	}
	failed := testsWith("FAIL", output)
	finished := false // a test binary prints FAIL only after it has run all tests
	for line := range strings.Lines(output) {
		if m := packageResult.FindStringSubmatch(line); m != nil && strings.HasPrefix(line, "FAIL") {
			if !finished || !slices.ContainsFunc(failed, func(t test) bool { return t.pkg == m[1] }) {
				return nil, fmt.Errorf("%s failed outside a test", m[1])
			}
		}
		finished = line == "FAIL\n"
	}
	switch {
	case len(failed) == 0 || !finished: // go test also ends with FAIL, unless it was killed
		return nil, errors.New("the command failed outside a test")
	case len(topLevel(failed)) > maxTests:
		return nil, fmt.Errorf("%d tests failed, and the limit is %d", len(topLevel(failed)), maxTests)
	}
	return failed, nil
}

// topLevel returns tests without the subtests.
func topLevel(tests []test) []test {
	return slices.DeleteFunc(slices.Clone(tests), func(t test) bool { return strings.Contains(t.name, "/") })
}

// testsWith returns the tests that have the given result in the output of go test.
func testsWith(result, output string) (tests []test) {
	var names []string
	for line := range strings.Lines(output) {
		if m := testResult.FindStringSubmatch(line); m != nil && m[1] == result {
			names = append(names, m[2])
		} else if m := packageResult.FindStringSubmatch(line); m != nil {
			for _, name := range names {
				tests = append(tests, test{m[1], name})
			}
			names = nil
		}
	}
	return tests
}
