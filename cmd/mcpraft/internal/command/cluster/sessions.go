package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newSessionsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sessions",
		Short: "Inspect and end MCP sessions",
		Long: `Manage MCP sessions on all nodes. A session ID is a client secret, so lists show
a hash of it. Commands accept the hash, a prefix of at least 8 digits of the
hash, or the session ID itself.`,
		Example: `  mcpraft sessions ls --state active
  mcpraft sessions show 5f3a90c1
  mcpraft sessions kill 5f3a90c1`,
	}
	cmd.AddCommand(newSessionsListCommand(a), newSessionsShowCommand(a), newSessionSettingsCommand(a))
	for _, change := range sessionChanges {
		cmd.AddCommand(newSessionChangeCommand(a, change))
	}
	return cmd
}

func newSessionsListCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	var pages cli.PageFlags
	var r adminapi.SessionsRequest
	var all bool
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List live sessions",
		Long: `List live sessions. Use --all or --state to include ended sessions, which are retained
for a while with the reason they ended. Sessions with the memory or node backend are read
from the node that holds them. Nodes that do not respond are reported.`,
		Example: `  mcpraft sessions ls
  mcpraft sessions ls --all
  mcpraft sessions ls --user https://idp.example#alice --state active -o json`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if r.State != "" {
				if _, err := record.ParseSessionState(r.State); err != nil {
					return err
				}
			}
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			r.After, r.Limit = pages.After, pages.Limit
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				page := func(ctx context.Context, r *adminapi.SessionsRequest) (adminapi.SessionPage, adminapi.Info, error) {
					list, err := listSessions(ctx, c, *r, all || r.State != "")
					return list, adminapi.Info{}, err
				}
				list, err := cli.ListPages(ctx, a, page, &r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				if len(list.Silent) > 0 {
					a.Note("no response from %s: their sessions with the memory or node backend are not listed", strings.Join(list.Silent, ", "))
				}
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					var rows [][]string
					for _, s := range list.Items {
						rows = append(rows, []string{shortSessionID(s), s.State, p.UserOr(s.User, s.User.String()), p.Client(sessionClient(s)), s.Endpoint, s.Protocol, p.Age(s.LastActive), p.Age(s.Created), cli.FirstNonEmpty(s.Transport, "-"), sessionBackend(s)})
					}
					p.Table([]string{"ID", "STATE", "USER", "CLIENT", "UPSTREAM", "PROTOCOL", "ACTIVE", "AGE", "TRANSPORT", "BACKEND"}, rows)
				})
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.User, "user", "", "list only the sessions of this `USER`, as ISSUER#SUBJECT, an email address or a name")
	f.StringVar(&r.Client, "client", "", "list only the sessions of this client `ID`")
	f.BoolVar(&all, "all", false, "include ended sessions")
	f.StringVar(&r.State, "state", "", "list only sessions in this `STATE`: initializing, active, suspended, terminating or dead")
	_ = cmd.RegisterFlagCompletionFunc("state", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		var names []string
		for _, s := range record.SessionStates() {
			names = append(names, s.String())
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	})
	pages.Add(cmd, "MARK")
	read.Add(cmd)
	return cmd
}

// listSessions returns a page of sessions. Unless all is set, it skips dead sessions and keeps
// fetching until the page is full.
func listSessions(ctx context.Context, c *adminapi.Client, r adminapi.SessionsRequest, all bool) (adminapi.SessionPage, error) {
	if all {
		page, _, err := c.Sessions(ctx, &r)
		return page, err
	}
	want := int(r.Limit)
	if want == 0 {
		want = adminapi.DefaultListLimit
	}
	live := adminapi.SessionPage{Items: []adminapi.Session{}}
	for {
		r.Limit = uint64(want - len(live.Items))
		page, _, err := c.Sessions(ctx, &r)
		if err != nil {
			return live, err
		}
		for _, s := range page.Items {
			if s.State != record.Dead.String() {
				live.Items = append(live.Items, s)
			}
		}
		live.Next, r.After = page.Next, page.Next
		live.Silent = slices.Compact(slices.Sorted(slices.Values(append(live.Silent, page.Silent...))))
		if page.Next == "" || len(live.Items) >= want {
			return live, nil
		}
	}
}

// sessionBackend returns a session's backend, plus the node if the session is local to one.
func sessionBackend(s adminapi.Session) string {
	if replicated := record.BackendReplicated.String(); s.Backend == "" || s.Backend == replicated {
		return replicated
	}
	return s.Backend + "@" + s.OwnerNode
}

// shortSessionID returns the abbreviated session ID used in lists.
func shortSessionID(s adminapi.Session) string { return s.ID[:min(8, len(s.ID))] }

// completeSessions completes the IDs of live sessions.
func completeSessions(a *cli.App, cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.Complete(cmd, func(ctx context.Context, c *adminapi.Client) (ids []string, err error) {
		list, err := listSessions(ctx, c, adminapi.SessionsRequest{}, false)
		for _, s := range list.Items {
			if id := shortSessionID(s); !slices.Contains(args, id) {
				ids = append(ids, id)
			}
		}
		return ids, err
	})
}

func newSessionsShowCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:               "show ID",
		Short:             "Show a session",
		Example:           `  mcpraft sessions show 5f3a90c1`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.Completer(completeSessions),
		RunE: func(cmd *cobra.Command, args []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				s, _, err := c.Session(ctx, &adminapi.SessionRequest{ReadOptions: options, ID: args[0]})
				if err != nil {
					return noSession(err)
				}
				return a.Show(s, func(p *cli.Page) { p.Fields(sessionFields(p, s)...) })
			})
		},
	}
	read.Add(cmd)
	return cmd
}

// noSession adds a hint to a session-not-found error.
func noSession(err error) error {
	if e, ok := errors.AsType[*fault.Error](err); ok && e.Kind == fault.NotFound {
		e.Hint = "to list sessions, run: mcpraft sessions ls"
	}
	return err
}

func sessionFields(p *cli.Page, s adminapi.Session) [][2]string {
	state := s.State
	if s.ByAdmin {
		state += " (by an administrator)"
	}
	if s.Reason != "" {
		state += ": " + s.Reason
	}
	streams := "-" // not counted
	if s.Streams != nil {
		streams = strconv.FormatUint(*s.Streams, 10)
	}
	return [][2]string{
		{"id", s.ID},
		{"state", state},
		{"user", p.UserOr(s.User, s.User.String())},
		{"client", cli.FirstNonEmpty(sessionClient(s), "-")},
		{"upstream", cli.FirstNonEmpty(s.Endpoint, "-")},
		{"node", cli.FirstNonEmpty(s.OwnerNode, "-")},
		{"backend", sessionBackend(s)},
		{"protocol", cli.FirstNonEmpty(s.Protocol, "-")},
		{"transport", cli.FirstNonEmpty(s.Transport, "-")},
		{"authenticated by", cli.FirstNonEmpty(s.AuthMethod, "-")},
		{"log level", cli.FirstNonEmpty(s.LogLevel, "-")},
		{"streams", streams},
		{"upstream state", cli.FirstNonEmpty(bindingTexts(s), "-")},
		{"metadata", cli.FirstNonEmpty(cli.JoinPairs(s.Metadata), "-")},
		{"created", cli.FormatTime(s.Created)},
		{"last active", cli.FormatTime(s.LastActive)},
		{"expires", cli.FormatTime(s.Expires)},
		{"ended", cli.FormatTime(s.Ended)},
		{"revision", strconv.FormatUint(s.Revision, 10)},
	}
}

// sessionClient returns the client ID, or else the client's self-reported name and version.
func sessionClient(s adminapi.Session) string {
	return cli.FirstNonEmpty(s.ClientID, strings.TrimSpace(cli.JSONString(s.ClientInfo, "name")+" "+cli.JSONString(s.ClientInfo, "version")))
}

// bindingTexts describes a session's upstream sessions and subscriptions.
func bindingTexts(s adminapi.Session) string {
	var list []string
	for _, b := range s.Bindings {
		line := b.Upstream + " " + b.Protocol
		if b.Session {
			line += ", dedicated session"
		}
		if b.Subscriptions > 0 {
			line += fmt.Sprintf(", %d subscriptions", b.Subscriptions)
		}
		list = append(list, line)
	}
	return strings.Join(list, "; ")
}

// A sessionChange is a command that moves sessions to another state.
type sessionChange struct {
	verb, done, short, long string
	call                    func(ctx context.Context, c *adminapi.Client, id string) (adminapi.Receipt, adminapi.Info, error)
}

var sessionChanges = []sessionChange{
	{
		"kill", "killed", "End sessions immediately on all nodes",
		"End sessions immediately on all nodes. Their clients receive a 404 and open new sessions.",
		func(ctx context.Context, c *adminapi.Client, id string) (adminapi.Receipt, adminapi.Info, error) {
			return c.KillSession(ctx, &adminapi.KillSessionRequest{WriteOptions: cli.IdempotentWrite(), ID: id})
		},
	},
	{
		"suspend", "suspended", "Suspend sessions until they are resumed",
		"Suspend sessions. Their requests are denied until an administrator resumes them.",
		func(ctx context.Context, c *adminapi.Client, id string) (adminapi.Receipt, adminapi.Info, error) {
			return c.SuspendSession(ctx, &adminapi.SuspendSessionRequest{WriteOptions: cli.IdempotentWrite(), ID: id})
		},
	},
	{
		"resume", "resumed", "Resume suspended sessions",
		"Resume suspended sessions, regardless of who suspended them.",
		func(ctx context.Context, c *adminapi.Client, id string) (adminapi.Receipt, adminapi.Info, error) {
			return c.ResumeSession(ctx, &adminapi.ResumeSessionRequest{WriteOptions: cli.IdempotentWrite(), ID: id})
		},
	},
}

// maxSessionArgs limits how many sessions one command changes.
const maxSessionArgs = 100

func newSessionChangeCommand(a *cli.App, what sessionChange) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:               what.verb + " ID…",
		Short:             what.short,
		Long:              what.long + " The command stops at the first failure; earlier changes remain in effect.",
		Example:           "  mcpraft sessions " + what.verb + " 5f3a90c1",
		Args:              cobra.RangeArgs(1, maxSessionArgs),
		ValidArgsFunction: a.Completer(completeSessions),
		RunE: func(cmd *cobra.Command, args []string) error {
			type changed struct {
				ID string `json:"id"`
				cli.Change
			}
			list := []changed{}
			failed := a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				for _, id := range args {
					if dryRun {
						s, info, err := c.Session(ctx, &adminapi.SessionRequest{ID: id})
						would, err := cli.DryRunChange("session "+id, s.Revision, 0, info, err)
						if err != nil {
							return noSession(err)
						}
						list = append(list, changed{id, would})
						continue
					}
					receipt, info, err := what.call(ctx, c, id)
					if err != nil {
						return noSession(err)
					}
					list = append(list, changed{id, cli.NewChange(receipt, info)})
				}
				return nil
			})
			if len(list) == 0 {
				return failed
			}
			if err := a.Show(list, func(p *cli.Page) {
				for _, s := range list {
					if dryRun {
						p.Line("would %s session %s  revision %d", what.verb, s.ID, s.Revision)
						continue
					}
					if s.Index == 0 { // node-local sessions are not in the Raft log
						p.Line("%s session %s", what.done, s.ID)
						continue
					}
					p.Line("%s session %s  index %d", what.done, s.ID, s.Index)
				}
			}); err != nil {
				return err
			}
			return failed
		},
	}
	cli.AddDryRun(cmd, &dryRun)
	return cmd
}
