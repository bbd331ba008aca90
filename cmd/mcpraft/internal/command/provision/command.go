package provision

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// A program is an entry of upstreams.commands that the flags describe.
type program struct {
	name string
	env  []string // NAME or NAME=VALUE
	args []string // starting with the program
}

var (
	commandName  = regexp.MustCompile(`^[a-z0-9][a-z0-9_]{0,31}$`)
	variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

// secrets returns the values of the variables, by their names in the secrets directory, and the
// entries of env_files. A value is never written to shared.yaml, which can be committed.
func (p *program) secrets(a *cli.App) (values map[string][]byte, envFiles []string, err error) {
	values = make(map[string][]byte)
	for i, variable := range p.env {
		name, value, given := strings.Cut(variable, "=")
		cli.SetIf(&value, a.Getenv(name), !given)
		file := p.name + "." + name + ".secret"
		switch { // errors omit the name, because --env "$TOKEN" puts a secret there
		case !variableName.MatchString(name) || !bundle.Allows(file):
			return nil, nil, fault.New(fault.Invalid, "invalid --env number %d: must be a variable name, and have at most 62 characters together with the command's name", i+1).
				WithHint("use --env NAME or --env NAME=VALUE")
		case strings.Trim(value, "=") == "": // a secret in base64 can end with ==
			return nil, nil, fault.New(fault.Invalid, "invalid --env number %d: the variable is empty or not set", i+1).
				WithHint("export the variable and give its name without $, or use --env NAME=VALUE")
		case values[file] == nil:
			envFiles = append(envFiles, name+"="+bundle.Dir+"/"+file)
		}
		values[file] = []byte(value + "\n")
	}
	return values, envFiles, nil
}

// warnOfSecrets reports arguments that look like secrets, without printing them.
func (p *program) warnOfSecrets(a *cli.App) {
	if _, found := redact.Value(cli.Map(p.args, func(arg string) any { return arg })); found {
		a.Note("warning: an argument of the program looks like a secret, and %s stores arguments in plain text; "+
			"remove the command from that file, and pass the secret with --env NAME", sharedFile)
	}
}

// withProgram returns c with the program in upstreams.commands, or c itself if it has that program.
func (c *cluster) withProgram(p *program, envFiles []string) (*cluster, error) {
	if !commandName.MatchString(p.name) {
		return nil, fault.New(fault.Invalid, "invalid --command %.80q: must have 1 to 32 characters from a-z, 0-9 and _, and not start with _", p.name).WithHint("use a name such as files or my_files")
	}
	entry := struct {
		Command  string   `json:"command"`
		Args     []string `json:"args,omitempty"`
		EnvFiles []string `json:"env_files,omitempty"`
	}{p.args[0], p.args[1:], envFiles}
	if err := (&config.Command{Command: entry.Command, Args: entry.Args, EnvFiles: envFiles}).Validate(); err != nil {
		return nil, fault.New(fault.Invalid, "invalid program: %v", err).WithHint("after --, give the program's name or its absolute path on the nodes, and then its arguments")
	}
	if old, ok := c.config.Upstreams.Commands[p.name]; ok {
		if old.Command != entry.Command || !slices.Equal(old.Args, entry.Args) || slices.ContainsFunc(envFiles, func(f string) bool { return !slices.Contains(old.EnvFiles, f) }) {
			return nil, fault.New(fault.Conflict, "cannot add command %s: it already exists with another program or other variables", p.name).
				WithHint("choose another name, or edit upstreams.commands.%s in %s and run mcpraft init again", p.name, sharedFile)
		}
		return c, nil
	}
	return c.withEntry(entry, "upstreams", "commands", p.name)
}
