package upstreams

import (
	"cmp"
	"fmt"
	"maps"
	"os/exec"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// splitProgram splits args at "--".
func splitProgram(cmd *cobra.Command, args []string) (before, program []string) {
	at := cmd.ArgsLenAtDash()
	if at < 0 {
		return args, nil
	}
	return args[:at], args[at:]
}

// checkProgram rejects shell syntax that exec does not support: a leading variable assignment, or a
// whole command line in one argument.
func checkProgram(cmd *cobra.Command, program []string) error {
	if len(program) == 0 || serverentry.IsLaunch(program) {
		return nil
	}
	name, _, _ := strings.Cut(program[0], "=")
	_, err := exec.LookPath(program[0])
	switch {
	case err == nil:
	case isAssignment(program[0]):
		return cli.UsageError(cmd, fmt.Errorf("%s is an environment variable, not a program: pass it before -- as --env %s", name, shell.Quote(name+"=VALUE")))
	case len(program) == 1 && strings.Contains(program[0], " "):
		return cli.UsageError(cmd, fmt.Errorf("program %q not found: after --, do not quote the program and its arguments as one string", withoutKeys(program)[0]))
	}
	return nil
}

// isAssignment reports whether a shell would read word as NAME=VALUE instead of as a program.
func isAssignment(word string) bool {
	name, _, assigned := strings.Cut(word, "=")
	return assigned && !strings.Contains(name, "/")
}

// maxVariables limits the size of an --env-file, in bytes.
const maxVariables = 64 << 10

// variablesOf returns the variables from --env-file, overridden by --env. An --env value is
// NAME=VALUE, or NAME to copy the variable from this environment.
func variablesOf(a *cli.App, cmd *cobra.Command, files, given []string) (env []string, err error) {
	for _, file := range files {
		text, err := a.ReadText(file, maxVariables)
		if err != nil {
			return nil, fault.New(fault.Invalid, "cannot read --env-file: %v", err)
		}
		variables, unclear := clientfile.Variables(text)
		if len(unclear) > 0 {
			return nil, fault.New(fault.Invalid, "cannot read --env-file %s: %v", file, unclear[0])
		}
		for _, name := range slices.Sorted(maps.Keys(variables)) {
			env = setVariable(env, name+"="+variables[name])
		}
	}
	for _, variable := range given {
		name, _, valued := strings.Cut(variable, "=")
		if !valued {
			own := a.Environ()
			at := slices.IndexFunc(own, func(v string) bool { return strings.HasPrefix(v, name+"=") })
			if at < 0 || name == "" {
				return nil, cli.UsageError(cmd, fmt.Errorf("invalid --env %s: the variable is not set in your environment; export it, or use --env %s=VALUE", name, cmp.Or(name, "NAME")))
			}
			variable = own[at]
			if t, _ := a.Target(); t.Context == cli.LaptopContext && slices.Contains(devnode.LoginVariables, name) {
				a.Note("the value of %s expires with this login, and the node passes the current value by itself; omit --env %[1]s, or remove a stored value with --unset env=%[1]s", name)
			}
		}
		env = setVariable(env, variable)
	}
	return env, nil
}

// setVariable returns env with variable (NAME=VALUE) added or replaced.
func setVariable(env []string, variable string) []string {
	name, _, _ := strings.Cut(variable, "=")
	rest := withoutVariable(env, name)
	if len(rest) == len(env)-1 && slices.Contains(env, variable) {
		return env // in the same order, so that the program does not change
	}
	return append(rest, variable)
}

func withoutVariable(env []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(v string) bool { return strings.HasPrefix(v, name+"=") })
}

// A remoteCommandError rejects a program for a cluster whose commands the CLI cannot edit. It
// includes the configuration lines that the nodes need.
type remoteCommandError struct {
	err   *fault.Error
	lines string
}

func (e *remoteCommandError) Error() string  { return e.err.Error() }
func (e *remoteCommandError) Unwrap() error  { return e.err }
func (e *remoteCommandError) Report() string { return e.lines }

// newRemoteCommandError returns the error for a program given for a cluster that is not a local dev
// cluster.
func newRemoteCommandError(cmd *cobra.Command, save *upstreamSave) error {
	alias := save.alias
	program, variables := cutEnv(save.program)
	advice := maskAdvice(program) + serverentry.PackageHint + "; otherwise "
	program = withoutKeys(program)
	s := clientfile.Named{Command: program[0], Args: program[1:], Env: make(map[string]string)}
	for _, variable := range slices.Concat(variables, save.env) {
		name, value, _ := strings.Cut(variable, "=")
		s.Env[name] = value
	}
	command := strings.ReplaceAll(alias, "-", "_") // configuration names cannot contain "-"
	lines, with := commandConfig(save.app, command, s)+save.sandbox.configLine(), "--command "+command
	if save.accounts != nil && save.accounts.key != "" {
		lines, with = lines+"\n      personal_env: "+save.accounts.key, with+" --personal-key "+keyInEnv
	}
	if dir, ok := save.app.InitDirectory(); ok {
		define := fmt.Sprintf("merge the lines into %[1]s/%[2]s, put any env_files in %[1]s/secrets, run mcpraft init %[1]s", dir, cli.SharedFile)
		e := &remoteCommandError{fault.New(fault.Unsupported, "cannot add a program directly: the nodes' configuration comes from mcpraft init").WithDetail("config", lines), lines}
		if save.sandbox.empty() && with == "--command "+command {
			define, e.lines = "run "+initCommandLine(dir, command, s.Env, program), ""
		}
		e.err.WithHint("%s%s; %s, then run: %s", advice, define, cli.InstallBundles, rebuildCommandLine(cmd, alias, with))
		return e
	}
	apply := "run mcpraft config reload"
	if len(s.Env) > 0 { // a new path in env_files does not reload
		apply = "restart those nodes"
	}
	return &remoteCommandError{
		fault.New(fault.Unsupported, "cannot add a program directly: this is not a local mcpraft dev cluster; add these lines to the nodes' configuration").
			WithStep(fault.StepConfigure).
			WithHint("%sadd the lines to each node that should run the server, %s, then run: %s", advice, apply, rebuildCommandLine(cmd, alias, with)).
			WithDetail("config", lines),
		lines,
	}
}

// cutEnv returns the program that env starts and its variables, whose values belong in files. It does not change
// any other program.
func cutEnv(words []string) (program, variables []string) {
	if path.Base(words[0]) != "env" {
		return words, nil
	}
	start := 1 + slices.IndexFunc(words[1:], func(word string) bool { return !isAssignment(word) })
	if start == 0 || strings.HasPrefix(words[start], "-") {
		return words, nil
	}
	return words[start:], words[1:start]
}

// initCommandLine returns the command that adds a program to the directory of mcpraft init. It omits
// the values of the variables, which may be secret.
func initCommandLine(dir, command string, env map[string]string, program []string) string {
	words := []string{"mcpraft init", dir, "--command", command}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		words = append(words, "--env", shell.Quote(name))
	}
	return strings.Join(words, " ") + " -- " + strings.Join(cli.Map(program, shell.Quote), " ")
}

// secretSuffix returns the end of a secret file's name. A bundle of mcpraft init includes a file only
// if its name has that suffix.
func secretSuffix(a *cli.App) string {
	if _, ok := a.InitDirectory(); ok {
		return ".secret"
	}
	return ""
}

// rebuildCommandLine rebuilds the command line without the program and its related flags. with
// holds the arguments that replace them.
func rebuildCommandLine(cmd *cobra.Command, alias, with string) string {
	words := []string{cmd.CommandPath(), alias, with}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch f.Name {
		case "env", "env-file", "header", "personal-key", "token", "transport", "output", "wait": // secret or not needed
			return
		}
		if sandboxFields[f.Name] != nil {
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			words = append(words, "--"+f.Name+"="+shell.Quote(value))
		}
	})
	return strings.Join(words, " ")
}
