package workspace

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/mcpraft/mcpraft/internal/clientfile"
)

// maxValueFile limits the size in bytes of a file with a value or with variables.
const maxValueFile = 64 << 10

// value returns the value of a variable, or "" if it is unknown.
func (w *Workspace) value(name string) string {
	switch name {
	case "userHome":
		return w.home
	case "pathSeparator", "/":
		return string(filepath.Separator)
	}
	if w.Folder != "" {
		switch name {
		case "workspaceFolder", "workspaceRoot":
			return w.Folder
		case "workspaceFolderBasename":
			return filepath.Base(w.Folder)
		}
	}
	value := w.getenv(name)
	if value == "" && w.client == gemini && !w.Literal {
		return w.geminiVariables()[name]
	}
	return value
}

// geminiVariables returns the variables of the nearest .env file, the only one that Gemini CLI reads.
func (w *Workspace) geminiVariables() map[string]string {
	var dirs []string
	for dir, _ := w.Path("."); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		dirs = append(dirs, filepath.Join(dir, ".gemini"), dir)
	}
	for _, dir := range append(dirs, filepath.Join(w.home, ".gemini"), w.home) {
		if variables := dotEnv(dir); variables != nil {
			return variables
		}
	}
	return nil
}

// continueSecret returns the value of ${{ secrets.NAME }}, or "".
func (w *Workspace) continueSecret(name string) string {
	return cmp.Or(dotEnv(filepath.Join(w.home, ".continue"))[name], dotEnv(filepath.Join(w.Folder, ".continue"))[name], dotEnv(w.Folder)[name], w.getenv(name))
}

// dotEnv returns the variables of a directory's .env file, or nil if it cannot be read.
func dotEnv(dir string) map[string]string {
	text, err := readFile(filepath.Join(dir, ".env"), maxValueFile)
	if err != nil {
		return nil
	}
	return clientfile.Variables(text)
}

// fileValue returns the trimmed content of a file whose path is relative to the client's file.
func (w *Workspace) fileValue(path string) (string, error) {
	if path = w.expandHome(path); !filepath.IsAbs(path) {
		path = filepath.Join(w.dir, path)
	}
	text, err := readFile(path, maxValueFile)
	return strings.TrimSpace(string(text)), err
}
