package serverentry

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// launchers are the only programs that a plan runs. An entry's runtimeHint is never used.
var launchers = map[string][]string{
	model.RegistryTypeNPM:  {"npx", "-y"},
	model.RegistryTypePyPI: {"uvx"},
	model.RegistryTypeOCI:  {"docker", "run", "-i", "--rm"},
}

var variableName = regexp.MustCompile(`^[a-zA-Z_][\w.-]*$`)

// IsContainer reports whether Docker runs the package, which a sandbox cannot confine.
func (p *Plan) IsContainer() bool { return p.IsPackage() && p.Variant.Type == model.RegistryTypeOCI }

// SamePackage reports whether program runs any version of the plan's package, with the same runtime
// arguments. Only then is it safe to give the plan the secrets of program.
func (p *Plan) SamePackage(program []string) bool {
	args, ok := cutPrefix(program, slices.Concat(launchers[p.Variant.Type], p.RuntimeArguments))
	for p.IsContainer() && len(args) > 2 && args[0] == "-e" {
		args = args[2:]
	}
	if !ok || len(args) == 0 {
		return false
	}
	if parts := imageName.FindStringSubmatch(args[0]); p.IsContainer() {
		return parts != nil && parts[1] == p.Variant.Target
	}
	return strings.HasPrefix(args[0], p.Variant.Target+"@")
}

func cutPrefix(words, prefix []string) ([]string, bool) {
	if len(words) < len(prefix) || !slices.Equal(words[:len(prefix)], prefix) {
		return nil, false
	}
	return words[len(prefix):], true
}

// seals reports whether nodes will install the package, which lets its arguments refer to variables.
func (p *Plan) seals() bool { return p.IsPackage() && !p.IsContainer() && !p.options.AsCommand }

// argumentVariable returns the name of the variable for one item of an argument.
func argumentVariable(name string, item int) string {
	return fmt.Sprintf("%s%.64s_%d", ArgumentPrefix, notInVariable.ReplaceAllString(strings.ToUpper(name), "_"), item+1)
}

var notInVariable = regexp.MustCompile(`\W`)

// sealArgument returns the items of an argument, with references in place of those that are not public. An
// argument that an earlier version has sealed stays, unless it gets a new value.
func (b *builder) sealArgument(f field, v *value) (words []string) {
	if f.supplied && !slices.ContainsFunc(v.Inputs, func(name string) bool { _, given := b.options.Inputs[name]; return given }) {
		for v.state = resolved; slices.Contains(b.options.Supplied, argumentVariable(f.name, len(words))); {
			words = append(words, Reference(argumentVariable(f.name, len(words))))
		}
		return words
	}
	for i, item := range items(v.Value, f.repeated) {
		if v.state != omitted && item != "" && (v.Secret || v.private && !strings.Contains(item, homeReference)) {
			s := v.Setting
			s.Name, s.Value, s.Secret = argumentVariable(f.name, i), item, true
			if slices.ContainsFunc(b.Settings, func(other Setting) bool { return other.Name == s.Name && other.Value != item }) {
				b.fail("it has two secret arguments with the name %s", f.name)
			}
			b.Settings, words = append(b.Settings, s), append(words, Reference(s.Name))
		} else {
			words = append(words, escape(item))
		}
	}
	return words
}

func (b *builder) program(p *model.Package) {
	launcher := launchers[p.RegistryType]
	variables, others := splitRuntimeArguments(p.RuntimeArguments, launcher)
	for _, v := range slices.Concat(p.EnvironmentVariables, variables) {
		switch {
		case b.setting(v).state == omitted:
		case !variableName.MatchString(v.Name):
			b.fail("%.80q is not a valid variable name", v.Name)
		case record.IsLauncherVariable(v.Name):
			b.fail("it sets the variable %s, which controls the launcher", v.Name)
		}
	}
	b.RuntimeArguments = b.arguments("runtime", others)
	b.packageArguments = b.arguments("arg", p.PackageArguments)
	b.Program = slices.Concat(launcher, b.RuntimeArguments, b.containerVariables(), []string{b.Variant.pinned}, b.packageArguments)
}

// containerVariables returns the flags that pass variables by name, which keeps their values out of
// process listings.
func (b *builder) containerVariables() (flags []string) {
	if !b.IsContainer() {
		return nil
	}
	names := slices.DeleteFunc(slices.Clone(b.options.Supplied), func(name string) bool {
		return name == "PATH" || name == "HOME" || strings.HasPrefix(name, "DOCKER_") // meant for the launcher
	})
	for _, s := range b.Settings {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		flags = append(flags, "-e", name)
	}
	return flags
}

var shortFlags = map[string]string{"--yes": "-y", "--interactive": "-i", "--env": "-e"}

// splitRuntimeArguments converts -e NAME[=VALUE] to variables, and omits the words that launcher has.
func splitRuntimeArguments(args []model.Argument, launcher []string) (variables []model.KeyValueInput, others []model.Argument) {
	for i := 0; i < len(args); i++ {
		a := args[i]
		flag, operand := a.Name, a.Value
		if !isNamed(a) {
			flag, operand = cmp.Or(a.Value, a.Default), ""
		}
		flag = cmp.Or(shortFlags[flag], flag)
		if flag == "-e" && operand == "" && i+1 < len(args) && !isNamed(args[i+1]) && args[i+1].Value != "" {
			i++
			a, operand = args[i], args[i].Value
		}
		switch {
		case flag == "-e" && operand != "":
			v := model.KeyValueInput{InputWithVariables: a.InputWithVariables}
			v.Name, v.Value, _ = strings.Cut(operand, "=")
			variables = append(variables, v)
		case !slices.Contains(launcher, flag) || operand != "" && operand != "true":
			others = append(others, a)
		}
	}
	return variables, others
}

func isNamed(a model.Argument) bool { return a.Type != model.ArgumentTypePositional && a.Name != "" }

// arguments returns the words of args. An input without a name gets prefix and its position.
func (b *builder) arguments(prefix string, args []model.Argument) (words []string) {
	var gap *Field // the first positional argument that is omitted
	for i, a := range args {
		name := cmp.Or(strings.TrimLeft(a.Name, "-"), a.ValueHint, fmt.Sprint(prefix, i+1))
		f := field{name: name, Input: a.Input, variables: a.Variables, argument: true, repeated: a.IsRepeated && a.Value == ""}
		seals := b.seals() && prefix != "runtime"
		f.supplied = seals && slices.Contains(b.options.Supplied, argumentVariable(name, 0))
		v := b.resolve(f)
		values := items(v.Value, f.repeated)
		if seals {
			values = b.sealArgument(f, &v)
		}
		entry := b.account(f, v)
		isFlag := isNamed(a) || strings.HasPrefix(cmp.Or(a.Value, a.Default), "-")
		var flag string // the previous argument, if it is a flag that the entry declares as positional
		if i > 0 && !isFlag && !isNamed(args[i-1]) && strings.HasPrefix(args[i-1].Value, "-") {
			flag = args[i-1].Value
		}
		if v.state == omitted {
			if flag != "" {
				b.warn("the argument %s is passed without %s, which has no value", flag, name)
			}
			if gap == nil && !isFlag {
				gap = new(*entry)
			}
			continue
		}
		if gap != nil && !isFlag {
			// The word is probably the flag's value, unless its hint is unlike the flag.
			word, hint := strings.ToLower(strings.TrimLeft(flag, "-")), strings.ToLower(a.ValueHint)
			afterFlag := word != "" && (strings.HasPrefix(word, hint) || strings.HasSuffix(word, "-"+hint) || strings.Contains(hint, word))
			problem := fmt.Sprintf("the argument %s takes the position of %s, which has no value", name, gap.Name)
			if !afterFlag {
				entry.Problem, entry.fix = problem, gap.fix
			}
			if afterFlag || !slices.ContainsFunc(v.Inputs, func(input string) bool { return b.options.Inputs[input] != "" }) {
				b.warn("%s", problem) // Account reports the other case
			}
		}
		if v.Secret && !seals {
			b.fail("it takes a secret in the argument %s, which other processes can read", name)
		}
		for _, item := range values {
			isSwitch := a.Format == model.FormatBoolean
			switch {
			case !b.spend(a.Name):
				return nil
			case !isNamed(a):
				words = append(words, item)
			case isSwitch && item == "false":
			case isSwitch && item == "true", item == "":
				words = append(words, a.Name)
			default:
				words = append(words, a.Name, item)
			}
		}
	}
	return words
}
