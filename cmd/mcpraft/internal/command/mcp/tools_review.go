package mcp

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// shortHashLen is the number of hash digits that users see and type.
const shortHashLen = 12

// A reviewView holds one server's definitions for review.
type reviewView struct {
	Server      string                `json:"server"`
	Definitions []adminapi.Definition `json:"definitions"`
}

func newToolsReviewCommand(a *cli.App) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "review [SERVER]",
		Short: "Review new and changed tool definitions",
		Long: `Show the tools, prompts, resources and templates of one or all MCP servers that are new or
have changed since they were approved or first listed. Models read these definitions, so a
changed definition can change how models behave.

Removed words appear as [-removed-], and added words as {+added+}. Invisible characters are
escaped, such as \u200b.

Clients cannot use items marked as held until they are approved. Other items are already in
use. To hold future changes, run: mcpraft upstreams set SERVER --pin changes`,
		Example: `  mcpraft tools review
  mcpraft tools review crm`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				servers := args
				if len(args) == 0 {
					var err error
					if servers, err = upstreamNames(ctx, c); err != nil {
						return err
					}
				}
				found := []reviewView{} // non-nil, to encode as []
				for _, server := range servers {
					list, err := definitionsOf(ctx, c, server, all)
					if err != nil {
						return cli.WithVirtualHint(ctx, c, server, err)
					}
					if len(list) > 0 {
						found = append(found, reviewView{server, list})
					}
				}
				return showReview(a, found)
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "include approved definitions")
	return cmd
}

func upstreamNames(ctx context.Context, c *adminapi.Client) (names []string, err error) {
	for r := (&adminapi.UpstreamsRequest{Limit: adminapi.MaxListLimit}); ; {
		page, _, err := c.Upstreams(ctx, r)
		if err != nil {
			return nil, err
		}
		names = append(names, cli.Map(page.Items, func(u adminapi.Upstream) string { return u.Alias })...)
		if r.After = page.Next; r.After == "" {
			return names, nil
		}
	}
}

func definitionsOf(ctx context.Context, c *adminapi.Client, server string, all bool) (list []adminapi.Definition, err error) {
	for r := (&adminapi.DefinitionsRequest{Alias: server, All: all, Limit: adminapi.MaxListLimit}); ; {
		page, _, err := c.Definitions(ctx, r)
		if err != nil {
			return nil, err
		}
		list = append(list, page.Items...)
		if r.After = page.Next; r.After == "" {
			return list, nil
		}
	}
}

func showReview(a *cli.App, found []reviewView) error {
	err := a.Show(found, func(p *cli.Page) {
		for _, of := range found {
			for _, d := range of.Definitions {
				drawDefinition(p, d)
			}
		}
	})
	if err != nil || a.Flags.Output != cli.FormatTable {
		return err
	}
	asked := 0
	for _, of := range found {
		var names []string
		for _, d := range of.Definitions {
			if d.State == "new" || d.State == "changed" {
				names = append(names, d.Name+"@"+d.Hash[:shortHashLen])
			}
		}
		const most = 3
		switch asked += len(names); {
		case len(names) > most:
			a.Note("to approve one: mcpraft tools approve %s %s; to approve all of them, use --all", of.Server, shell.Operands(names[0]))
		case len(names) > 0:
			a.Note("to approve: mcpraft tools approve %s %s", of.Server, shell.Operands(names...))
		}
	}
	if asked == 0 {
		a.Note("no definitions are new or have changed since they were approved or first listed")
	}
	return nil
}

// drawDefinition prints the changes to a definition, or all of it if it has no earlier version.
func drawDefinition(p *cli.Page, d adminapi.Definition) {
	state := d.State
	if d.Held {
		state += ", held"
	}
	p.Line("%s  %s  %s  %s", p.Paint(cli.Bold, d.Public), d.Kind, p.Paint(cli.Yellow, state), d.Hash[:shortHashLen])
	before := make(map[string]string)
	for _, was := range flattenDefinition("", d.Before) {
		before[was.path] = was.text
	}
	for _, is := range flattenDefinition("", d.Now) {
		was, known := before[is.path]
		delete(before, is.path)
		switch {
		case d.Before == nil && is.path != "kind" && is.text != d.Name:
			drawText(p, is.path, is.text)
		case d.Before != nil && (!known || was != is.text):
			drawDifference(p, is.path, was, is.text)
		}
	}
	for _, was := range flattenDefinition("", d.Before) {
		if text, gone := before[was.path]; gone {
			drawDifference(p, was.path, text, "")
		}
	}
	p.Line("")
}

// A reviewResult is the result of approve and reject.
type reviewResult struct {
	Server      string `json:"server"`
	Definitions int    `json:"definitions"`
	cli.Change
}

// newToolsDecisionCommand returns the approve command, or reject if approve is false.
func newToolsDecisionCommand(a *cli.App, approve bool) *cobra.Command {
	var all, yes bool
	cmd := &cobra.Command{
		Use:   "approve SERVER [NAME…]",
		Short: "Approve the current definitions of tools",
		Long: `Approve the current definitions of an MCP server's tools, prompts, resources and templates.
Held items become available to clients, and mcpraft tools review omits them until they change
again.

The command shows the definitions and prompts for confirmation. To skip the prompt, pass
NAME@HASH from tools review to confirm that you read that definition, or pass --yes. If the
server has changed a definition again in the meantime, nothing is approved.`,
		Example: `  mcpraft tools approve crm search
  mcpraft tools approve crm search@3b2f0c9a17de
  mcpraft tools approve crm --all`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			if server, _, ok := strings.Cut(args[0], "__"); ok { // SERVER__TOOL, as tools review prints it
				args = slices.Insert(args, 0, server)
			}
			if all == (len(args) > 1) {
				return cli.UsageError(cmd, errors.New("specify either tool names, or --all for everything that tools review shows"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := definitionsOf(ctx, c, args[0], !all)
				if err != nil {
					return cli.WithVirtualHint(ctx, c, args[0], err)
				}
				if len(list) == 0 && !all && cli.ClientUpstreams(ctx, c, args[0]) != nil {
					return fault.New(fault.Conflict, "cannot review the definitions of %s: no client has listed them", args[0]).
						WithHint("use the server in a client first; to hide a tool now, run: mcpraft tools hide %s__TOOL", args[0])
				}
				chosen, read, err := chooseDefinitions(args[0], list, args[1:])
				if err != nil {
					return err
				}
				if approve && !read && !yes {
					if err := confirmApproval(a, chosen, args[0]); err != nil {
						return err
					}
				}
				return submitDecisions(ctx, a, c, args[0], chosen, approve)
			})
		},
	}
	if !approve {
		cmd.Use, cmd.Short = "reject SERVER [NAME…]", "Reject the current definitions of tools"
		cmd.Long = `Reject the current definitions of an MCP server's tools, prompts, resources and templates.
Clients cannot use them, unless the server has --pin off. Until you approve a rejected tool, its
later definitions wait for an approval, and so do the server's new tools. To hide a tool
regardless of its definition, see tools hide.`
		cmd.Example = `  mcpraft tools reject crm search`
	}
	cmd.Flags().BoolVar(&all, "all", false, "apply to everything that tools review shows, except rejected definitions")
	if approve {
		cmd.Flags().BoolVar(&yes, "yes", false, "approve without showing the definitions or prompting")
	}
	return cmd
}

// chooseDefinitions returns the named definitions from list, or all new and changed ones if names
// is empty. read reports whether every name included a hash.
func chooseDefinitions(server string, list []adminapi.Definition, names []string) (chosen []adminapi.Definition, read bool, err error) {
	if len(names) == 0 {
		chosen = slices.DeleteFunc(list, func(d adminapi.Definition) bool { return d.State == "rejected" })
		if len(chosen) == 0 {
			err = fault.New(fault.NotFound, "no definitions of %s are new or have changed since they were approved or first listed", server)
		}
		return chosen, false, err
	}
	read = true
	for _, text := range names {
		known := func(d adminapi.Definition) bool { return d.Name == text || d.Public == text }
		if !slices.ContainsFunc(list, known) {
			at := strings.LastIndexByte(text, '@')
			if at < 0 || len(text)-at <= shortHashLen {
				return nil, false, fault.New(fault.NotFound, "definition %[2]q not found on %[1]s", server, text).WithHint("to list its definitions, run: mcpraft tools review %s --all", server)
			}
			name, hash := text[:at], text[at+1:]
			known = func(d adminapi.Definition) bool {
				return (d.Name == name || d.Public == name) && strings.HasPrefix(d.Hash, hash)
			}
			if !slices.ContainsFunc(list, known) {
				return nil, false, fault.New(fault.Precondition, "%s has changed %q again, or no longer lists it", server, name).WithHint("mcpraft tools review %s", server)
			}
		} else {
			read = false
		}
		for _, d := range list {
			if known(d) && !slices.ContainsFunc(chosen, func(other adminapi.Definition) bool { return other.Hash == d.Hash }) {
				chosen = append(chosen, d)
			}
		}
	}
	return chosen, read, nil
}

// confirmApproval prints the definitions to approve and asks for confirmation.
func confirmApproval(a *cli.App, chosen []adminapi.Definition, server string) error {
	if !cli.IsTerminal(a.Stdin) {
		return fault.New(fault.Invalid, "cannot prompt for approval: standard input is not a terminal").
			WithHint("specify the definition that you read, as mcpraft tools review %s prints it: %s; or add --yes", server, shell.Operands(chosen[0].Name+"@"+chosen[0].Hash[:shortHashLen]))
	}
	p := &cli.Page{W: a.Stderr, Color: a.Color(a.Stderr), Width: cli.TerminalWidth(a.Stderr)}
	for _, d := range chosen {
		drawDefinition(p, d)
	}
	return a.Confirm("let clients use "+cli.Plural(len(chosen), "definition")+" of "+server+" as shown", server, false)
}

// submitDecisions approves or rejects definitions in batches of maxDecisionBatch.
func submitDecisions(ctx context.Context, a *cli.App, c *adminapi.Client, server string, chosen []adminapi.Definition, approve bool) error {
	var last cli.Change
	for part := range slices.Chunk(chosen, maxDecisionBatch) {
		hashes := cli.Map(part, func(d adminapi.Definition) string { return d.Hash })
		r := &adminapi.JudgeRequest{Alias: server, Approve: hashes}
		if !approve {
			r.JudgeSpec = adminapi.JudgeSpec{Reject: hashes}
		}
		receipt, info, err := c.Judge(ctx, r)
		if err != nil {
			return err
		}
		last = cli.NewChange(receipt, info)
	}
	said := map[bool]string{true: "approved", false: "rejected"}[approve]
	return a.Show(reviewResult{server, len(chosen), last}, func(p *cli.Page) {
		p.Line("%s: %s of %s  index %d", said, cli.Plural(len(chosen), "definition"), server, last.Index)
	})
}

// maxDecisionBatch is the maximum number of definitions per request.
const maxDecisionBatch = 1000
