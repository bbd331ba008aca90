// Package compat decides which differences from the previous release are accepted. Only tests import it.
// Call [Load], and pass the differences that a comparison has found to [List.Check].
package compat

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// ListFile is the path of the accepted differences, from the root of the repository. The file describes its format.
const ListFile = "test/e2e/testdata/behavior/accepted.txt"

// A Kind names the comparison that finds a difference. It is the first word of an entry.
type Kind string

// These are the comparisons.
const (
	Script  Kind = "script"  // TestBehaviorMatchesThePreviousRelease
	Example Kind = "example" // TestExamples/previous-release
)

// A List has the names of the accepted differences of each kind.
type List map[Kind][]string

// UpgradeSteps returns the section "Upgrade steps" of a changelog as one line.
func UpgradeSteps(changelog string) string {
	_, steps, _ := strings.Cut(changelog, "\n### Upgrade steps\n")
	steps, _, _ = strings.Cut(steps, "\n#")
	return strings.Join(strings.Fields(steps), " ")
}

// Load reads the list of a repository. It returns an error if the changelog lacks the upgrade step of an entry.
func Load(repository fs.FS) (List, error) {
	changelog, err := fs.ReadFile(repository, "CHANGELOG.md")
	if err != nil {
		return nil, err
	}
	text, err := fs.ReadFile(repository, ListFile)
	if err != nil {
		return nil, err
	}
	steps := UpgradeSteps(string(changelog))
	list := List{}
	hasStep := false
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		word, rest, _ := strings.Cut(line, " ")
		switch kind := Kind(word); kind {
		case "step":
			if !strings.Contains(steps, "- **"+rest+"**") {
				return nil, fmt.Errorf("%s: no upgrade step in CHANGELOG.md starts with **%s**", ListFile, rest)
			}
			hasStep = true
		case Script, Example:
			if !hasStep {
				return nil, fmt.Errorf("%s: invalid line %q: must follow a step", ListFile, line)
			}
			list[kind] = append(list[kind], rest)
		default:
			return nil, fmt.Errorf("%s: invalid line %q: must start with step, %s or %s", ListFile, line, Script, Example)
		}
	}
	return list, nil
}

// Check returns an error for each difference that the list lacks, and for each entry of that kind that matches no
// difference. found has a description of each difference, by name.
func (l List) Check(kind Kind, found map[string]string) error {
	errs := []error{l.CheckPart(kind, found)}
	for _, name := range l[kind] {
		if _, ok := found[name]; !ok {
			errs = append(errs, fmt.Errorf("%s: the entry %q matches no difference; remove it", ListFile, string(kind)+" "+name))
		}
	}
	return errors.Join(errs...)
}

// CheckPart is like Check for a comparison that has run only in part, so it allows unused entries.
func (l List) CheckPart(kind Kind, found map[string]string) error {
	var report strings.Builder
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if !slices.Contains(l[kind], name) {
			description := strings.ReplaceAll(found[name], "\n", "\n\t")
			fmt.Fprintf(&report, "\n%s %s\n\t%s", kind, name, description)
		}
	}
	if report.Len() == 0 {
		return nil
	}
	return fmt.Errorf("results differ from the previous release; restore them, or add an upgrade step to CHANGELOG.md and these names to %s:%s", ListFile, &report)
}
