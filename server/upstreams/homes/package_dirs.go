package homes

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	maxPackageDirs = 32       // that are examined for each call
	maxDataFiles   = 8        // in each of them
	maxManifest    = 64 << 10 // bytes
)

// packageDirs follows the directories of the packages that npx has installed for an upstream. All users share them, and
// npx replaces them, so a server must store nothing there. The sandbox cannot prevent that, because npx runs in it.
type packageDirs struct {
	read bool
	dirs []packageDir
}

type packageDir struct {
	path  string
	info  fs.FileInfo
	names []string
	data  map[string]fs.FileInfo // the files that are neither code nor a log, by path
}

// notStored matches the names of code, its documentation and logs.
var notStored = regexp.MustCompile(`(?i)\.([cm]?[jt]s|map|md|log|rejected)$|^(license|package\.json$)`)

// check returns an error if a file has been added or changed since the last call, and renames that file so that no other user's
// process reads it. The first call only records the directories in the cache at root.
func (p *packageDirs) check(root string) (err error) {
	first := !p.read
	if p.read = true; !first && len(p.dirs) == 0 {
		return nil
	}
	packages, openErr := os.OpenRoot(root) // the server can create links in it
	if openErr != nil {
		return nil //nolint:nilerr // the upstream has no cache
	}
	defer packages.Close()
	if first {
		p.dirs = readPackageDirs(packages)
		return nil
	}
	for i, before := range p.dirs {
		info, statErr := packages.Stat(before.path)
		if statErr != nil || !os.SameFile(info, before.info) { // npx replaces a whole package
			continue
		}
		changed := !info.ModTime().Equal(before.info.ModTime())
		for path, old := range before.data {
			if now, err := packages.Stat(path); err == nil && (now.Size() != old.Size() || !now.ModTime().Equal(old.ModTime())) {
				changed = true
				_ = packages.Rename(path, path+".rejected") // another process may have done so
			}
		}
		if !changed {
			continue
		}
		now, _ := readPackageDir(packages, before.path)
		for _, name := range now.names {
			if path := filepath.Join(before.path, name); !slices.Contains(before.names, name) && filepath.Ext(name) != ".rejected" {
				_ = packages.Rename(path, path+".rejected") // another process may have done so
			}
		}
		p.dirs[i], _ = readPackageDir(packages, before.path)
		err = fault.New(fault.Unsupported, "the server has stored data in its own package, %s, which all users share and npx replaces", filepath.Join(root, before.path)).
			WithHint("use the server's variable or argument to select a path below ${HOME}; if the data is only a cache, set --local-files discard")
	}
	return err
}

func readPackageDirs(packages *os.Root) (dirs []packageDir) {
	var queue []string
	manifests, _ := fs.Glob(packages.FS(), "npm_config_cache/_npx/*/package.json") // the pattern is valid
	for _, path := range manifests {
		if info, err := packages.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxManifest {
			continue
		}
		var manifest struct{ Dependencies map[string]string }
		text, _ := packages.ReadFile(path)
		_ = json.Unmarshal(text, &manifest) // on error, it names no package
		for name := range manifest.Dependencies {
			queue = append(queue, filepath.Join(filepath.Dir(path), "node_modules", name))
		}
	}
	for i := 0; i < min(len(queue), maxPackageDirs); i++ {
		if dir, subdirs := readPackageDir(packages, queue[i]); dir.info != nil {
			dirs, queue = append(dirs, dir), append(queue, subdirs...)
		}
	}
	return dirs
}

func readPackageDir(packages *os.Root, path string) (dir packageDir, subdirs []string) {
	dir.path, dir.data = path, make(map[string]fs.FileInfo)
	dir.info, _ = packages.Stat(path)             // nil on error
	entries, _ := fs.ReadDir(packages.FS(), path) // the server cannot read it either
	for _, entry := range entries {
		if dir.names = append(dir.names, entry.Name()); entry.IsDir() && entry.Name() != "node_modules" {
			subdirs = append(subdirs, filepath.Join(path, entry.Name()))
		} else if file := filepath.Join(path, entry.Name()); entry.Type().IsRegular() && !notStored.MatchString(entry.Name()) && len(dir.data) < maxDataFiles {
			if info, err := packages.Stat(file); err == nil {
				dir.data[file] = info
			}
		}
	}
	return dir, subdirs
}
