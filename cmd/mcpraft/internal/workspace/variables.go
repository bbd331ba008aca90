package workspace

import (
	"cmp"
	"errors"
	"path/filepath"

	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// maxValueFile limits the size in bytes of a file with a value or with variables.
const maxValueFile = 64 << 10

// value returns the value of a variable, or "" if it is unknown.
func (x *expander) value(name string) string {
	switch name {
	case "userHome":
		return x.home
	case "pathSeparator", "/":
		return string(filepath.Separator)
	}
	if x.Folder != "" {
		switch name {
		case "workspaceFolder", "workspaceRoot":
			return x.Folder
		case "workspaceFolderBasename":
			return filepath.Base(x.Folder)
		}
	}
	value := x.getenv(name)
	if value == "" && x.client == gemini && x.Purpose != ForOutput {
		return x.geminiVariables(name)[name]
	}
	return value
}

// geminiVariables returns the variables of the nearest .env file, the only one that Gemini CLI reads.
func (x *expander) geminiVariables(wanted string) map[string]string {
	var dirs []string
	for dir, _ := x.Path("."); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		dirs = append(dirs, filepath.Join(dir, ".gemini"), dir)
	}
	for _, dir := range append(dirs, filepath.Join(x.home, ".gemini"), x.home) {
		if variables := x.dotEnv(dir, wanted); variables != nil {
			return variables
		}
	}
	return nil
}

// continueSecret returns the value of ${{ secrets.NAME }}, or "".
func (x *expander) continueSecret(name string) string {
	return cmp.Or(x.dotEnv(filepath.Join(x.home, ".continue"), name)[name], x.dotEnv(filepath.Join(x.Folder, ".continue"), name)[name], x.dotEnv(x.Folder, name)[name], x.getenv(name))
}

// dotEnv returns the variables of a directory's .env file, or nil if it cannot be read. It reports
// invalid text and an unclear value of wanted, because another file could supply a different secret.
func (x *expander) dotEnv(dir, wanted string) map[string]string {
	path := filepath.Join(dir, ".env")
	text, err := readFile(path, maxValueFile)
	if invalid, ok := errors.AsType[*savedfile.Error](err); ok && x.Purpose != ForOutput {
		x.report(Placeholder{Text: path, Problem: "cannot be read: " + invalid.Error()})
	}
	if err != nil {
		return nil
	}
	variables, unclear := clientfile.Variables(text)
	for _, line := range unclear {
		if (line.Name == wanted || line.Name == "") && x.Purpose != ForOutput {
			x.report(Placeholder{Text: path, Problem: "cannot be read: " + line.Error()})
			break
		}
	}
	return variables
}

// fileValue returns the trimmed content of a file whose path is relative to the client's file.
func (w *Workspace) fileValue(path string) (string, error) {
	if path = w.expandHome(path); !filepath.IsAbs(path) {
		path = filepath.Join(w.dir, path)
	}
	text, err := readFile(path, maxValueFile)
	if err != nil {
		return "", err
	}
	return savedfile.ValueOf(string(text))
}
