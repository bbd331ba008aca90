package serverentry

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// An Input is a value that the administrator can or must provide.
type Input struct {
	Name        string   `json:"name"`
	Description string   `json:"description,omitempty"`
	Default     string   `json:"default,omitempty"`
	Choices     []string `json:"choices,omitempty"`
	Secret      bool     `json:"secret,omitempty"`
	Missing     bool     `json:"missing,omitempty"` // it is required, and has no value

	Repeated bool `json:"-"`
	Withheld bool `json:"-"` // see Options.Withheld

	public bool // see isPublic
}

// A field is a URL, header, variable or argument. It is an input itself unless it has a Value, which
// can refer to inputs as {name}.
type field struct {
	name string
	model.Input
	variables map[string]model.Input

	setting  bool // a header or a variable
	supplied bool // see Options.Supplied
	replaced bool // see Options.Replaced
	optional bool // it needs no value even if the entry requires one
	argument bool // braces are literal unless they name one of variables
	repeated bool
}

// A value is a resolved field.
type value struct {
	Setting
	state   state
	lacking []string // the optional inputs that have no value
}

type state int

const (
	resolved   state = iota
	omitted          // an optional input has no value
	incomplete       // a required input has no value
)

// placeholder also matches ${NAME}, so that resolve can leave it as it is.
var placeholder = regexp.MustCompile(`\$?\{[a-zA-Z_-][\w.-]*\}`)

// resolve substitutes inputs in one pass, so a value cannot refer to another input.
func (b *builder) resolve(f field) value {
	v := value{Name: f.name, Fixed: f.Value != "", Template: f.Value}
	switch {
	case !b.spend(f.name + f.Value):
		v.state = omitted
	case v.Fixed:
		v.Value = placeholder.ReplaceAllStringFunc(f.Value, func(match string) string { return b.substitute(&v, f, match) })
	default:
		v.Value = b.input(&v, f, f.name, f.Input)
	}
	if strings.Contains(v.Value, "\x00") {
		b.fail("%s contains a NUL character", f.name)
	}
	if len(v.Inputs) == 0 && (strings.Contains(v.Value, "${") || isSecret(f.name, f.Input, "")) {
		v.Fixed = false // a sample such as YOUR_KEY, which must not replace the real value in an upgrade
	}
	if v.state == resolved && !v.Secret && strings.Contains(v.Value, "${") && (!b.seals() || escape(v.Value) != v.Value) {
		b.warn("${…} in %s is not expanded", f.name)
	}
	return v
}

func (b *builder) substitute(v *value, f field, match string) string {
	name := strings.Trim(match, "{}")
	in, declared := f.variables[name]
	switch {
	case match[0] == '$', !declared && f.argument, !b.spend(in.Value):
		return match
	case in.Value != "":
		return in.Value
	}
	// Many entries have a value such as "Bearer {key}", and describe only the header.
	in.Description = cmp.Or(in.Description, f.Description)
	in.IsRequired = in.IsRequired || f.IsRequired
	in.IsSecret = in.IsSecret || isSecret(f.name, f.Input, b.options.Inputs[name])
	return b.input(v, f, name, in)
}

// input returns the text of an input of f, and records its use in v and in the plan.
func (b *builder) input(v *value, f field, name string, in model.Input) string {
	text, given := b.options.Inputs[name]
	secret := b.secrets[name] || isSecret(name, in, text) || f.setting && slices.Contains(b.options.Sensitive, name)
	b.secrets[name] = secret
	missing, withheld := false, !given && slices.Contains(b.options.Withheld, name)
	switch {
	case given && (text != "" || f.argument): // an empty argument is a flag without a value
		b.checkInput(name, in, text, f.repeated)
		v.Secret = v.Secret || secret
	case in.Default != "" && !given && !withheld:
		text = in.Default
	case (in.IsRequired && !f.optional || withheld) && !f.supplied, withheld && f.setting && !f.replaced && slices.Contains(b.options.stale, name):
		hidden := secret || withheld && f.setting
		text, missing = "{"+name+"}", !hidden || !b.options.DeferSecrets
		v.state, v.Secret = incomplete, v.Secret || hidden
		if !missing && !secret {
			b.warn("the earlier value of input %s is not stored; enter it again, or write it to the file for %s", name, f.name)
		}
	default:
		v.state, v.lacking = max(v.state, omitted), append(v.lacking, name)
	}
	public := isPublic(f, in, text, slices.Contains(b.options.Unverified, name))
	v.Inputs, v.private = append(v.Inputs, name), v.private || !public
	if i := slices.IndexFunc(b.Inputs, func(other Input) bool { return other.Name == name }); i >= 0 {
		b.Inputs[i].Missing, b.Inputs[i].public = b.Inputs[i].Missing || missing, b.Inputs[i].public && public
	} else {
		b.Inputs = append(b.Inputs, Input{
			Name: name, Description: Line(in.Description), Default: in.Default, Choices: in.Choices,
			Secret: secret, Missing: missing, Repeated: f.repeated, Withheld: withheld, public: public,
		})
	}
	b.spend(text + in.Description)
	return text
}

// isSecret reports whether the entry, the name or the text marks an input as a secret.
func isSecret(name string, in model.Input, text string) bool {
	freeText := len(in.Choices) == 0 && in.Format != model.FormatBoolean && in.Format != model.FormatFilePath
	return in.IsSecret || freeText && redact.IsSecret(name, text) || redact.Text(text) != text
}

// checkInput never quotes text, which can be a secret.
func (b *builder) checkInput(name string, in model.Input, text string, repeated bool) {
	for _, item := range items(text, repeated) {
		var want string
		switch _, notNumber := strconv.ParseFloat(item, 64); {
		case len(in.Choices) > 0 && !slices.Contains(in.Choices, item):
			want = "one of " + Line(strings.Join(in.Choices, ", "))
		case in.Format == model.FormatNumber && notNumber != nil:
			want = "a number"
		case in.Format == model.FormatBoolean && item != "true" && item != "false":
			want = "true or false"
		default:
			continue
		}
		b.fail("%w", fault.New(fault.Invalid, "invalid input %s: must be %s", Line(name), want))
	}
}

func items(text string, repeated bool) []string {
	if repeated {
		return strings.Split(text, "\n")
	}
	return []string{text}
}

// spend counts text against the size of the plan, and reports whether building can continue. A small
// template can otherwise expand to gigabytes.
func (b *builder) spend(text string) bool {
	const maxPlanBytes, overhead = 256 << 10, 128
	if b.size += overhead + len(text); b.size > maxPlanBytes {
		b.fail("its arguments and settings exceed %d bytes", maxPlanBytes)
	}
	return b.err == nil
}
