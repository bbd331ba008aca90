package upstreams

import (
	"context"
	"os/exec"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// parseLine has a node convert the words and variables of a package. It runs the node's parser itself if c is nil,
// as for --print, which needs no cluster, or if the node does not accept the request.
func parseLine(ctx context.Context, c *adminapi.Client, line adminapi.LineSpec) (*serverentry.Launch, error) {
	if c == nil || len(line.Words)+len(line.Variables) == 0 {
		return serverentry.ParseLine(line)
	}
	launch := serverentry.NewLaunch()
	err := c.PlanLine(ctx, line, launch)
	rejectsRequest := fault.Of(err) == fault.Invalid && !hasField(err, "line") && !hasField(err, "variables[")
	if rejectsRequest || fault.Of(err) == fault.Forbidden { // the write still decides what the caller is allowed to do
		return serverentry.ParseLine(line)
	}
	return launch, err
}

// hasField reports whether err names an invalid field that starts with prefix.
func hasField(err error, prefix string) bool {
	return slices.ContainsFunc(fault.As(err).Fields(), func(f fault.FieldError) bool { return strings.HasPrefix(f.Path, prefix) })
}

// needsExpansion reports whether a new server of mcpraft dev has an argument whose value is one of its variables. Only
// a package receives that value. A longer text stays, because servers such as mcp-remote expand it themselves.
func (s *upstreamSave) needsExpansion() bool {
	target, err := s.app.Target()
	if err != nil || target.Context == cli.LaptopContext || s.keep {
		return false
	}
	program, variables := serverentry.Unwrap(s.program)
	for _, name := range variableNames(slices.Concat(variables, s.env)) {
		reference := serverentry.Reference(name)
		isValue := func(word string) bool { return word[len(valueName.FindString(word)):] == reference }
		if slices.ContainsFunc(program, isValue) && slices.Contains(s.program, program[0]) { // a shell expands its own script
			return true
		}
	}
	return false
}

// adaptLocalLine prepares the line of a launcher for the command file of a local cluster. A line that this machine can
// start stays as it is. Any other line loses its prefixes, and then becomes an npx or uvx line if that can run.
func (s *upstreamSave) adaptLocalLine() error {
	if s.file == "" || !serverentry.IsLaunch(s.program) {
		return nil
	}
	if !isInstalled(s.program[0]) {
		program, variables := serverentry.Unwrap(s.program)
		for _, variable := range s.env {
			variables = setVariable(variables, variable)
		}
		s.program = program
		s.env = variables
	}
	if damage := serverentry.FindDamage(s.program, s.env); damage != nil {
		return damage.Fault("add the server without it, and then write it in " + s.file)
	}
	if isInstalled(s.program[0]) {
		return nil
	}
	equivalent, err := serverentry.Equivalent(s.program)
	if err == nil && isInstalled(equivalent[0]) { // otherwise the node reports the missing program
		s.app.Note("%s is not installed, so %s runs the package", s.program[0], equivalent[0])
		s.program = equivalent
	}
	return nil
}

func isInstalled(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}
