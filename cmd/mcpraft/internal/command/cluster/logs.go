package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// FollowInterval is the polling interval of --follow.
const FollowInterval = time.Second

func newLogsCommand(a *cli.App) *cobra.Command {
	var all, follow bool
	var lines uint64
	var level string
	cmd := &cobra.Command{
		Use:   "logs [NODE]",
		Short: "Show the latest log lines of any node",
		Long: `Show the latest log lines of NODE, or of the node that handles the request. Any node can return
the log of another node. A node retains up to 2,000 lines (at most 1 MiB) since it started. For older lines,
see its standard error on the host. For the logs of stdio servers, use mcpraft upstreams logs.`,
		Example: `  mcpraft logs
  mcpraft logs node-2 --level warn
  mcpraft logs --all --follow
  mcpraft logs node-2 -n 2000 -o json     # one JSON object per line`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.Completer(completeMembers),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case a.Flags.Output == cli.FormatYAML:
				return fault.New(fault.Invalid, "logs does not support -o yaml").WithHint("use -o json for one object per line")
			case all && len(args) > 0:
				return fault.New(fault.Invalid, "--all cannot be used with a node name").WithHint("omit either --all or the node name")
			case lines == 0 || lines > adminapi.MaxNodeLogLines:
				return fault.New(fault.Invalid, "invalid -n %d: must be between 1 and %d, the number of lines that a node retains", lines, adminapi.MaxNodeLogLines)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				t := logReader{App: a, client: c, level: level, logs: []*adminapi.LogsRequest{{Node: strings.Join(args, "")}}}
				if all {
					status, _, err := c.Status(ctx, &adminapi.StatusRequest{})
					if err != nil {
						return err
					}
					t.logs = nil
					for _, m := range status.Members {
						if !m.Former {
							t.logs = append(t.logs, &adminapi.LogsRequest{Node: m.Node})
						}
					}
				}
				return t.run(ctx, lines, follow)
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "show the logs of all nodes, in time order")
	f.BoolVarP(&follow, "follow", "f", false, "stream new lines as they are written")
	f.Uint64VarP(&lines, "lines", "n", adminapi.DefaultNodeLogLines, "number of latest lines to show")
	f.StringVar(&level, "level", "", "show only this `LEVEL` and above: debug, info, warn or error")
	_ = cmd.RegisterFlagCompletionFunc("level", cobra.FixedCompletions([]string{"debug", "info", "warn", "error"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// A logReader reads the logs of several nodes and tracks its position in each.
type logReader struct {
	*cli.App
	client       *adminapi.Client
	level        string
	logs         []*adminapi.LogsRequest
	unresponsive map[string]bool // nodes already reported as not responding
}

// A nodeLine is a log line and the node that wrote it.
type nodeLine struct {
	node string
	adminapi.NodeLogLine
}

func (t *logReader) run(ctx context.Context, newest uint64, follow bool) error {
	t.unresponsive = make(map[string]bool)
	lines, err := t.read(ctx, newest)
	if err != nil {
		return err
	}
	if n := len(lines); uint64(n) > newest {
		lines = lines[uint64(n)-newest:]
	}
	if err := t.print(lines); err != nil || !follow {
		return err
	}
	tick := time.NewTicker(FollowInterval)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		lines, _ := t.read(ctx, 0) // read reports failed nodes, which may recover
		if err := t.print(lines); err != nil {
			return err
		}
	}
	return nil
}

// read queries all nodes concurrently. newest is the number of recent lines to fetch; 0 fetches all
// lines since the previous call. It returns an error only if no node responded.
func (t *logReader) read(ctx context.Context, newest uint64) (lines []nodeLine, err error) {
	answers, errs := make([][]nodeLine, len(t.logs)), make([]error, len(t.logs))
	var wg sync.WaitGroup
	for i, r := range t.logs {
		wg.Go(func() {
			r.Level = t.level
			answers[i], errs[i] = logOf(ctx, t.client, r, newest)
		})
	}
	wg.Wait()
	answered := 0
	for i, r := range t.logs {
		lines = append(lines, answers[i]...)
		switch {
		case errs[i] == nil:
			answered++
			t.unresponsive[r.Node] = false
		case ctx.Err() == nil && !t.unresponsive[r.Node] && (len(t.logs) > 1 || newest == 0):
			t.unresponsive[r.Node] = true
			t.Note("cannot read the log of %s: %s", cli.FirstNonEmpty(r.Node, "the node"), fault.As(errs[i]).Message)
		}
	}
	if answered == 0 {
		err = errs[0]
	}
	slices.SortStableFunc(lines, func(a, b nodeLine) int { return cmp.Compare(a.Number, b.Number) })
	return lines, err
}

// logOf reads a node's log. newest is the number of recent lines to fetch; 0 fetches all lines
// after r.After. It advances r for the next call.
func logOf(ctx context.Context, c *adminapi.Client, r *adminapi.LogsRequest, newest uint64) (lines []nodeLine, err error) {
	if newest == 0 && r.After == 0 { // the node has not responded yet
		newest = adminapi.DefaultNodeLogLines
	}
	r.Limit = newest
	if newest == 0 || newest > adminapi.DefaultNodeLogLines { // may need more than one response
		r.After, r.Limit = max(r.After, 1), adminapi.MaxNodeLogLines
	}
	for {
		log, _, err := c.Logs(ctx, r)
		if err != nil {
			return lines, err
		}
		r.Node = log.Node // follow the same node even if another one responds
		for _, line := range log.Lines {
			lines = append(lines, nodeLine{log.Node, line})
		}
		done := r.After == 0 || len(log.Lines) == 0
		if r.After = max(log.Next, 1); done {
			return lines, nil
		}
	}
}

func (t *logReader) print(lines []nodeLine) error {
	var b bytes.Buffer
	for _, l := range lines {
		if t.Flags.Output == cli.FormatJSON {
			b.Write(cli.EscapeJSON(l.Line))
			b.WriteByte('\n')
			continue
		}
		fmt.Fprintln(&b, l.text())
	}
	_, err := t.Stdout.Write(b.Bytes())
	return err
}

// text formats the line as mcpraft dev does, plus a timestamp.
func (l nodeLine) text() string {
	var b bytes.Buffer
	record, err := recordOf(l.Line)
	if err != nil || slog.NewTextHandler(&b, &slog.HandlerOptions{Level: record.Level}).Handle(context.Background(), record) != nil {
		return l.node + " | " + cli.Escape(string(l.Line))
	}
	return l.node + " | " + record.Time.Format("2006-01-02T15:04:05.000Z07:00") + " " + devnode.ShortLine(cli.Escape(strings.TrimSpace(b.String())), l.node)
}

// recordOf parses a line written by slog's JSON handler.
func recordOf(line []byte) (r slog.Record, err error) {
	attrs, err := attrsOf(line)
	for _, a := range attrs {
		text := a.Value.String()
		switch {
		case a.Key == slog.TimeKey && r.Time.IsZero():
			r.Time, err = time.Parse(time.RFC3339Nano, text)
		case a.Key == slog.LevelKey && r.Message == "":
			err = r.Level.UnmarshalText([]byte(text))
		case a.Key == slog.MessageKey && r.Message == "":
			r.Message = text
		default:
			r.AddAttrs(a)
		}
		if err != nil {
			return r, err
		}
	}
	return r, err
}

// attrsOf returns the members of a JSON object, in order.
func attrsOf(object []byte) (attrs []slog.Attr, err error) {
	d := json.NewDecoder(bytes.NewReader(object))
	if _, err := d.Token(); err != nil {
		return nil, err
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return nil, err
		}
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return nil, err
		}
		attr := slog.String(fmt.Sprint(key), string(value))
		var text string
		if value[0] == '{' {
			group, err := attrsOf(value)
			if err != nil {
				return nil, err
			}
			attr.Value = slog.GroupValue(group...)
		} else if json.Unmarshal(value, &text) == nil && value[0] == '"' {
			attr.Value = slog.StringValue(text)
		}
		attrs = append(attrs, attr)
	}
	return attrs, nil
}
