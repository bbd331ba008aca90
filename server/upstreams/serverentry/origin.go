package serverentry

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// plainArgument matches a word, a path, or a URL that has only a host.
var plainArgument = regexp.MustCompile(`^([\pL\d_./~, -]*|https?://[\w.-]+(:\d+)?/?)$`)

// isPublic reports whether text is known to be public. Free text in a header or a variable never is,
// because entries often do not mark a connection string. Viewers can read a plain argument.
func isPublic(f field, in model.Input, text string, unverified bool) bool {
	if text == "" || text == in.Default || len(in.Choices) > 0 || in.Format == model.FormatBoolean || in.Format == model.FormatNumber {
		return true
	}
	return !unverified && (f.argument || in.Format == model.FormatFilePath) && !slices.ContainsFunc(items(text, f.repeated), func(item string) bool {
		return !plainArgument.MatchString(item) || slices.ContainsFunc(strings.Split(item, "/"), redact.LooksRandom)
	})
}

// originInputs returns the public values, and marks the other inputs that an upgrade must not forget.
func (p *Plan) originInputs() map[string]string {
	stored := make(map[string]string)
	for _, in := range p.Inputs {
		value, given := p.options.Inputs[in.Name]
		inURL := !p.IsPackage() && slices.Contains(p.Fields[0].Inputs, in.Name) && strings.Contains(redact.URL(p.URL), value)
		switch {
		case in.Secret:
		case given && (in.public || inURL) && !slices.Contains(p.options.Sensitive, in.Name):
			stored[in.Name] = value
		case given || slices.Contains(p.options.Withheld, in.Name):
			stored[in.Name+redact.NotStored] = p.mark(in.Name)
		}
	}
	return stored
}

// template returns the entry's text for f, with the constants and defaults that apply.
func (b *builder) template(f field) string {
	if b.err != nil { // resolve has not limited the size
		return ""
	}
	return placeholder.ReplaceAllStringFunc(f.Value, func(match string) string {
		name := strings.Trim(match, "{}")
		if _, given := b.options.Inputs[name]; given || slices.Contains(b.options.Withheld, name) {
			return cmp.Or(f.variables[name].Value, match)
		}
		return cmp.Or(f.variables[name].Value, f.variables[name].Default, match)
	})
}

// mark returns the text that the origin has instead of an input's value. It identifies the input's
// templates, and does not depend on the value.
func (p *Plan) mark(input string) string {
	var templates []string
	for _, f := range p.Fields {
		if f.template != "" && slices.Contains(f.Inputs, input) {
			templates = append(templates, f.template)
		}
	}
	if templates == nil {
		return "true"
	}
	return fmt.Sprintf("template %.4x", sha256.Sum256([]byte(strings.Join(templates, "\x00"))))
}

// hasSameTemplates reports whether the earlier version used a withheld input in the same templates.
func (p *Plan) hasSameTemplates(input string) bool {
	return p.mark(input) == cmp.Or(p.options.marks[input], "true")
}

// URLInputs returns the names of the inputs in the URL of a remote.
func (p *Plan) URLInputs() []string { return p.Fields[0].Inputs }

// CanRetainURL reports whether the URL lacks only withheld inputs, and has its earlier template.
func (p *Plan) CanRetainURL() bool {
	missing := slices.DeleteFunc(p.Missing(), func(in Input) bool { return !slices.Contains(p.URLInputs(), in.Name) })
	return len(missing) > 0 && !slices.ContainsFunc(missing, func(in Input) bool { return !in.Withheld || !p.hasSameTemplates(in.Name) })
}

// Reuse adds the inputs of an earlier version to o.
func (o *Options) Reuse(previous *record.UpstreamOrigin) {
	o.marks = make(map[string]string)
	for _, key := range slices.Sorted(maps.Keys(previous.Inputs)) {
		if name, marked := strings.CutSuffix(key, redact.NotStored); marked || previous.Inputs[key] == redact.HiddenValue {
			o.Withheld, o.marks[name] = append(o.Withheld, name), previous.Inputs[name+redact.NotStored]
		} else {
			o.Inputs[name] = previous.Inputs[key]
		}
	}
}

// Recover returns the values that the missing inputs have in program, which runs an earlier version. It
// returns none unless the package and all other arguments are the same.
func (p *Plan) Recover(program []string) map[string]string {
	const word = `[^\x00]*`
	var names []string
	pattern := func(words []string) string {
		var text strings.Builder
		for _, w := range words {
			end := 0
			for _, at := range anyPlaceholder.FindAllStringIndex(w, -1) {
				name := w[at[0]+1 : at[1]-1]
				i := slices.IndexFunc(p.Inputs, func(in Input) bool { return in.Name == name && in.Missing })
				if i < 0 || !slices.Contains(p.options.Withheld, name) {
					continue
				}
				group := word
				if p.Inputs[i].Repeated {
					group += `(?:\x00[^\x00-]` + word + `)*`
				}
				text.WriteString(regexp.QuoteMeta(w[end:at[0]]) + "(" + group + ")")
				names, end = append(names, name), at[1]
			}
			text.WriteString(regexp.QuoteMeta(w[end:]) + `\x00`)
		}
		return text.String()
	}
	launcher := slices.Concat(launchers[p.Variant.Type], p.RuntimeArguments)
	same, err := regexp.Compile("^" + pattern(launcher) + `(?:-e\x00` + word + `\x00)*` +
		regexp.QuoteMeta(p.Variant.Target) + `[@:][^\x00/]*\x00` + pattern(p.packageArguments) + "$")
	if err != nil {
		return nil
	}
	values := make(map[string]string)
	for i, value := range same.FindStringSubmatch(strings.Join(program, "\x00") + "\x00") {
		if i > 0 {
			values[names[i-1]] = strings.ReplaceAll(value, "\x00", "\n")
		}
	}
	return values
}

// anyPlaceholder matches the text that stands for a missing input, whose name can be any argument's hint.
var anyPlaceholder = regexp.MustCompile(`\{[^{}]+\}`)
