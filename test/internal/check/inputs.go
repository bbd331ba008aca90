//go:build unix

package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// programs lists the external programs that stages and their tests run.
var programs = []string{
	"bash", "cc", "chromium", "gcc", "git", "ip", "make", "mvn", "nft", "node", "npm", "prometheus", "promtool",
	"redis-server", "sh", "softhsm2-util", "strace", "/usr/bin/java", "/usr/bin/javac", "/usr/bin/python3",
}

// ignoredVariables matches the environment variables that are not inputs. Most differ between two
// terminals. Make also exports each assignment in MAKEFLAGS as a variable.
var ignoredVariables = []string{
	"_", "ALL", "COLUMNS", "LINES", "MAKEFLAGS", "MAKEOVERRIDES", "MAKE_TERM*", "OLDPWD", "SHLVL", "SSH_*",
	"STY", "TERM_SESSION_ID", "TMUX*", "WINDOW*", "XDG_SESSION_*",
}

// inputs holds digests of everything that can change the result of a stage.
type inputs struct {
	content string
	// times covers the modification times, which reveal an edit that was undone while the stage ran.
	times string
	// directories covers the modification times of the files' directories. They reveal a file that was added
	// and removed again, which can be an input or an ignored file.
	directories string
}

// differs reports whether an input has certainly changed.
func (in inputs) differs(other inputs) bool {
	return in.content != other.content || in.times != other.times
}

// everyStage makes inputsOf include all files.
const everyStage = ""

func (r *runner) inputsOf(ctx context.Context, stage string) (inputs, error) {
	content, times, directories := sha256.New(), sha256.New(), sha256.New()
	if err := r.describeMachine(ctx, content); err != nil {
		return inputs{}, err
	}
	files, err := r.files(ctx)
	if err != nil {
		return inputs{}, err
	}
	if stage != everyStage && !slices.Contains(r.wholeTree, stage) {
		rec, err := r.recipeOf(ctx, stage)
		if err != nil {
			return inputs{}, err
		}
		patterns := rec.patterns()
		files = slices.DeleteFunc(files, func(name string) bool { return !isInput(name, patterns) })
	}
	if binary := r.getenv("MCPRAFT_BINARY"); binary != "" {
		files = append(files, binary)
	}
	for _, name := range files {
		if err := r.describeFile(name, content, times); err != nil {
			return inputs{}, err
		}
		if info, err := os.Stat(filepath.Join(r.root, path.Dir(name))); err == nil {
			fmt.Fprintln(directories, info.ModTime().UnixNano())
		}
	}
	return inputs{fmt.Sprintf("%x\n", content.Sum(nil)), fmt.Sprintf("%x", times.Sum(nil)), fmt.Sprintf("%x", directories.Sum(nil))}, nil
}

// files returns the names of the tracked and untracked files that Git does not ignore.
func (r *runner) files(ctx context.Context) ([]string, error) {
	out, err := r.output(ctx, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	names := strings.FieldsFunc(out, func(c rune) bool { return c == 0 })
	for _, name := range names {
		// Git does not list the files of a nested repository or a linked directory.
		if info, statErr := os.Stat(filepath.Join(r.root, name)); statErr == nil && info.IsDir() && err == nil {
			err = fs.WalkDir(os.DirFS(r.root), path.Clean(name), func(name string, entry fs.DirEntry, err error) error {
				if err == nil && entry.IsDir() && entry.Name() == ".git" {
					return fs.SkipDir
				}
				names = append(names, name)
				return err
			})
		}
	}
	slices.Sort(names) // Git lists untracked files first, so git add would change the order
	return slices.Compact(names), err
}

// isInput reports whether a file can affect a stage that tests the packages in patterns. Only the
// tests and test data of other directories cannot. A suite can share the test data of its parent
// directories and of the harnesses.
func isInput(name string, patterns []string) bool {
	if before, _, ok := strings.Cut("/"+name, "/testdata/"); ok {
		owner := path.Join(".", before)
		return within(owner, "test/internal") ||
			slices.ContainsFunc(patterns, func(p string) bool { return matches(p, owner) || within(p, owner) })
	}
	return !strings.HasSuffix(name, "_test.go") ||
		slices.ContainsFunc(patterns, func(p string) bool { return matches(p, path.Dir(name)) })
}

// describeFile writes a file's name, mode and digest to content, and its modification time to times.
func (r *runner) describeFile(name string, content, times io.Writer) error {
	file := name
	if !filepath.IsAbs(file) {
		file = filepath.Join(r.root, name)
	}
	if target, err := os.Readlink(file); err == nil {
		fmt.Fprintf(content, "link %q %q\n", name, target)
	}
	info, err := os.Stat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // deleted, but still in the index
	} else if err != nil || info.IsDir() {
		return err
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	fmt.Fprintf(content, "file %q %v %x\n", name, info.Mode(), sha256.Sum256(data))
	fmt.Fprintln(times, info.ModTime().UnixNano())
	return nil
}

// describeMachine writes the inputs that are outside the working tree.
func (r *runner) describeMachine(ctx context.Context, w io.Writer) error {
	fmt.Fprintln(w, "user", os.Geteuid())
	for _, args := range [][]string{
		append(strings.Fields(r.goTool), "env"),
		{"uname", "-srm"},
		{"git", "rev-parse", "--is-shallow-repository"},
	} {
		out, err := r.output(ctx, args...)
		if err != nil {
			return err
		}
		for line := range strings.Lines(out) {
			if !strings.HasPrefix(line, "GOGCCFLAGS=") { // it names a new temporary directory each time
				fmt.Fprint(w, line)
			}
		}
	}
	for _, entry := range slices.Sorted(slices.Values(r.env)) {
		name, _, _ := strings.Cut(entry, "=")
		if !slices.ContainsFunc(ignoredVariables, func(pattern string) bool { ok, _ := path.Match(pattern, name); return ok }) {
			fmt.Fprintf(w, "variable %q\n", entry)
		}
	}
	// An upgrade changes a program's size or time, which are faster to read than its version.
	for _, name := range programs {
		if file, err := exec.LookPath(name); err == nil {
			info, err := os.Stat(file)
			if err != nil {
				return err
			}
			fmt.Fprintf(w, "program %q %d %d\n", file, info.Size(), info.ModTime().UnixNano())
		}
	}
	return nil
}
