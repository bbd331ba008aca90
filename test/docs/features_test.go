package docs

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

func isFeaturePage(name string) bool {
	dir, file := path.Split(name)
	return (dir == "docs/guides/" || dir == "docs/operations/") && file != "README.md"
}

func TestAFeatureHasOnePage(t *testing.T) {
	pages := readAll(t, ".md")
	for name := range pages {
		twin := "docs/reference/" + path.Base(name)
		if _, found := pages[twin]; found && isFeaturePage(name) && twin != "docs/reference/cli.md" { // cli.md is generated
			t.Errorf("%s and %s have the same name; merge them, with the task first", name, twin)
		}
	}
}

var (
	// releaseName matches a release such as 0.5, and a cluster version, which also identifies a release. It
	// excludes longer numbers, such as addresses and the versions of other programs.
	releaseName = regexp.MustCompile(`(?:^|[^\w.])(0\.[1-9]\d*|[Cc]luster\s+version\s+\d+)(?:$|[^\w.%]|\.\s|\.$)`)
	quantity    = regexp.MustCompile(`\d\.\d+\s+(?:[mµn]?s|seconds|CPUs|cores|[KMG]i?B)\b`)
)

// namedReleases returns the releases that the prose of a page names.
func namedReleases(page string) (names []string) {
	for _, omitted := range []*regexp.Regexp{codeBlock, codeSpan, link, quantity} {
		page = omitted.ReplaceAllString(page, " ")
	}
	for _, m := range releaseName.FindAllStringSubmatch(page, -1) {
		names = append(names, m[1])
	}
	return names
}

func TestFeaturePagesNameNoRelease(t *testing.T) {
	for name, page := range readAll(t, ".md") {
		if names := namedReleases(page); len(names) > 0 && isFeaturePage(name) && name != "docs/operations/upgrade.md" {
			t.Errorf("%s names the releases %q; move that history to the changelog or the upgrade notes, or put a value in a code span", name, names)
		}
	}
}

func TestNamedReleasesIgnoresOtherNumbers(t *testing.T) {
	for text, want := range map[string]string{
		"Releases up to 0.4 ignore it.":            "0.4",
		"It is new in 0.10.":                       "0.10",
		"The Registry API v0.1 is supported.":      "",
		"0.5, or [0.6](../releases/0.6.md).":       "0.5 0.6",
		"It needs cluster version 4.":              "cluster version 4",
		"The cluster version rises.":               "",
		"Allow 10.0.0.1, 127.0.0.1 and 0.0.0.0.":   "",
		"It takes 0.5 s on 0.7\nCPUs, or 0.1%.":    "",
		"Set `sample: 0.1`, and use mcp-go 0.9.1.": "",
	} {
		if got := strings.Join(namedReleases(text), " "); got != want {
			t.Errorf("found %q in %q, want %q", got, text, want)
		}
	}
}
