package listings

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	apiv0 "github.com/modelcontextprotocol/registry/pkg/api/v0"
	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// placeholder matches the text that a client replaces, such as {token} or ${env:TOKEN}.
var placeholder = regexp.MustCompile(`\{[\w.:-]+\}`)

// checkSecrets rejects the secrets that it recognizes in the URLs and inputs of s. The error never
// quotes a value.
func checkSecrets(s *apiv0.ServerJSON) error {
	for _, in := range inputsOf(s) {
		found := hasSecret(in.Name, in.Input)
		for name, variable := range in.Variables {
			found = found || hasSecret(name, variable)
		}
		if found {
			return fault.New(fault.Invalid, "invalid document: %.80q must not contain a secret, because every reader of the listing receives it", redact.Text(in.Name)).
				WithHint("remove the value, or replace it with a variable such as {token}, so that the client prompts for it")
		}
	}
	return nil
}

var bareFlag = regexp.MustCompile(`^--[\w-]+$`)

// inputsOf returns the URLs, headers, environment variables and arguments of s.
func inputsOf(s *apiv0.ServerJSON) (inputs []model.KeyValueInput) {
	addURL := func(name, address string, variables map[string]model.Input) {
		in := model.InputWithVariables{Value: address, Variables: variables}
		inputs = append(inputs, model.KeyValueInput{Name: name, InputWithVariables: in})
	}
	addURL("websiteUrl", s.WebsiteURL, nil)
	if s.Repository != nil {
		addURL("repository", s.Repository.URL, nil)
	}
	for _, icon := range s.Icons {
		addURL("icons", icon.Src, nil)
	}
	transports := slices.Clone(s.Remotes)
	for _, p := range s.Packages {
		transports = append(transports, p.Transport)
		addURL("registryBaseUrl", p.RegistryBaseURL, nil)
		if strings.Contains(p.Identifier, "://") { // an image such as auth:1.0 resembles an assignment
			addURL("identifier", p.Identifier, nil)
		}
		inputs = append(inputs, p.EnvironmentVariables...)
		flag := "" // the previous argument, if this argument can be its value
		for _, a := range slices.Concat(p.RuntimeArguments, p.PackageArguments) {
			inputs = append(inputs, model.KeyValueInput{Name: cmp.Or(a.Name, a.ValueHint, flag, "argument"), InputWithVariables: a.InputWithVariables})
			flag = bareFlag.FindString(cmp.Or(a.Value, a.Name))
		}
	}
	for _, t := range transports {
		addURL("url", t.URL, t.Variables)
		inputs = append(inputs, t.Headers...)
	}
	return inputs
}

// hasSecret reports whether the value, the default or a choice of an input is a literal secret. A name
// alone is not enough, because of settings such as AUTH=none.
func hasSecret(name string, in model.Input) bool {
	return slices.ContainsFunc(append([]string{in.Value, in.Default}, in.Choices...), func(text string) bool {
		if text == "" || placeholder.MatchString(text) {
			return redact.Text(literalPart(text)) != literalPart(text)
		}
		return in.IsSecret || redact.Text(text) != text || redact.IsSecret(name, text) && redact.LooksRandom(text)
	})
}

// withPlaceholder matches the user, path segment, parameter or word that contains a placeholder.
var withPlaceholder = regexp.MustCompile(`[^/@?&]*` + placeholder.String() + `[^/@?&]*@?`)

var variableScheme = regexp.MustCompile(`^` + placeholder.String() + `://`)

// literalPart returns the parts of text that no client fills in.
func literalPart(text string) string {
	return withPlaceholder.ReplaceAllString(variableScheme.ReplaceAllString(text, "https://"), "")
}
