// Package manifest reads configuration documents from YAML and JSON files, for the apply commands and
// for a node's state directory. Call [ReadFiles], then [Parse], then [Set.WithSecrets].
package manifest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Limits on the files of one path.
const (
	MaxBytes = adminapi.MaxApplyBytes
	maxFiles = 10_000 // directory entries visited
	maxDepth = 8      // levels of directories, which also ends a cycle of symbolic links
)

var extensions = []string{".yaml", ".yml", ".json"}

// A File holds documents.
type File struct {
	Name string // for messages
	Dir  string // the base of relative paths; "" is the working directory
	Data []byte
}

// ReadFiles returns the file at path or, for a directory, the YAML and JSON files below it in the
// order of their names. It ignores names that start with a dot, such as the internal directories of
// a Kubernetes volume and the backups of editors.
func ReadFiles(path string) ([]File, error) {
	var r reader
	if err := r.read(path, 0); err != nil {
		return nil, fault.New(fault.Invalid, "cannot read the documents: %v", err)
	}
	return r.files, nil
}

// ReadInput is like ReadFiles, but reads standard input if path is "-".
func ReadInput(a *cli.App, path string) ([]File, error) {
	if path != "-" {
		return ReadFiles(path)
	}
	data, err := a.ReadText(path, MaxBytes)
	if err != nil {
		return nil, fault.New(fault.Invalid, "cannot read the documents: %v", err)
	}
	return []File{{Name: cli.InputName(path), Data: data}}, nil
}

type reader struct {
	files          []File
	entries, bytes int
}

func (r *reader) read(path string, depth int) error {
	info, err := os.Stat(path)
	switch wanted := depth == 0 || slices.Contains(extensions, strings.ToLower(filepath.Ext(path))); {
	case err == nil && info.IsDir():
		return r.readDir(path, depth)
	case !wanted:
		return nil
	case err != nil:
		return err
	case depth > 0 && !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", path)
	}
	data, err := savedfile.Read(path, MaxBytes)
	if r.bytes += len(data); err == nil && r.bytes > MaxBytes {
		err = fmt.Errorf("the files exceed %d bytes at %s", MaxBytes, path)
	}
	r.files = append(r.files, File{Name: path, Dir: filepath.Dir(path), Data: data})
	return err
}

func (r *reader) readDir(path string, depth int) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	if r.entries += len(entries); r.entries > maxFiles || depth == maxDepth {
		return fmt.Errorf("%s exceeds the limit of %d entries in %d levels of directories", path, maxFiles, maxDepth)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			continue
		}
		if err := r.read(filepath.Join(path, e.Name()), depth+1); err != nil {
			return err
		}
	}
	return nil
}
