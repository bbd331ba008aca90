package rootcmd

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/access"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
)

var (
	// clearableFlags accept an empty value, which removes a text or a setting and widens nothing.
	// So does a flag whose help describes what "empty:" means. Every other flag rejects an empty value.
	clearableFlags = []string{
		"after", "credential", "date", "description", "failure-mode", "instructions", "location", "owner", "per", "prompts",
		"reason", "recovery", "secret", "title", "tools", "when-full",
	}

	// readCommands are the last words of the commands that only display something. A check, such as
	// can-i or verify, is not listed, because a script can base a decision on its exit code.
	readCommands = []string{
		"export", "find", "gaps", "inspect", "labels", "logs", "ls", "members", "review", "show", "status", "timeline", "top",
		"watch", "whereis", "who-can",
	}

	// harmlessFlags do not affect access, whatever their values are.
	harmlessFlags = []string{
		"backend", "cleanup-interval", "clients", "compression", "consistency", "description", "duration", "failover-timeout",
		"grace", "health-interval", "health-threshold", "health-timeout", "instructions", "location", "nodes",
		"out", "pool-keep-alive", "pool-overflow", "pool-size", "pool-timeout", "ready-file", "reason", "recovery",
		"request-timeout", "restart-after", "scratch", "seconds", "sessions", "title", "to", "tombstone-ttl", "transport", "wait",
	}

	// nameFlags take subjects, resources or other names that are compared exactly.
	nameFlags = []string{
		"action", "add", "as", "client", "except", "for", "group", "on", "permissions", "prompts", "resource", "resources",
		"role", "scope", "server", "tool", "tools", "upstream", "user", "who",
	}

	// nameCommands take such names as arguments. The commands that remove a rule are not listed, so
	// that a rule with a wrong name can be removed.
	nameCommands = []string{"mcpraft auth block", "mcpraft auth grant", "mcpraft auth can-i", "mcpraft auth who-can", "mcpraft tools hide"}

	// verbatimCommands take arguments that may be empty.
	verbatimCommands = []string{"mcpraft stdio", "mcpraft audit hash", "mcpraft tools find", "mcpraft exec", "mcpraft cluster in-turn"}

	// commaJoinedNames matches a URI or a subject that is followed by a comma and another name.
	// Both can contain commas, so commands do not split them, and the whole would match nothing.
	commaJoinedNames = regexp.MustCompile(`(resource/|://|#|token/).*, *!?((resource|tool|prompt|server|upstream|token)/|(user|group|client|issuer):|[\w*-]+(#|__|/\w+://))`)
)

// checkCommandLine rejects flags and arguments that a command would misread. It runs before the
// flags are parsed, because parsing loses how a value was spelled and how often it was given.
// It leaves unknown commands and flags for Cobra to report. Input that cannot widen access gets only
// a warning.
func checkCommandLine(a *cli.App, root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	if err != nil || !cmd.HasParent() {
		return nil //nolint:nilerr // see above
	}
	cmd.InitDefaultHelpFlag() // also adds the inherited flags
	flags, given := cmd.Flags(), make(map[string][]string)
	var order []*pflag.Flag
	err = flags.ParseAll(rest, func(f *pflag.Flag, value string) error {
		if given[f.Name] = append(given[f.Name], value); len(given[f.Name]) == 1 {
			order = append(order, f)
		}
		return nil
	})
	if err != nil || given["help"] != nil {
		return nil //nolint:nilerr // see above
	}
	exact := given["force"] == nil && cmd.CommandPath() != "mcpraft auth revoke"
	reads := slices.Contains(readCommands, cmd.Name())
	for _, f := range order {
		global := root.PersistentFlags().Lookup(f.Name) == f // an empty value would select another cluster or token
		harmless := reads && !global || slices.Contains(harmlessFlags, f.Name)
		if err := warnIf(a, harmless && !hasInvalidInteger(f, given[f.Name]), checkFlag(cmd, f, given[f.Name], exact)); err != nil {
			return err
		}
	}
	return warnIf(a, reads, checkArguments(cmd, exact))
}

// hasInvalidInteger reports whether f is an integer flag with a value that is an integer in no notation.
func hasInvalidInteger(f *pflag.Flag, values []string) bool {
	return strings.Contains(f.Value.Type(), "int") && slices.ContainsFunc(values, func(v string) bool {
		_, err := strconv.ParseInt(v, 0, 64)
		return err != nil
	})
}

// warnIf prints err as a warning if harmless is true, and otherwise returns it.
func warnIf(a *cli.App, harmless bool, err error) error {
	if err == nil || !harmless {
		return err
	}
	a.Note("warning: %s; continuing anyway", fault.As(err).Message)
	return nil
}

// checkFlag checks all values that were given for f. If exact is false, any spelling of a name passes.
func checkFlag(cmd *cobra.Command, f *pflag.Flag, values []string, exact bool) error {
	_, repeatable := f.Value.(pflag.SliceValue)
	global := cmd.Root().PersistentFlags().Lookup(f.Name) == f // an alias or a wrapper script sets these, and its user overrides them
	if !repeatable && !global && slices.ContainsFunc(values, func(v string) bool { return v != values[0] }) {
		return fault.New(fault.Invalid, "invalid --%s: must be given only once", f.Name).WithHint("remove the extra values")
	}
	clearable := slices.Contains(clearableFlags, f.Name) || strings.Contains(f.Usage, "empty:") ||
		f.Name == "when" && cmd.CommandPath() == "mcpraft auth roles put" // checked against the stored role
	for _, value := range values {
		if value == "" && clearable {
			continue
		}
		for _, item := range itemsOf(f, value) {
			var err error
			switch kind := f.Value.Type(); {
			case strings.TrimSpace(item) == "":
				return emptyFlag(cmd, f, item != value)
			case strings.HasPrefix(kind, "int"), strings.HasPrefix(kind, "uint"):
				if err = notation.CheckInt(item); err != nil {
					err = fault.New(fault.Invalid, "invalid --%s: %v", f.Name, err).WithHint("for flags and examples, run: %s --help", cmd.CommandPath())
				}
			case exact && strings.HasPrefix(kind, "string") && slices.Contains(nameFlags, f.Name):
				err = checkName(cmd, "--"+f.Name, item)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// itemsOf splits a value as the command will.
func itemsOf(f *pflag.Flag, value string) []string {
	switch {
	case f.Value.Type() == "stringSlice":
		return cli.Map(strings.Split(value, ","), strings.TrimSpace)
	case f.Value.Type() == cli.SubjectsType:
		if subjects, err := cli.SplitSubjects(value); err == nil && subjects != nil { // parsing reports an error
			return subjects
		}
		return []string{value}
	case f.Name == "on" && f.Value.Type() == "stringArray", f.Name == "except":
		return cli.ExpandResources([]string{value})
	case f.Name == "role", f.Name == "add": // ROLE@RESOURCE,…
		held := access.ParseHeldRole(value)
		return append(held.On, held.Role)
	default:
		return []string{value}
	}
}

func emptyFlag(cmd *cobra.Command, f *pflag.Flag, partly bool) error {
	if partly {
		return fault.New(fault.Invalid, "invalid --%s: must not have an empty item", f.Name).WithHint("%s or an extra comma", cli.UnsetVariableHint)
	}
	remedy := "omit the flag"
	switch {
	case len(f.Annotations[cli.EmptyRemedy]) > 0:
		remedy = f.Annotations[cli.EmptyRemedy][0]
	case cmd.Flags().Lookup("no-"+f.Name) != nil:
		remedy = "remove the setting with --no-" + f.Name
	case cmd.Flags().Lookup("unset") != nil && cmd.LocalFlags().Lookup(f.Name) != nil:
		remedy = "omit the flag; if the setting has a default, restore the default with --unset " + f.Name
	}
	return fault.New(fault.Invalid, "invalid --%s: must not be empty", f.Name).WithHint("%s, or %s", cli.UnsetVariableHint, remedy)
}

// checkArguments checks the arguments that are not flags. An empty argument would count as omitted,
// and an omitted name often means "all".
func checkArguments(cmd *cobra.Command, exact bool) error {
	flags := cmd.Flags()
	for i, arg := range flags.Args() {
		ofProgram := flags.ArgsLenAtDash() > 0 && i >= flags.ArgsLenAtDash() && strings.Contains(cmd.Use, "-- ")
		switch {
		case ofProgram, slices.Contains(verbatimCommands, cmd.CommandPath()):
		case strings.TrimSpace(arg) == "":
			return fault.New(fault.Invalid, "invalid argument %d: must not be empty", i+1).WithHint("%s", cli.UnsetVariableHint)
		case exact && slices.Contains(nameCommands, cmd.CommandPath()):
			if err := checkName(cmd, "argument", arg); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkName rejects a name that would silently match nothing.
func checkName(cmd *cobra.Command, field, name string) error {
	check := notation.CheckName
	if field == "--group" {
		check = notation.CheckBareName
	}
	var e *fault.Error
	if err := check(name); err != nil {
		e = fault.New(fault.Invalid, "invalid %s: %v", field, err).WithHint("%s", notation.RetypeHint)
	} else if commaJoinedNames.MatchString(name) {
		e = fault.New(fault.Invalid, "invalid %s: %.80q would be one name, because a URI or a subject can contain commas", field, name).
			WithHint("use a separate %s for each name", field)
	} else {
		return nil
	}
	if cmd.Flags().Lookup("force") != nil {
		e.Hint += "; if the name is correct, add --force"
	}
	return e
}
