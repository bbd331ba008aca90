package workspace

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// A Purpose is what the result of an expansion is for.
type Purpose int

const (
	// AsClient expands every reference with the values of this machine.
	AsClient Purpose = iota

	// ForPackage expands for a server that the nodes install. The home directory is the private ${HOME}, and a
	// reference to this machine has no value. A value that an argument needs becomes a variable of the server.
	ForPackage

	// ForOutput retains every reference, because its value can be a secret.
	ForOutput
)

const (
	privateHome = "${HOME}"
	isLocal     = "refers to this machine, but the server runs on the nodes"
)

var (
	homeName = regexp.MustCompile(`^(HOME|USERPROFILE|userHome)$`)

	// scriptFlag precedes an argument that a shell splits into words.
	scriptFlag = regexp.MustCompile(`^(-[a-z]*c[a-z]*|//?[cCkK])$`)

	// machineName matches the variables that describe an editor, a login or a computer.
	machineName = regexp.MustCompile(`^(workspace\w*|cwd|execPath|extensionPath|(OLD)?PWD|INIT_CWD|CLAUDE_(PROJECT_DIR|PLUGIN_\w+)|` +
		`(?i:PATH|TMP|TEMP|TMPDIR|(LOCAL)?APPDATA|PROGRAM(FILES|DATA)|HOME(DRIVE|PATH))|XDG_\w+|USER|USERNAME|LOGNAME|UID|HOSTNAME|COMPUTERNAME|` +
		`SHELL|DISPLAY|SSH_AUTH_SOCK|VIRTUAL_ENV)$`)
)

// refersToMachine reports whether a variable has a meaning only on this machine: by its name, or because its
// value is a path here.
func (x *expander) refersToMachine(name string) bool {
	if machineName.MatchString(name) {
		return true
	}
	value := x.value(name)
	inHome := len(x.home) > 1 && strings.Contains(value+"/", x.home+"/")
	if inHome || strings.HasPrefix(value, "~/") {
		return true
	}
	if !filepath.IsAbs(value) || value == "/" {
		return false
	}
	_, err := os.Stat(value)
	return err == nil
}

// lookupForPackage is lookup for the purpose ForPackage.
func (x *expander) lookupForPackage(found, name string) (string, bool) {
	own, isOwn := x.own[name]
	switch {
	case homeName.MatchString(name):
		return privateHome, true
	case name == "/", name == "pathSeparator":
		return "/", true
	case isOwn && !x.byReference, isOwn && strings.Contains(own, privateHome): // only a sealed variable can be referred to
		return own, true
	case isOwn:
		return "${" + name + "}", true
	case x.refersToMachine(name):
		return "", false
	}
	value := x.value(name)
	if value == "" {
		return "", false
	}
	return x.insert(found, name, value), true
}

// insert returns the text that replaces found, which refers to a value of this machine. name is empty for a file.
func (x *expander) insert(found, name, value string) string {
	if x.inserted == nil {
		x.inserted = make(map[string]string)
	}
	x.inserted[value] = found
	if !x.byReference {
		return value
	}
	_, isTaken := x.own[name]
	if isTaken || record.ValidVariable(name) != nil {
		name = fmt.Sprint("IMPORTED_", len(x.added)+1)
	}
	x.added[name] = value
	return "${" + name + "}"
}

// isPublic reports whether the value of a package's variable will refer to the home, and so be stored unsealed.
func (x *expander) isPublic(value string) bool {
	trial := expander{Workspace: x.Workspace}
	expanded := trial.text(value, process)
	return strings.Contains(expanded, privateHome) || strings.HasPrefix(expanded, "~/")
}

// isSealedWhole reports whether an argument will look like a secret once it has its values. A node then seals all
// of it, which it cannot do for a password next to a reference.
func (x *expander) isSealedWhole(arg string, in field) bool {
	trial := expander{Workspace: x.Workspace, own: x.own}
	expanded := trial.text(arg, in)
	return !strings.Contains(expanded, "${") && redact.Text(expanded) != expanded
}

// Conceal returns text with the references in place of the values that the expansion has inserted. It ignores
// short values, which also occur in other words.
func (x *Expansion) Conceal(text string) string {
	const shortest = 8
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	var pairs []string
	for _, value := range slices.SortedFunc(maps.Keys(x.inserted), longestFirst) {
		if len(value) >= shortest {
			pairs = append(pairs, value, x.inserted[value])
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
