package serverentry

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A launcher is a command that downloads a package and runs it.
type launcher struct {
	program    string
	subcommand []string
	registry   string
	flags      map[string]string // the long name of each flag that a Launch can express

	readsAllFlags bool // flags after the package are also its own, up to --
	namesInWith   bool // the package is one of --with
}

var (
	npmFlags  = map[string]string{"-p": "--package", "--package": "--package"}
	pipxFlags = map[string]string{"--spec": "--package", "--with": "--with", "--python": "--python"}
	uvFlags   = map[string]string{
		"--from": "--package", "-w": "--with", "--with": "--with", "-p": "--python", "--python": "--python", "--prerelease": "--prerelease",
	}
)

// equivalentLaunchers lists the commands that a Launch can replace.
var equivalentLaunchers = []launcher{
	{program: "npx", registry: record.RegistryNPM, flags: npmFlags},
	{program: "npm", subcommand: []string{"exec"}, registry: record.RegistryNPM, flags: npmFlags, readsAllFlags: true},
	{program: "npm", subcommand: []string{"x"}, registry: record.RegistryNPM, flags: npmFlags, readsAllFlags: true},
	{program: "bunx", registry: record.RegistryNPM, flags: npmFlags},
	{program: "bun", subcommand: []string{"x"}, registry: record.RegistryNPM, flags: npmFlags},
	{program: "pnpx", registry: record.RegistryNPM, flags: npmFlags},
	{program: "pnpm", subcommand: []string{"dlx"}, registry: record.RegistryNPM, flags: npmFlags},
	{program: "yarn", subcommand: []string{"dlx"}, registry: record.RegistryNPM, flags: npmFlags},
	{program: "uvx", registry: record.RegistryPyPI, flags: uvFlags},
	{program: "uv", subcommand: []string{"tool", "run"}, registry: record.RegistryPyPI, flags: uvFlags},
	{program: "uv", subcommand: []string{"run"}, registry: record.RegistryPyPI, flags: uvFlags, namesInWith: true},
	{program: "pipx", subcommand: []string{"run"}, registry: record.RegistryPyPI, flags: pipxFlags},
}

// maxWrappers limits the shells and other prefixes before a launcher.
const maxWrappers = 8

var (
	windowsSuffix = regexp.MustCompile(`(?i)\.(exe|cmd|bat|ps1)$`)
	assignment    = regexp.MustCompile(`^[a-zA-Z_]\w*=`)
	cmdSwitch     = regexp.MustCompile(`(?i)^//?[dsq]$`)
	cmdRun        = regexp.MustCompile(`(?i)^//?[ck]$`)
	shellSwitch   = regexp.MustCompile(`^(-[eil]+|--login)$`)
	shellRun      = regexp.MustCompile(`^-[eil]*c[eil]*$`)
	pythonScript  = regexp.MustCompile(`\.py(:\w+)?$`)

	variableCommands = []string{"export", "set", "SET"}
)

// programName returns a program's name without its directory and suffix, also for a path from Windows.
func programName(word string) string {
	name := word[strings.LastIndexAny(word, `/\`)+1:]
	return strings.ToLower(windowsSuffix.ReplaceAllString(name, ""))
}

// Unwrap returns the program that a line starts in the end, without a prompt, env or a shell before it, and the
// variables that these set for it as NAME=VALUE.
func Unwrap(words []string) (program, variables []string) {
	for range maxWrappers {
		for len(words) > 0 && assignment.MatchString(words[0]) && !isWholeLine(words) {
			variables = append(variables, words[0])
			words = words[1:]
		}
		inner, ok := cutWrapper(words)
		if !ok {
			break
		}
		words = inner
	}
	return words, variables
}

// isWholeLine reports whether words is a line that no shell has split.
func isWholeLine(words []string) bool {
	if len(words) != 1 || !strings.Contains(words[0], " ") {
		return false
	}
	isPath := slices.ContainsFunc(equivalentLaunchers, func(l launcher) bool { return l.program == programName(words[0]) })
	return !isPath
}

// cutWrapper returns the command that the first word of a line would run.
func cutWrapper(words []string) (inner []string, ok bool) {
	if len(words) == 0 {
		return nil, false
	}
	if isWholeLine(words) {
		return splitScript(words[0], false)
	}
	rest := words[1:]
	switch programName(words[0]) {
	case "$", "%", ">", "❯", "exec":
		return rest, true
	case "env":
		rest = dropWhile(rest, func(word string) bool { return word == "-i" || word == "--" })
		return rest, len(rest) > 0 && !strings.HasPrefix(rest[0], "-")
	case "export", "set":
		end := slices.Index(rest, thenWord)
		if end < 0 || len(dropWhile(rest[:end], assignment.MatchString)) > 0 {
			return nil, false
		}
		return slices.Concat(rest[:end], rest[end+1:]), true
	case "cmd":
		rest = dropWhile(rest, cmdSwitch.MatchString)
		if len(rest) < 2 || !cmdRun.MatchString(rest[0]) {
			return nil, false
		}
		if !isWholeLine(rest[1:2]) {
			return rest[1:], true
		}
		inner, ok = splitScript(rest[1], true)
		return append(inner, rest[2:]...), ok
	case "sh", "bash", "dash", "zsh":
		rest = dropWhile(rest, shellSwitch.MatchString)
		if len(rest) != 2 || !shellRun.MatchString(rest[0]) {
			return nil, false
		}
		return splitScript(rest[1], false)
	}
	return nil, false
}

// splitScript returns the words of a script, unless only a shell can run it.
func splitScript(script string, windows bool) ([]string, bool) {
	words, err := splitLine(script, windows)
	return words, err == nil
}

func dropWhile(words []string, matches func(string) bool) []string {
	for len(words) > 0 && matches(words[0]) {
		words = words[1:]
	}
	return words
}

// cutLauncher returns the launcher of a program with its flags and operands, or nil for any other program.
func cutLauncher(program []string) (*launcher, []string) {
	if len(program) == 0 {
		return nil, nil
	}
	name := programName(program[0])
	args := program[1:]
	afterFlags := dropWhile(args, func(word string) bool { return strings.HasPrefix(word, "-") && word != "--" })
	for _, l := range equivalentLaunchers {
		operands, ok := cutPrefix(afterFlags, l.subcommand)
		if l.program != name || !ok {
			continue
		}
		rest := slices.Concat(args[:len(args)-len(afterFlags)], operands)
		if l.namesInWith && !runsAddedPackage(&l, rest) {
			return nil, nil
		}
		return &l, rest
	}
	return nil, nil
}

// runsAddedPackage reports whether uv run starts a package of --with, and not a project or a script.
func runsAddedPackage(l *launcher, words []string) bool {
	flags, operands, err := l.cutFlags(words)
	if err != nil || len(operands) == 0 || slices.ContainsFunc(operands, pythonScript.MatchString) {
		return false
	}
	return indexOfRequirement(requirementsOf(flags["--with"]), operands[0]) >= 0
}

// IsLaunch reports whether words is an npx or uvx line, or an equivalent line. That includes a line
// that [ParseLine] rejects as damaged.
func IsLaunch(words []string) bool {
	repaired := strings.NewReplacer("“", "", "”", "", "‘", "", "’", "", "–", "--", "—", "--")
	var cleaned []string
	for _, word := range words {
		word = strings.Map(withoutInvisible, repaired.Replace(word))
		cleaned = append(cleaned, word)
	}
	cleaned = slices.DeleteFunc(cleaned, isContinuation)
	for _, candidate := range [][]string{words, cleaned, strings.Fields(strings.Join(cleaned, " "))} {
		program, _ := Unwrap(candidate)
		found, _ := cutLauncher(program)
		if found != nil {
			return true
		}
		if slices.Equal(words, cleaned) {
			break
		}
	}
	return false
}

// withoutInvisible maps every kind of space to a plain space, and drops the other invisible characters.
func withoutInvisible(r rune) rune {
	switch {
	case unicode.Is(unicode.Zs, r):
		return ' '
	case isInvisible(r):
		return -1
	}
	return r
}
