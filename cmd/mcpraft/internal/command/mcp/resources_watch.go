package mcp

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/stdiobridge"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// watchEvents lists the resource changes that can be watched.
var watchEvents = []string{"create", "update", "delete"}

// Keys that the gateway sets in the _meta of an update notification.
const (
	metaEvent      = "io.github.mcpraft/event"
	metaSubscribed = "io.github.mcpraft/begun" // synthetic update: the server has only now received the subscription
)

func newResourcesWatchCommand(a *cli.App) *cobra.Command {
	var w resourceWatch
	cmd := &cobra.Command{
		Use:   "watch URI…",
		Short: "Subscribe to resources and print each change",
		Long: `Subscribe to resources and print each change, until interrupted or until --count
changes arrive. Use the URIs of the aggregate endpoint, gw://SERVER/URI (resources ls
shows each server and URI). With --upstream, use the server's own
URIs.

If the connected node fails, the watch continues on another node. Changes during the
failover are unknown, so each resource is reported once as updated. If --events omits
update, it is reported as created if it exists, and otherwise as deleted. On servers
with protocol version 2026-07-28, the watch takes up to a second to start, and earlier
updates are not reported. With -o json, each change is one JSON object per line.`,
		Example: `  mcpraft resources watch gw://demo/demo://clock
  mcpraft resources watch --upstream demo demo://clock demo://note/welcome --count 1
  mcpraft resources watch gw://files/file:///srv/reports --events create,delete -o json`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, event := range w.events {
				if !slices.Contains(watchEvents, event) {
					return cli.UsageError(cmd, fmt.Errorf("invalid --events %q: must be one of %s", event, strings.Join(watchEvents, ", ")))
				}
			}
			w.app, w.uris = a, args
			return w.run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&w.upstream, "upstream", "", "`NAME` of the upstream that the URIs belong to (default: all upstreams)")
	f.StringSliceVar(&w.events, "events", nil, "events to watch: create, update, delete (default: update)")
	f.IntVar(&w.count, "count", 0, "exit after this many changes")
	return cmd
}

// A resourceWatch is one run of resources watch. It is an MCP client that connects through a
// bridge, so that it survives node failures.
type resourceWatch struct {
	app      *cli.App
	uris     []string
	upstream string
	events   []string
	count    int

	to      *io.PipeWriter
	lines   *bufio.Reader
	seen    int
	printed []string // URIs for which a change was printed
}

// A resourceChange is the printed form of one change.
type resourceChange struct {
	Time  time.Time `json:"time"` // when the notification arrived
	Event string    `json:"event"`
	URI   string    `json:"uri"`
}

func (w *resourceWatch) run(ctx context.Context) error {
	t, err := w.app.Target()
	if err != nil {
		return err
	}
	roots, err := t.MCPTLS()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, to := io.Pipe()
	from, out := io.Pipe()
	w.to, w.lines = to, bufio.NewReader(from)
	at := cli.Endpoint{Server: w.upstream}
	if w.joined() {
		at = cli.Endpoint{}
	}
	cluster := stdiobridge.HTTP{
		CurrentToken: t.CurrentToken,
		Find:         func(ctx context.Context) ([]string, error) { return mcpconn.Endpoints(ctx, w.app, t, at) },
		Logger:       slog.New(slog.NewTextHandler(w.app.Stderr, nil)),
	}
	ended := make(chan error, 1)
	go func() { // waited for below
		err := stdiobridge.Run(ctx, in, out, cluster, pipe.Options{Header: pipe.Bearer(t.Token), TLS: roots})
		in.Close() // unblocks the writer
		out.Close()
		ended <- err
	}()
	err = w.watch()
	to.Close()
	from.Close()
	cancel()
	if broken := <-ended; ctx.Err() == nil {
		err = errors.Join(err, broken)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) { // the bridge exited because ctx is done
		return context.Cause(ctx)
	}
	return t.Explain(err)
}

// joined reports whether a single upstream's URIs must be watched at the aggregate endpoint, which
// is the only one that reports create and delete events.
func (w *resourceWatch) joined() bool { return w.upstream != "" && len(w.events) > 0 }

// watch subscribes and prints the notifications.
func (w *resourceWatch) watch() error {
	hello := fmt.Sprintf(`{"protocolVersion":%q,"capabilities":{},"clientInfo":{"name":"mcpraft","version":%s}}`, mcp.V20251125, mcp.Quote(cli.CurrentBuild().Version))
	if err := w.call(0, mcp.Initialize, []byte(hello)); err != nil {
		return err
	}
	if err := w.send(mcp.Notification(mcp.Initialized, nil)); err != nil {
		return err
	}
	for i, uri := range w.uris {
		if w.joined() {
			uri = catalog.WrapURI(w.upstream, uri)
		}
		params := fmt.Appendf(nil, `{"uri":%s}`, mcp.Quote(uri))
		if len(w.events) > 0 {
			list, err := json.Marshal(w.events)
			if err != nil {
				return err
			}
			params = mcp.WithField(params, list, "events")
		}
		if err := w.call(i+1, mcp.ResourcesSub, params); err != nil {
			return err
		}
	}
	w.app.Note("watching %d", len(w.uris))
	for w.count == 0 || w.seen < w.count {
		if _, err := w.next(); err != nil {
			return err
		}
	}
	return nil
}

func (w *resourceWatch) send(m *mcp.Message) error {
	_, err := w.to.Write(append(m.Bytes(), '\n'))
	return err
}

// call sends a request and waits for its response.
func (w *resourceWatch) call(id int, method string, params []byte) error {
	if err := w.send(mcp.Request(mcp.NumberID(int64(id)), method, params)); err != nil {
		return err
	}
	for {
		m, err := w.next()
		if err != nil {
			return err
		}
		if m.ID() != mcp.NumberID(int64(id)) || m.Method() != "" {
			continue
		}
		if e := m.Err(); e != nil {
			return fault.New(fault.Unsupported, "%s: %s", method, e.Message)
		}
		return nil
	}
}

// next reads the next message, and prints it if it reports a change.
func (w *resourceWatch) next() (*mcp.Message, error) {
	line, err := w.lines.ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	m, err := mcp.Parse(line, mcp.FromUpstream)
	if err != nil {
		return nil, err
	}
	uri := cli.JSONString(m.Params(), "uri")
	again := slices.Contains(w.printed, uri) // it may have changed while the server was unavailable
	if m.Method() == mcp.ResourceUpdated && (again || mcp.Field(m.Params(), "_meta", metaSubscribed) == nil) {
		w.seen++
		if !again {
			w.printed = append(w.printed, uri)
		}
		event := cli.FirstNonEmpty(cli.JSONString(m.Params(), "_meta", metaEvent), "update")
		if _, own, ok := catalog.UnwrapURI(uri); ok && w.joined() {
			uri = own
		}
		return m, w.print(resourceChange{Time: time.Now().UTC(), Event: event, URI: uri})
	}
	return m, nil
}

// print writes one change as a line or a YAML document.
func (w *resourceWatch) print(c resourceChange) error {
	line := fmt.Appendf(nil, "%s  %-6s  %s\n", c.Time.Local().Format(time.TimeOnly), c.Event, cli.Escape(c.URI))
	if w.app.Flags.Output != cli.FormatTable {
		text, err := json.Marshal(c)
		if err != nil {
			return err
		}
		line = append(cli.EscapeJSON(text), '\n')
		if w.app.Flags.Output == cli.FormatYAML {
			if text, err = cli.ToYAML(text); err != nil {
				return err
			}
			line = append([]byte("---\n"), text...)
		}
	}
	_, err := w.app.Stdout.Write(line)
	return err
}
