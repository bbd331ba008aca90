package upstreams

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// placeholderHint explains how to provide the value of every unresolved placeholder. written is the server
// before its expansion, which can insert secrets.
func placeholderHint(x *workspace.Expansion, written clientfile.Named) string {
	var variables, others, steps []string
	for _, p := range x.Unresolved {
		switch {
		case p.Prompted:
			return promptHint(written, x.Unresolved)
		case p.Variable == "":
			others = append(others, p.Text)
		case !slices.Contains(variables, p.Variable):
			variables = append(variables, p.Variable)
		}
	}
	if len(variables) > 0 {
		steps = append(steps, "set "+strings.Join(variables, ", "))
	}
	last := "import the file again"
	if len(others) > 0 {
		last = "import a copy of the file with the actual value in place of " + strings.Join(others, ", ")
	}
	return strings.Join(append(steps, last), " and ")
}

// promptHint returns the commands that add a server for which the client prompts.
func promptHint(s clientfile.Named, unresolved []workspace.Placeholder) string {
	pairs, advice := []string{unresolved[0].Text, "VALUE"}, "this value; replace VALUE"
	if len(unresolved) > 1 {
		var legend []string
		pairs = nil
		for i, p := range unresolved {
			word := "VALUE" + strconv.Itoa(i+1)
			pairs, legend = append(pairs, p.Text, word), append(legend, word+" ("+p.Text+")")
		}
		advice = "values; replace " + strings.Join(legend, ", ")
	}
	replace := strings.NewReplacer(pairs...).Replace
	value := func(text string) string {
		if replaced := replace(text); replaced != text {
			return replaced
		}
		return "…" // it may be secret
	}
	alias := cli.FirstNonEmpty(aliasOf(s.Name), "server")
	words := []string{"mcpraft upstreams add", alias}
	if s.URL != "" {
		words = append(words, shell.Quote(replace(s.URL)))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Headers)) {
		words = append(words, "--header", shell.Quote(name+": "+value(s.Headers[name])))
	}
	if s.URL == "" {
		for _, name := range slices.Sorted(maps.Keys(s.Env)) {
			words = append(words, "--env", shell.Quote(name+"="+value(s.Env[name])))
		}
		program := withoutKeys(cli.Map(wordsOf(s), replace))
		words = append(words, "--", shell.Join(program...))
	}
	commands := append(filterCommands(alias, s.Tools), strings.Join(words, " "))
	return "the client prompts for " + advice + " and run: " + strings.Join(commands, " && ")
}
