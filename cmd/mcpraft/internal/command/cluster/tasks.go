package cluster

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const sampleTask = "t-019b63d2a4c07f3e9a51c8d06e2b47f1"

func newTasksCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tasks",
		Short: "Inspect and cancel MCP tasks",
		Long: `Inspect and cancel tasks, which are tool calls whose clients poll for the result. These
commands never show the arguments or the result of a task.`,
		Example: "  mcpraft tasks ls\n  mcpraft tasks show " + sampleTask,
	}
	tasks := cli.Kind[adminapi.Task]{
		Noun: "task", Sample: sampleTask,
		List: func(ctx context.Context, c *adminapi.Client, q cli.ListQuery) (adminapi.Page[adminapi.Task], adminapi.Info, error) {
			return c.Tasks(ctx, &adminapi.TasksRequest{Status: adminapi.TasksActive, Limit: q.Limit}) // for completion
		},
		Get: func(ctx context.Context, c *adminapi.Client, id string, o adminapi.ReadOptions) (adminapi.Task, adminapi.Info, error) {
			a.LearnIssuerNames(ctx, c)
			return c.Task(ctx, &adminapi.TaskRequest{ReadOptions: o, ID: id})
		},
		Name:   func(t adminapi.Task) string { return t.ID },
		Detail: showTask,
	}
	show, cancel := tasks.ShowCommand(a), newTaskCancelCommand(a)
	show.Use, cancel.ValidArgsFunction = "show ID", show.ValidArgsFunction
	cmd.AddCommand(newTasksListCommand(a), show, cancel)
	return cmd
}

func newTasksListCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	var pages cli.PageFlags
	var r adminapi.TasksRequest
	var all bool
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List active tasks",
		Long: `List the active tasks of your tools, oldest first. --all includes ended tasks, which are
retained for mcp.tasks.ttl. OWNER is the node that waits for the server's response. A task
has no owner while it waits for a person or for the client's next poll.`,
		Example: `  mcpraft tasks ls
  mcpraft tasks ls --status failed --server crm`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if all && cmd.Flags().Changed("status") {
				return cli.UsageError(cmd, errors.New("--all cannot be used with --status"))
			}
			if r.ReadOptions, err = read.Options(cmd); err != nil {
				return err
			}
			r.Status, r.After, r.Limit = cli.TextIf(!all, r.Status), pages.After, pages.Limit
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				list, err := cli.ListPages(ctx, a, c.Tasks, &r, &r.After, &r.Limit)
				if err != nil {
					return err
				}
				a.LearnIssuerNames(ctx, c)
				return a.ShowPage(list.Next, list, func(p *cli.Page) {
					p.Table([]string{"ID", "STATUS", "TOOL", "USER", "OWNER", "SIZE", "AGE"}, cli.Map(list.Items, func(t adminapi.Task) []string {
						return []string{t.ID, taskStatus(&t), mcpconn.WireName(t.Server, t.Tool), p.User(t.User), cli.FirstNonEmpty(t.OwnerNode, "-"), cli.FormatSize(int64(t.Bytes)), p.Age(t.Created)}
					}))
				})
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "include ended tasks")
	f.StringVar(&r.Status, "status", adminapi.TasksActive, "list only tasks with this `STATUS`: active, working, input_required, completed, failed or cancelled")
	f.StringVar(&r.Server, "server", "", "list only the tasks of the upstream with this `NAME`")
	f.StringVar(&r.User, "user", "", "list only the tasks of this `USER`, as ISSUER#SUBJECT, an email address, a name or token/NAME")
	pages.Add(cmd, "ID")
	read.Add(cmd)
	return cmd
}

// taskStatus returns the status with its reason, as in "failed (restored)".
func taskStatus(t *adminapi.Task) string {
	if t.Approval != "" {
		return "needs approval (" + t.Approval + ")"
	}
	reason := cli.FirstNonEmpty(t.Reason, cli.TextIf(t.ToolError, "tool error"))
	return t.Status + cli.TextIf(reason != "", " ("+reason+")")
}

func showTask(_ context.Context, _ *adminapi.Client, p *cli.Page, t adminapi.Task) {
	owner, expires := "-", "retained until"
	if t.Status == record.TaskWorking.String() || t.Status == record.TaskInputRequired.String() {
		owner, expires = cli.FirstNonEmpty(t.OwnerNode, "none; waits for a person or for the client's next poll"), "deadline"
	}
	p.Fields(
		[2]string{"id", t.ID},
		[2]string{"status", taskStatus(&t)},
		[2]string{"tool", mcpconn.WireName(t.Server, t.Tool)},
		[2]string{"user", p.User(t.User)},
		[2]string{"endpoint", cli.Prefixed("/servers/", t.Endpoint) + "/mcp"},
		[2]string{"owner", owner},
		[2]string{"size", cli.FormatSize(int64(t.Bytes))},
		[2]string{"created", cli.FormatTime(t.Created)},
		[2]string{"updated", cli.FormatTime(t.Updated)},
		[2]string{expires, cli.FormatTime(t.Expires)},
	)
}

func newTaskCancelCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel an active task",
		Long: `Cancel an active task. The client's next poll returns the status cancelled, and the task's
owner asks the server to stop. The tool may already have run, in part or completely.`,
		Example: "  mcpraft tasks cancel " + sampleTask,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				receipt, info, err := c.CancelTask(ctx, &adminapi.CancelTaskRequest{WriteOptions: cli.IdempotentWrite(), ID: args[0]})
				if err != nil {
					return err
				}
				done := struct {
					ID string `json:"id"`
					cli.Change
				}{args[0], cli.NewChange(receipt, info)}
				return a.Show(done, func(p *cli.Page) { p.Line("canceled task %s  index %d", done.ID, done.Index) })
			})
		},
	}
}
