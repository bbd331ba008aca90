package packages

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A build of a source distribution installs tools such as setuptools, which no requirement of the lock file names. A
// later release of such a tool can break the build, so comments in the lock file limit their versions.

const (
	buildPrefix      = "# build: "
	buildConstraints = "build-constraints.txt"
	buildCache       = "cache"
)

var (
	buildLimit = regexp.MustCompile(`(?m)^` + buildPrefix + `(\w[\w.-]*[<=]=[\w.!]+)$`)
	distInfo   = regexp.MustCompile(`^(\w[\w.]*)-([\w.!]+)\.dist-info$`)
	number     = regexp.MustCompile(`\d+`)
)

// lockBuilds returns the comments for the lock file in w, or nothing if it needs only wheels.
func lockBuilds(ctx context.Context, w *workspace, step string) ([]byte, error) {
	if w.hasSecrets() { // nothing is built
		return nil, nil
	}
	install := []string{"pip", "install", "--requirements", pypiLock, "--no-deps", "--target", "built", "--python", w.runtime.Path, "--cache-dir", buildCache}
	err := uv(ctx, w, step, append(install, "--dry-run", "--no-build", "--quiet")...)
	if _, needsBuild := errors.AsType[*exitError](err); !needsBuild {
		return nil, err
	}
	if err := uv(ctx, w, step, install...); err != nil {
		return nil, err
	}
	versions := cachedVersions(w.FS())
	var comments []byte
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		comments = fmt.Appendf(comments, "%s%s%s\n", buildPrefix, name, limitOf(versions[name]))
	}
	return comments, nil
}

// cachedVersions returns the versions of each wheel that uv has unpacked, for a build or for the installation.
func cachedVersions(workspace fs.FS) map[string][]string {
	versions := make(map[string][]string)
	dirs, _ := fs.Glob(workspace, buildCache+"/archive-*/*/*.dist-info") // the pattern is valid
	for _, dir := range dirs {
		match := distInfo.FindStringSubmatch(path.Base(dir))
		if match == nil {
			continue
		}
		name, version := strings.ToLower(match[1]), match[2]
		if !slices.Contains(versions[name], version) {
			versions[name] = append(versions[name], version)
		}
	}
	return versions
}

// limitOf returns the specifier that allows versions, and nothing later. Only an exact one accepts a yanked release.
func limitOf(versions []string) string {
	if len(versions) == 1 {
		return "==" + versions[0]
	}
	return "<=" + slices.MaxFunc(versions, func(a, b string) int { return slices.Compare(numbersOf(a), numbersOf(b)) })
}

func numbersOf(version string) (numbers []int) {
	for _, text := range number.FindAllString(version, -1) {
		n, _ := strconv.Atoi(text) // on overflow, it is the largest number
		numbers = append(numbers, n)
	}
	return numbers
}

// writeBuildConstraints writes the limits in the comments of a lock file as a file for uv.
func writeBuildConstraints(w *workspace, lock []byte) error {
	var limits []byte
	for _, match := range buildLimit.FindAllSubmatch(lock, -1) {
		limits = fmt.Appendf(limits, "%s\n", match[1])
	}
	return w.WriteFile(buildConstraints, limits, 0o600)
}
