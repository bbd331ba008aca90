package confine

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// dataLink is the link to the current version of a Kubernetes Secret, ConfigMap or projected volume:
//
//	..2026_01_01/key
//	..data -> ..2026_01_01
//	key -> ..data/key
//
// For an update, the kubelet writes a new directory, replaces the link and removes the old directory.
const dataLink = "..data"

// IsVolume reports whether dir is a Kubernetes volume, whose files only the kubelet writes.
func IsVolume(dir string) bool {
	_, err := os.Readlink(filepath.Join(dir, dataLink))
	return err == nil
}

// unversioned removes the version directories of volumes from a clean, absolute path, so that all
// versions of a file have one name. It does not use the file system, so it cannot race with an update.
func unversioned(path string) string {
	if !strings.Contains(path, "/..") {
		return path
	}
	return "/" + filepath.Join(slices.DeleteFunc(strings.Split(path, "/"), func(name string) bool { return strings.HasPrefix(name, "..") })...)
}

// GrantPath returns the form of an absolute path that a policy can list. The result has no symbolic
// links except for those of a Kubernetes volume, whose targets the next update removes.
func GrantPath(path string) (string, error) {
	target, err := currentTarget(path)
	if volume, _, versioned := strings.Cut(target, "/.."); versioned {
		if _, err := os.Readlink(volume + "/" + dataLink); err == nil {
			return unversioned(target), nil
		}
	}
	return target, err
}

// currentTarget resolves the links in path. It tries twice, because an update can remove the version
// that the first attempt has entered.
func currentTarget(path string) (string, error) {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target, nil
	}
	return filepath.EvalSymlinks(path)
}

// VolumeVersions returns the current version directories of the volumes that a program uses and that
// p grants only in part. Rules apply to inodes, so the program loses access to such a volume with
// each update. Call VolumeVersions before Start, and replace the process when the result changes.
//
// used lists the absolute paths that the program's command names. An update to an unrelated volume,
// such as a renewal of the node's certificate, must not restart every program.
func (p *Policy) VolumeVersions(used []string) (versions []string) {
	if p.Level == "" || p.Level == Off || Detect().ABI < abiMin {
		return nil
	}
	secret, granted, named := newExclusion(p.Protected.Secret), newExclusion(p.Read, p.Write), newExclusion(used, p.Read, p.Write)
	delete(named.paths, "/")
	split := maps.Clone(secret.parents)
	for dir := range granted.parents {
		split[dir] = split[dir] || !granted.covers(dir)
	}
	for _, dir := range slices.Sorted(maps.Keys(split)) {
		if !split[dir] || !named.leadsThrough(dir) && !named.covers(dir) {
			continue
		}
		if version, err := os.Readlink(filepath.Join(dir, dataLink)); err == nil && !secret.coversVolume(dir) {
			versions = append(versions, filepath.Join(dir, version))
		}
	}
	return versions
}

// coversVolume reports whether every file of the volume in dir is excluded.
func (e *exclusion) coversVolume(dir string) bool {
	all := true
	_ = fs.WalkDir(os.DirFS(filepath.Join(dir, dataLink)), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !e.covers(filepath.Join(dir, name)) {
			all = false
			return fs.SkipAll
		}
		return nil
	})
	return all
}
