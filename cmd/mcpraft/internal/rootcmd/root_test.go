package rootcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestEveryCommandHasHelpWithAnExample(t *testing.T) {
	a, _, _ := clitest.NewApp()
	clitest.WalkCommands(New(a), func(cmd *cobra.Command) {
		switch {
		case cmd.Name() == "help" || cmd.Hidden:
		case cmd.Short == "" || strings.HasSuffix(cmd.Short, "."):
			t.Errorf("%s: the synopsis %q is not a line without a full stop", cmd.CommandPath(), cmd.Short)
		case !strings.Contains(cmd.Example, "  mcpraft "):
			t.Errorf("%s has no example", cmd.CommandPath())
		case cmd.Parent() == cmd.Root() && cmd.GroupID == "":
			t.Errorf("%s is in no group of the help page", cmd.CommandPath())
		}
	})
}

// A misspelt word below a command that groups others must not be answered with
// help and success: scripts would go on.
func TestUnknownSubcommandsAreRefusedEverywhere(t *testing.T) {
	a, _, _ := clitest.NewApp()
	var groups []string
	clitest.WalkCommands(New(a), func(cmd *cobra.Command) {
		if cmd.HasSubCommands() {
			groups = append(groups, strings.TrimPrefix(cmd.CommandPath(), "mcpraft"))
		}
	})
	for _, group := range groups {
		a, stdout, stderr := clitest.NewApp()
		code := Execute(t.Context(), a, append(strings.Fields(group), "qqqqqqqq"))
		if code != 2 || stdout.Len() > 0 || !strings.Contains(stderr.String(), `has no command "qqqqqqqq"`) {
			t.Errorf("mcpraft%s qqqqqqqq: exit %d, stdout %q, stderr %q", group, code, stdout, stderr)
		}
	}
}

// runError is what a command line with args answers when its command fails with
// err.
func runError(ctx context.Context, err error, args ...string) (code int, stdout, stderr string) {
	a, out, errs := clitest.NewApp()
	a.Flags.Output = outputOf(args)
	return Exit(ctx, a, err), out.String(), errs.String()
}

func TestEveryKindOfFailureHasItsExitCodeAndJSON(t *testing.T) {
	for k := fault.Kind(1); k.Known(); k++ {
		err := fmt.Errorf("wrapped: %w", fault.New(k, "what was found").WithHint("what to do").WithDetail("request_id", "r1"))
		code, stdout, stderr := runError(t.Context(), err, "-o", "json")
		if code != k.Exit() || stdout != "" {
			t.Errorf("%v: exit %d and stdout %q, want %d and nothing", k, code, stdout, k.Exit())
		}
		var got struct {
			Error struct {
				Code, Message, Hint string
				Retryable           bool
				RequestID           string `json:"request_id"`
			}
		}
		if err := json.Unmarshal([]byte(stderr), &got); err != nil {
			t.Fatalf("%v: %v in %s", k, err, stderr)
		}
		e := got.Error
		if e.Code != k.String() || e.Message != "what was found" || e.Hint != "what to do" || e.Retryable != k.Retryable() || e.RequestID != "r1" {
			t.Errorf("%v: %+v", k, e)
		}
	}
}

func TestAnInterruptedCommandExits130(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if code, _, stderr := runError(ctx, fmt.Errorf("asking: %w", context.Canceled)); code != exitInterrupted || stderr != "interrupted\n" {
		t.Errorf("exit %d, stderr %q", code, stderr)
	}
}

func TestFormatIsFoundOnABrokenCommandLine(t *testing.T) {
	for line, want := range map[string]cli.Format{
		"":                        cli.FormatTable,
		"status":                  cli.FormatTable,
		"status -o json":          cli.FormatJSON,
		"-o=yaml status":          cli.FormatYAML,
		"-ojson":                  cli.FormatJSON,
		"status --output json --": cli.FormatJSON,
		"x --output=yaml --bogus": cli.FormatYAML,
		"x -o":                    cli.FormatTable,
		"x -o xml":                cli.FormatTable,
		"x -- -o json":            cli.FormatTable,
	} {
		if got := outputOf(strings.Fields(line)); got != want {
			t.Errorf("%q: %s, want %s", line, got, want)
		}
	}
}

func TestHintsAreOfUseToWhoReadsThem(t *testing.T) {
	a, _, _ := clitest.NewApp()
	root := New(a)
	for _, c := range []struct{ command, hint, want string }{
		{"upstreams test", "mcpraft upstreams test mine", ""},
		{"upstreams show", "mcpraft upstreams test mine", "mcpraft upstreams test mine"},
		{"status", "try again; see mcpraft status", "try again"},
		{"pitr label", "to update the current revision, add --if-revision 13", ""},
		{"registry register", "to update the current revision, add --if-revision 13", "to update the current revision, add --if-revision 13"},
		{"tools call", "for flags and examples, run: mcpraft tools call --help", "for flags and examples, run: mcpraft tools call --help"},
	} {
		cmd, _, err := root.Find(strings.Fields(c.command))
		if got := hintFor(cmd, c.hint); err != nil || got != c.want {
			t.Errorf("%s says %q, want %q (%v)", c.command, got, c.want, err)
		}
	}
	revoked := func() error { return fault.New(fault.Unauthenticated, "the token is revoked") }
	for from, want := range map[string]string{"": `comes from context "prod"`, "MCPRAFT_TOKEN": "comes from MCPRAFT_TOKEN", "--token": "comes from --token"} {
		t1 := cli.Target{Addresses: []string{"n:1"}, Token: "x", TokenFrom: from, Context: "prod"}
		if err := fault.As(t1.Explain(revoked())); !strings.Contains(err.Hint, want) {
			t.Errorf("a token of %q: %s, want %s", from, err.Hint, want)
		}
	}
}
