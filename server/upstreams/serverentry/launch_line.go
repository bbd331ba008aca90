package serverentry

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

var (
	// localFlags affect only a launcher's prompts, output, cache and runtime, which nodes do not use.
	localFlags = strings.Fields(`-y --yes -q --quiet -s --silent --prefer-online --prefer-offline --no-progress --bun
		-n --no-cache --refresh --reinstall -U --upgrade --isolated --no-project --native-tls --system-certs`)

	registryFlags = strings.Fields(`--registry -i --index --index-url --default-index --extra-index-url -f --find-links`)

	requirement   = regexp.MustCompile(`^([\w.-]+)(?:\[([^\]]*)\])?(?:@|==)?(.*)$`)
	requirements  = regexp.MustCompile(`(?:\[[^\]]*\]|, *[<>=~!]|[^,])+`) // the commas of extras and ranges separate nothing
	pythonRequest = regexp.MustCompile(`^(?:c?python[@-]?)?(3\.\d+)(?:\.\d+)?$`)
	flagName      = regexp.MustCompile(`^(?:--[a-z][a-z-]*$|-[a-zA-Z])`)
)

// ParseLine converts a pasted line and its variables. It moves the arguments that look like secrets to Secrets. A
// trial resolves a missing or inexact version.
//
// Errors quote no value, because any word can be a secret. Each has the field line, or variables[INDEX] for
// an invalid name in spec.Variables.
func ParseLine(spec adminapi.LineSpec) (*Launch, error) {
	for i, variable := range spec.Variables {
		name, _, _ := strings.Cut(variable, "=")
		if err := record.ValidVariable(name); err != nil {
			return nil, fault.As(err).AtField(fmt.Sprintf("variables[%d]", i))
		}
	}
	l, err := parseLine(spec)
	if err != nil {
		return nil, fault.As(err).AtField("line")
	}
	return l, nil
}

func parseLine(spec adminapi.LineSpec) (*Launch, error) {
	words := spec.Words
	if spec.Line != "" {
		var err error
		words, err = splitLine(spec.Line, false)
		if err != nil {
			return nil, err
		}
	}
	hasLine := spec.Line != "" || len(words) > 0
	if hasLine && !IsLaunch(words) {
		return nil, errOtherProgram()
	}
	unwrapped, inLine := Unwrap(words)
	var program []string
	for _, word := range unwrapped {
		program = append(program, WithPrivateHome(word))
	}
	values := make(map[string]string)
	for _, variable := range slices.Concat(inLine, spec.Variables) {
		name, value, _ := strings.Cut(variable, "=")
		values[name] = WithPrivateHome(value)
	}
	if d := FindDamage(program, assignments(values)); d != nil {
		return nil, d.Fault(literalHint)
	}
	l := NewLaunch()
	if hasLine {
		if err := l.setProgram(program, values); err != nil {
			return nil, err
		}
		l.sealSecretArguments()
		l.Package = RetainedVersion(l.Package, spec.Current)
	}
	if err := l.setVariables(values, spec.Known); err != nil {
		return nil, err
	}
	return l, nil
}

// RetainedVersion returns current if requested names the same package without asking for another version, and
// otherwise requested. The line of a README rarely has an exact version, and a new argument must not upgrade the package.
func RetainedVersion(requested, current string) string {
	next, err := record.ParsePackage(requested)
	if err != nil || next.IsExact() {
		return requested
	}
	stored, err := record.ParsePackage(current)
	if err != nil || stored.Unversioned() != next.Unversioned() {
		return requested
	}
	if excludes(next.Version, stored.Version) {
		return requested
	}
	return current
}

// excludes reports whether wanted is a range that version is outside of.
func excludes(wanted, version string) bool {
	allowed, err := semver.NewConstraint(wanted)
	if err != nil || wanted == "" {
		return false
	}
	parsed, err := semver.NewVersion(version)
	return err == nil && !allowed.Check(parsed)
}

// Equivalent returns the npx or uvx line that runs the same package as the program of another launcher.
func Equivalent(program []string) ([]string, error) {
	l := NewLaunch()
	if err := l.setProgram(program, nil); err != nil {
		return nil, err
	}
	var spec adminapi.UpstreamSpec
	l.Describe(&spec)
	return ProgramOf(&spec), nil
}

// setProgram sets the package and the arguments from the words of a launcher. The package and the launcher's flags
// are needed before a process starts, so their references get the values of the variables now.
func (l *Launch) setProgram(program []string, values map[string]string) error {
	from, words := cutLauncher(program)
	if from == nil {
		return errOtherProgram()
	}
	flags, operands, err := from.cutFlags(words)
	switch {
	case err != nil:
		return err
	case len(operands) == 0:
		return unconvertible("it names no package or program", "copy the whole line, as in: npx -y example-mcp")
	case len(flags["--package"]) > 1:
		return needsFixedCommand("it names several packages", fixedCommandHint)
	case slices.Contains(operands, thenWord):
		return unconvertible("it has several commands", "give only the command that starts the server")
	}
	for _, list := range flags {
		for i, value := range list {
			list[i] = substitute(value, values)
		}
	}
	target := substitute(operands[0], values)
	l.Args = slices.Clone(operands[1:])
	l.With = requirementsOf(flags["--with"])
	if named := flags["--package"]; named != nil {
		l.Bin = windowsSuffix.ReplaceAllString(target, "")
		target = named[0]
	} else if i := indexOfRequirement(l.With, target); i >= 0 && from.namesInWith {
		target = l.With[i]
		l.With = slices.Delete(l.With, i, i+1)
	} else if from.registry == record.RegistryPyPI {
		target = strings.TrimSuffix(target, ".exe")
	}
	if err := l.setPackage(from.registry, target); err != nil {
		return err
	}
	for _, request := range flags["--python"] {
		parts := pythonRequest.FindStringSubmatch(request)
		if parts == nil {
			return unconvertible("--python must be a version", "use a version that the nodes have, as in --python 3.12")
		}
		l.Python = parts[1]
	}
	for _, mode := range flags["--prerelease"] {
		l.Prerelease = mode
	}
	return nil
}

// requirementsOf returns the requirements in the values of --with.
func requirementsOf(lists []string) (all []string) {
	normal := strings.NewReplacer(" ", "", "@latest", "", "@", "==")
	for _, list := range lists {
		for _, r := range requirements.FindAllString(list, -1) {
			all = append(all, normal.Replace(r))
		}
	}
	return all
}

// indexOfRequirement returns the index of the requirement that has the name of a program, or -1.
func indexOfRequirement(list []string, program string) int {
	wanted := record.PackageName{Registry: record.RegistryPyPI, Name: strings.TrimSuffix(program, ".exe")}
	return slices.IndexFunc(list, func(r string) bool {
		parts := requirement.FindStringSubmatch(r)
		return parts != nil && record.PackageName{Registry: record.RegistryPyPI, Name: parts[1]}.Unversioned() == wanted.Unversioned()
	})
}

// cutFlags returns the values of the launcher's flags by their long names, and the words that it passes on.
func (l *launcher) cutFlags(words []string) (flags map[string][]string, operands []string, err error) {
	flags = make(map[string][]string)
	for len(words) > 0 {
		word := words[0]
		words = words[1:]
		flag, value, hasValue := strings.Cut(word, "=")
		isOperand := !strings.HasPrefix(word, "-")
		switch {
		case word == "--":
			return flags, append(operands, words...), nil
		case isOperand && !l.readsAllFlags:
			return flags, append([]string{word}, words...), nil
		case isOperand:
			operands = append(operands, word)
			continue
		case slices.Contains(localFlags, flag):
			continue
		case slices.Contains(registryFlags, flag):
			return nil, nil, unconvertible("only the nodes can select a registry", "omit "+flag+"; an operator can set the registry in the env of the runner")
		case l.flags[flag] == "":
			return nil, nil, l.errUnknownFlag(flag)
		case !hasValue && len(words) == 0:
			return nil, nil, unconvertible(flag+" has no value", "copy the whole line")
		case !hasValue:
			value = words[0]
			words = words[1:]
		}
		flags[l.flags[flag]] = append(flags[l.flags[flag]], value)
	}
	return flags, operands, nil
}

func (l *launcher) errUnknownFlag(flag string) error {
	name := cmp.Or(flagName.FindString(flag), "that it has") // a short flag can be followed by its value
	if l.readsAllFlags {
		return unconvertible("npm would take the flag "+name+" for itself, and nodes do not support it", "omit it, or put it after -- if it is meant for the server")
	}
	return unconvertible("nodes do not support the flag "+name, "omit it, or put it after the package if it is meant for the server")
}

func (l *Launch) setPackage(registry, target string) error {
	if strings.ContainsAny(target, dashes) {
		damage := errDash()
		return unconvertible("its package has "+damage.Cause, damage.Fix)
	}
	parts := requirement.FindStringSubmatch(strings.ReplaceAll(target, " ", ""))
	if parts != nil && registry == record.RegistryPyPI {
		target = strings.TrimSuffix(parts[1]+"@"+parts[3], "@")
		l.Extras = strings.FieldsFunc(parts[2], func(r rune) bool { return r == ',' })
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
	l.Package = p.String()
	l.Bin = bin
	return nil
}

// PackageHint points the user of another program to the easier way.
const PackageHint = "if the server is published on npm or PyPI, use its npx or uvx line, which needs no command in the nodes' configuration"

const fixedCommandHint = "install the program on the nodes, add it to upstreams.commands in their configuration, and use --command NAME"

func errOtherProgram() error {
	return needsFixedCommand("it must start with npx, uvx or an equivalent launcher", PackageHint+"; otherwise "+fixedCommandHint)
}

// needsFixedCommand is like unconvertible, for a hint that includes fixedCommandHint.
func needsFixedCommand(reason, hint string) error {
	return fault.As(unconvertible(reason, hint)).WithStep(fault.StepAddCommand)
}

func unconvertible(reason, hint string) error {
	return fault.New(fault.Invalid, "cannot convert the line to a package: %s", reason).WithHint("%s", hint)
}
