package compat

import (
	"strings"
	"testing"
	"testing/fstest"
)

const changelog = `# Changelog

### Upgrade steps

- **A duplicate has
  the exit code 5.** Check for that code.

### Other changes

- **Lists are faster.**
`

func TestDifferenceNeedsAnEntryAndAnUpgradeStep(t *testing.T) {
	const step = "# A comment\nstep A duplicate has the exit code 5.\n"
	const entry = "  script register /code\n"
	differs := map[string]string{"register /code": "was 0, and is 5"}
	for _, c := range []struct {
		name, list string
		found      map[string]string
		want       string // a part of the error, or "" for no error
	}{
		{"no difference", "", nil, ""},
		{"accepted", step + entry, differs, ""},
		{"no entry", step, differs, "script register /code\n\twas 0, and is 5"},
		{"entry for another path", step + "script register /out\n", differs, "was 0, and is 5"},
		{"entry of another kind", step + "example register /code\n", differs, "was 0, and is 5"},
		{"unused entry", step + entry, nil, `"script register /code" matches no difference`},
		{"unused entry of another kind", step + "example mcpraft status /code\n", nil, ""},
		{"no step", entry, differs, "must follow a step"},
		{"unknown step", "step A duplicate fails.\n" + entry, differs, "no upgrade step"},
		{"part of a step", "step A duplicate\n" + entry, differs, "no upgrade step"},
		{"step in another section", "step Lists are faster.\n" + entry, differs, "no upgrade step"},
		{"unknown kind", step + "register /code\n", differs, "must start with"},
	} {
		t.Run(c.name, func(t *testing.T) {
			list, err := Load(fstest.MapFS{
				"CHANGELOG.md": {Data: []byte(changelog)},
				ListFile:       {Data: []byte(c.list)},
			})
			if err == nil {
				err = list.Check(Script, c.found)
			}
			switch {
			case err == nil && c.want != "":
				t.Errorf("got no error, want %q", c.want)
			case err != nil && c.want == "":
				t.Errorf("got %v, want no error", err)
			case err != nil && !strings.Contains(err.Error(), c.want):
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestPartOfAComparisonAllowsUnusedEntries(t *testing.T) {
	list := List{Script: {"register /code"}}
	if err := list.CheckPart(Script, nil); err != nil {
		t.Error(err)
	}
}
