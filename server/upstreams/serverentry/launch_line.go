package serverentry

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var (
	// launcherName matches a launcher with any directory, also in a file from Windows.
	launcherName = regexp.MustCompile(`^(?:.*[/\\])?(npx|uvx|uv|cmd)(?:\.cmd|\.exe)?$`)

	// localFlags affect only a launcher's prompts, output and cache, which nodes do not use.
	localFlags = strings.Fields(`-y --yes -q --quiet -s --silent --prefer-online --prefer-offline --no-progress
		-n --no-cache --refresh --reinstall -U --upgrade --isolated --native-tls --system-certs`)

	registryFlags = strings.Fields(`--registry -i --index --index-url --default-index --extra-index-url -f --find-links`)

	// valueFlags has the long name of each flag that a Launch can express.
	valueFlags = map[string]map[string]string{
		record.RegistryNPM: {"-p": "--package", "--package": "--package"},
		record.RegistryPyPI: {
			"--from": "--package", "-w": "--with", "--with": "--with", "-p": "--python", "--python": "--python", "--prerelease": "--prerelease",
		},
	}

	requirement   = regexp.MustCompile(`^([\w.-]+)(?:\[([^\]]*)\])?(?:@|==)?(.*)$`)
	requirements  = regexp.MustCompile(`(?:\[[^\]]*\]|, *[<>=~!]|[^,])+`) // the commas of extras and ranges separate nothing
	pythonRequest = regexp.MustCompile(`^(?:c?python[@-]?)?(3\.\d+)(?:\.\d+)?$`)
	assignment    = regexp.MustCompile(`^[a-zA-Z_]\w*=`)
)

// cutLauncher returns the registry of an npx or uvx line and the words after the launcher, or "" for any
// other program.
func cutLauncher(program []string) (registry string, rest []string) {
	if len(program) == 0 || !launcherName.MatchString(program[0]) {
		return "", nil
	}
	name, rest := launcherName.FindStringSubmatch(program[0])[1], program[1:]
	if after, ok := cutPrefix(rest, []string{"/c"}); ok && name == "cmd" {
		return cutLauncher(after)
	}
	if after, ok := cutPrefix(rest, []string{"tool", "run"}); ok && name == "uv" {
		return record.RegistryPyPI, after
	}
	return map[string]string{"npx": record.RegistryNPM, "uvx": record.RegistryPyPI}[name], rest
}

// IsLaunch reports whether program is an npx or uvx line.
func IsLaunch(program []string) bool {
	registry, _ := cutLauncher(program)
	return registry != ""
}

// ParseLaunch converts an npx or uvx line, and moves the arguments that look like secrets to Secrets. A node
// resolves a missing or inexact version. Errors quote no value, because any word can be a secret.
func ParseLaunch(program []string) (*Launch, error) {
	registry, words := cutLauncher(program)
	if registry == "" {
		return nil, needsFixedCommand("it must start with npx or uvx", fixedCommandHint)
	}
	flags, words, err := cutFlags(valueFlags[registry], words)
	switch {
	case err != nil:
		return nil, err
	case len(words) == 0:
		return nil, unconvertible("it names no package or program", "copy the whole line, as in: npx -y example-mcp")
	case len(flags["--package"]) > 1:
		return nil, needsFixedCommand("it names several packages", fixedCommandHint)
	}
	l, target := NewLaunch(), words[0]
	l.Args = slices.Clone(words[1:])
	if from := flags["--package"]; from != nil {
		l.Bin, target = target, from[0]
	}
	if err := l.setPackage(registry, target); err != nil {
		return nil, err
	}
	for _, list := range flags["--with"] {
		for _, r := range requirements.FindAllString(list, -1) {
			l.With = append(l.With, strings.NewReplacer(" ", "", "@latest", "", "@", "==").Replace(r))
		}
	}
	for _, request := range flags["--python"] {
		if !pythonRequest.MatchString(request) {
			return nil, unconvertible("--python must be a version", "use a version that the nodes have, as in --python 3.12")
		}
		l.Python = pythonRequest.FindStringSubmatch(request)[1]
	}
	for _, mode := range flags["--prerelease"] {
		l.Prerelease = mode
	}
	l.sealSecretArguments()
	return l, nil
}

// cutFlags returns the values of a launcher's flags by their long names, and the words that follow them.
func cutFlags(known map[string]string, words []string) (flags map[string][]string, rest []string, err error) {
	flags = make(map[string][]string)
	for len(words) > 0 && strings.HasPrefix(words[0], "-") {
		flag, value, hasValue := strings.Cut(words[0], "=")
		switch words = words[1:]; {
		case flag == "--":
			return flags, words, nil
		case slices.Contains(localFlags, flag):
			continue
		case slices.Contains(registryFlags, flag):
			return nil, nil, unconvertible("only the nodes can select a registry", "omit "+flag+"; an operator can set the registry in the env of the runner")
		case known[flag] == "":
			return nil, nil, unconvertible("nodes do not support the flag "+Line(flag), "omit it, or put it after the package if it is meant for the server")
		case !hasValue && len(words) == 0:
			return nil, nil, unconvertible(flag+" has no value", "copy the whole line")
		case !hasValue:
			value, words = words[0], words[1:]
		}
		flags[known[flag]] = append(flags[known[flag]], value)
	}
	return flags, words, nil
}

func (l *Launch) setPackage(registry, target string) error {
	if parts := requirement.FindStringSubmatch(strings.ReplaceAll(target, " ", "")); parts != nil && registry == record.RegistryPyPI {
		target, l.Extras = strings.TrimSuffix(parts[1]+"@"+parts[3], "@"), strings.FieldsFunc(parts[2], func(r rune) bool { return r == ',' })
	}
	p, err := record.ParsePackage(registry + ":" + target)
	if err != nil || archiveName.MatchString(p.Name) {
		return needsFixedCommand("its package must be a name in npm or PyPI, and not a Git repository, URL or path", "use the published package, or "+fixedCommandHint)
	}
	bin, version, _ := strings.Cut(l.Bin, "@") // an entry pins the program instead of the package
	if registry == record.RegistryNPM && l.Bin != "" && bin == "" {
		bin, version, _ = strings.Cut(strings.TrimPrefix(l.Bin, p.Name), "@")
	}
	p.Version = cmp.Or(p.Version, version)
	l.Package, l.Bin = p.String(), bin
	return nil
}

const fixedCommandHint = "install the program on the nodes, add it to upstreams.commands in their configuration, and use --command NAME"

// needsFixedCommand is like unconvertible, for a hint that includes fixedCommandHint.
func needsFixedCommand(reason, hint string) error {
	return fault.As(unconvertible(reason, hint)).WithStep(fault.StepAddCommand)
}

func unconvertible(reason, hint string) error {
	return fault.New(fault.Invalid, "cannot convert the line to a package: %s", reason).WithHint("%s", hint)
}

var (
	// shellWord matches a word after any spaces and continued lines, and quotedPart the parts that lose their quotes.
	shellWord  = regexp.MustCompile(`^(?:\s|\\\s)*((?:'[^']*'|"(?:\\.|[^"\\])*"|\\\S|[^\s'"\\|&;<>` + "`" + `])+)`)
	quotedPart = regexp.MustCompile(`'[^']*'|"(?:\\.|[^"\\])*"|\\.`)
	escapedRun = regexp.MustCompile(`\\(["\\$` + "`" + `])`)
)

// ParseLine is like [ParseLaunch], for a line as it would be typed in a shell. The line can start with
// variables, as NAME=VALUE, which more overrides. Nothing is expanded. The error for an invalid name in
// more has the field variables[INDEX].
func ParseLine(line string, more []string) (*Launch, error) {
	var variables, program []string
	for line = strings.TrimSpace(line); line != ""; {
		match := shellWord.FindStringSubmatch(line)
		if match == nil {
			return nil, unconvertible("it has an open quote, a placeholder such as <KEY>, or an operator of a shell", "replace the placeholders, and put special characters in single quotes")
		}
		word := quotedPart.ReplaceAllStringFunc(match[1], unquote)
		if line = line[len(match[0]):]; program == nil && assignment.MatchString(word) {
			variables = append(variables, word)
		} else {
			program = append(program, word)
		}
	}
	l, err := ParseLaunch(program)
	if err != nil {
		return nil, err
	}
	for i, variable := range more {
		name, _, _ := strings.Cut(variable, "=")
		if err := record.ValidVariable(name); err != nil {
			return nil, fault.As(err).AtField(fmt.Sprintf("variables[%d]", i))
		}
	}
	return l, l.SetVariables(append(variables, more...))
}

func unquote(part string) string {
	switch part[0] {
	case '\\':
		return part[1:]
	case '"':
		return escapedRun.ReplaceAllString(part[1:len(part)-1], "$1")
	}
	return part[1 : len(part)-1]
}
