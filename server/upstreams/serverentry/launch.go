package serverentry

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Launch is a package with its arguments and variables, as nodes install and start it. Every field
// except Secrets is the field of [adminapi.UpstreamSpec] with the same name.
type Launch struct {
	Package    string            `json:"package" schema:"optional"`
	Extras     []string          `json:"extras,omitempty"`
	With       []string          `json:"with,omitempty"`
	Python     string            `json:"python,omitempty"`
	Prerelease string            `json:"prerelease,omitempty"`
	Bin        string            `json:"bin,omitempty"`
	Args       []string          `json:"args,omitempty"`
	Env        map[string]string `json:"env,omitempty"`

	Secrets map[string]string `json:"secrets,omitempty"` // for a credential of kind variables
}

// ArgumentPrefix starts the name of a variable that exists only to hold an argument.
const ArgumentPrefix = "SEALED_ARG_"

// homeReference stands for the private home directory of a process.
const homeReference = "${HOME}"

// Reference returns the text with which an argument refers to a variable.
func Reference(variable string) string { return "${" + variable + "}" }

// escape returns text in a form that nodes do not expand, except for the home directory.
func escape(text string) string {
	return strings.NewReplacer(homeReference, homeReference, "${", "$${").Replace(text)
}

// NewLaunch returns a Launch that has no package yet.
func NewLaunch() *Launch {
	return &Launch{Env: make(map[string]string), Secrets: make(map[string]string)}
}

// reference matches a reference to a variable, or the escape that nodes replace with a literal ${.
var reference = regexp.MustCompile(`\$\$\{|\$\{([\w.-]+)\}`)

// substitute replaces the references in text to the variables in values.
func substitute(text string, values map[string]string) string {
	return reference.ReplaceAllStringFunc(text, func(found string) string {
		if value, ok := values[strings.Trim(found, "${}")]; ok {
			return value
		}
		return found
	})
}

// assignments returns variables as NAME=VALUE, sorted by name.
func assignments(values map[string]string) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		list = append(list, name+"="+values[name])
	}
	return list
}

// setVariables adds variables that an administrator has entered. They are secrets, unless they refer to the home
// directory, to another of them or to a known name, because nodes do not expand a secret.
func (l *Launch) setVariables(values map[string]string, known []string) error {
	isDefined := map[string]bool{"HOME": true}
	for _, name := range slices.Concat(known, slices.Collect(maps.Keys(values))) {
		isDefined[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := record.ValidVariable(name); err != nil {
			return err
		}
		public := false
		for _, match := range reference.FindAllStringSubmatch(values[name], -1) {
			other := match[1]
			switch {
			case other == "":
			case isDefined[other] && other != name:
				public = true
			case other == strings.ToUpper(other): // any other text is more likely a part of a password
				damage := Damage{Where: "the value of " + name, Cause: "a reference to a variable that has no value", Fix: "give the value itself, or define that variable too"}
				return damage.Fault(literalHint)
			}
		}
		l.set(name, values[name], public)
	}
	return nil
}

// AddVariables adds the variables of other, which replace those of the same names.
func (l *Launch) AddVariables(other *Launch) {
	for name, value := range other.Env {
		l.set(name, value, true)
	}
	for name, value := range other.Secrets {
		l.set(name, value, false)
	}
}

func (l *Launch) set(name, value string, public bool) {
	delete(l.Env, name)
	delete(l.Secrets, name)
	if public {
		l.Env[name] = value
	} else {
		l.Secrets[name] = value
	}
}

// sealArgument moves the argument with index i to a secret. It leaves the name of a flag in place.
func (l *Launch) sealArgument(i int) {
	name := fmt.Sprint(ArgumentPrefix, i+1)
	flag := flagPrefix.FindString(l.Args[i])
	l.Secrets[name] = l.Args[i][len(flag):]
	l.Args[i] = flag + Reference(name)
}

var flagPrefix = regexp.MustCompile(`^--?[\w-]+=`)

// sealSecretArguments seals the arguments that look like secrets, unless they refer to a variable.
func (l *Launch) sealSecretArguments() {
	previous := ""
	for i, arg := range l.Args {
		pair := []any{previous, arg} // a flag can mark its value
		if redact.Value(pair); pair[1] != arg && !strings.Contains(arg, "${") {
			l.sealArgument(i)
		}
		previous = l.Args[i]
	}
}

// Describe makes spec run the package of l with its arguments. It does not change the variables.
func (l *Launch) Describe(spec *adminapi.UpstreamSpec) {
	spec.Transport, spec.Package, spec.Bin, spec.Args = record.TransportStdio, l.Package, l.Bin, l.Args
	spec.Extras, spec.With, spec.Python, spec.Prerelease = l.Extras, l.With, l.Python, l.Prerelease
}

// IsVersionOf reports whether l has any version of the package of spec.
func (l *Launch) IsVersionOf(spec *adminapi.UpstreamSpec) bool {
	own, _ := record.ParsePackage(l.Package)
	other, err := record.ParsePackage(spec.Package)
	return err == nil && own.Unversioned() == other.Unversioned()
}

// ProgramOf returns the npx or uvx line for the package of spec, or nil if spec has no package.
func ProgramOf(spec *adminapi.UpstreamSpec) []string {
	p, err := record.ParsePackage(spec.Package)
	if err != nil {
		return nil
	}
	words, from := []string{"uvx"}, "--from"
	if p.Registry == record.RegistryNPM {
		words, from = []string{"npx", "-y"}, "--package"
	}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				words = append(words, flag, value)
			}
		}
	}
	add("--python", spec.Python)
	add("--prerelease", spec.Prerelease)
	add("--with", spec.With...)
	if len(spec.Extras) > 0 {
		p.Name += "[" + strings.Join(spec.Extras, ",") + "]"
	}
	target := strings.TrimPrefix(p.String(), p.Registry+":")
	if spec.Bin != "" {
		add(from, target)
	}
	return slices.Concat(words, []string{cmp.Or(spec.Bin, target)}, spec.Args)
}

// launch returns the package of a plan with its variables, or the reason why only a command can run it.
func (p *Plan) launch() (*Launch, error) {
	if p.IsContainer() {
		return nil, fault.New(fault.Unsupported, "cannot install the image %s: nodes install only npm and PyPI packages", p.Variant.Target)
	}
	l := NewLaunch()
	if err := l.setProgram(p.Program, nil); err != nil {
		return nil, err
	}
	l.sealSecretArguments()
	for _, s := range p.Settings {
		if isTemplate := strings.Contains(s.Value, homeReference); !s.Secret && (isTemplate || !s.private && !isSecret(s.Name, model.Input{}, s.Value)) {
			l.Env[s.Name] = escape(s.Value)
		} else {
			l.Secrets[s.Name] = s.Value
		}
	}
	return l, nil
}
