//go:build unix

package main

import (
	"context"
	"path"
	"slices"
	"strings"
)

// A recipe is the text of the commands that make runs for a target.
type recipe string

func (r *runner) recipeOf(ctx context.Context, stage string) (recipe, error) {
	out, err := r.output(ctx, r.make, "--no-print-directory", "--dry-run", stage)
	return recipe(out), err
}

// patterns returns the relative package patterns that the recipe passes to go test, starting at the
// root of the repository.
func (rec recipe) patterns() (patterns []string) {
	for line := range strings.Lines(strings.ReplaceAll(string(rec), "\\\n", " ")) {
		dir := "."
		for command := range strings.SplitSeq(line, "&&") {
			words := strings.Fields(command)
			if len(words) == 2 && words[0] == "cd" {
				dir = path.Join(dir, words[1])
			}
			// If "test" is the first word, it is the shell's command.
			i := slices.Index(words, "test")
			if i <= 0 {
				continue
			}
			args := words[i+1:]
			if len(args) == 0 {
				args = []string{"."}
			}
			for _, arg := range args {
				if arg == "." || strings.HasPrefix(arg, "./") {
					patterns = append(patterns, path.Join(dir, arg))
				}
			}
		}
	}
	return patterns
}

// matches reports whether a package pattern includes dir.
func matches(pattern, dir string) bool {
	if path.Base(pattern) == "..." {
		return within(dir, path.Dir(pattern))
	}
	return dir == pattern
}

// within reports whether dir is parent or is below it.
func within(dir, parent string) bool {
	return parent == "." || dir == parent || strings.HasPrefix(dir, parent+"/")
}
