package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// topInterval is the refresh interval.
const topInterval = 2 * time.Second

func newTopCommand(a *cli.App) *cobra.Command {
	var once bool
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live activity of nodes, servers, tools and users",
		Long: `Show live cluster activity, refreshed every 2 seconds: cluster totals, problems, each node, and the
servers, tools and users of the last minute. Any node can report on the whole cluster, even without a leader.

Keys: n, u, t and w expand nodes, servers, tools and users; s sorts by calls, errors or p99; q quits.`,
		Example: `  mcpraft top
  mcpraft top --once
  mcpraft top -o json | jq .cluster      # one object per line`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.Flags.Output == cli.FormatYAML {
				return fault.New(fault.Invalid, "top does not support -o yaml, because it streams its output").WithHint("use -o json for one object per line")
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				return top(ctx, a, c, once || a.Flags.Output == cli.FormatCSV || a.Flags.Output == cli.FormatTable && !cli.IsTerminal(a.Stdout))
			})
		},
	}
	cmd.Flags().BoolVar(&once, "once", false, "print once and exit (the default without a terminal)")
	return cmd
}

// top draws one frame, or refreshes until ctx is done or the user presses q.
func top(ctx context.Context, a *cli.App, c *adminapi.Client, once bool) error {
	s := screen{App: a, table: 'n'}
	if once {
		return s.show(fetchTop(ctx, c))
	}
	if a.Flags.Output == cli.FormatTable {
		restore, err := s.enterRawMode()
		if err != nil {
			return err
		}
		defer restore()
	}
	return s.follow(ctx, c)
}

// follow redraws on every update and key press.
func (s *screen) follow(ctx context.Context, c *adminapi.Client) error {
	crew, asking := supervise.NewCrew(ctx)
	defer crew.Stop()
	answers := make(chan topResult)
	crew.Go(func() { pollTop(asking, c, answers) }) // so that keys work while a node hangs
	var err error
	for err == nil && ctx.Err() == nil {
		select {
		case key := <-s.keys:
			if !s.handleKey(key) {
				return nil
			}
			err = s.draw()
		case a := <-answers:
			err = s.show(a)
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// A topResult is the result of one poll.
type topResult struct {
	view *TopView
	err  error
}

// pollTop polls the cluster and sends the results until ctx is done.
func pollTop(ctx context.Context, c *adminapi.Client, answers chan<- topResult) {
	tick := time.NewTicker(topInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case answers <- fetchTop(ctx, c):
		case <-ctx.Done():
		}
		_ = wait.For(ctx, tick.C)
	}
}

// A screen is the display state of top.
type screen struct {
	*cli.App
	framing
	keys chan byte // nil if not a terminal

	newest *TopView
	stale  error // error from the last poll, if any
}

const (
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l" // also hides the cursor and disables line wrap
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
	fromTheTop  = "\x1b[H" // overwrite instead of clearing, to avoid flicker
	endOfLine   = "\x1b[K\r\n"
	endOfScreen = "\x1b[J"
)

// enterRawMode switches the terminal to raw mode and the alternate screen until restore is called.
func (s *screen) enterRawMode() (restore func(), err error) {
	in, ok := s.Stdin.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return func() {}, nil
	}
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return nil, err
	}
	fmt.Fprint(s.Stdout, enterScreen)
	s.keys = make(chan byte)
	go func() { // exits with the process; a terminal read cannot be canceled
		for b := make([]byte, 1); ; {
			if n, err := in.Read(b); err != nil || n == 0 {
				return
			}
			s.keys <- b[0]
		}
	}()
	return func() {
		fmt.Fprint(s.Stdout, leaveScreen)
		_ = term.Restore(int(in.Fd()), before) // the process is about to exit
	}, nil
}

// handleKey handles a key. It returns false to quit.
func (s *screen) handleKey(key byte) bool {
	switch key {
	case 'n', 'u', 't', 'w':
		s.table = key
	case 's':
		s.order = (s.order + 1) % len(orders)
	case 'q', 3, 4: // 3 and 4 are ^C and ^D, which raw mode passes through
		return false
	}
	return true
}

// fetchTop fetches the current metrics and status.
func fetchTop(ctx context.Context, c *adminapi.Client) topResult {
	numbers, _, err := c.Numbers(ctx, &adminapi.NumbersRequest{Last: adminapi.DurationOf(20 * time.Second)})
	if err != nil {
		return topResult{err: err}
	}
	status, _, err := c.ClusterStatus(ctx, &adminapi.ClusterStatusRequest{})
	if fault.Of(err) == fault.Forbidden {
		return topResult{view: &TopView{Numbers: numbers}}
	}
	return topResult{&TopView{numbers, &status}, err}
}

// show draws a poll result. Once an interactive screen has data, errors only mark the data as
// stale.
func (s *screen) show(a topResult) error {
	if s.stale = a.err; a.err == nil {
		s.newest = a.view
	} else if s.keys == nil || s.newest == nil {
		return a.err
	}
	return s.draw()
}

func (s *screen) draw() error {
	if s.newest == nil {
		return nil // a key was pressed before the first result
	}
	if s.Flags.Output == cli.FormatJSON {
		text, err := json.Marshal(s.newest)
		if err != nil {
			return err
		}
		_, err = s.Stdout.Write(append(cli.EscapeJSON(text), '\n'))
		return err
	}
	if s.Flags.Output == cli.FormatCSV {
		return s.Show(nil, func(p *cli.Page) { s.newest.draw(p, s.framing) })
	}
	var b bytes.Buffer
	p := &cli.Page{W: &b, Color: s.Color(s.Stdout)}
	if s.keys == nil {
		s.newest.draw(p, s.framing)
		_, err := s.Stdout.Write(b.Bytes())
		return err
	}
	room := max(heightOf(s.Stdout)-2, 1) // reserve two lines for the key help
	if s.lines = room; s.stale != nil {
		p.Line("%s", p.Paint(cli.Yellow, "data is stale: "+fault.As(s.stale).Message))
		s.lines = max(room-1, 1)
	}
	s.newest.draw(p, s.framing)
	lines := strings.Split(strings.TrimSpace(b.String()), "\n")
	keys := fmt.Sprintf("expand: n nodes, u servers, t tools, w users   s sort: %s   q quit", orders[s.order].name)
	_, err := fmt.Fprint(s.Stdout, fromTheTop, strings.Join(append(lines[:min(len(lines), room)], "", keys), endOfLine), endOfScreen)
	return err
}

// heightOf returns the terminal height in lines, or 24 if it is unknown.
func heightOf(stream any) int {
	if f, ok := stream.(*os.File); ok {
		if _, height, err := term.GetSize(int(f.Fd())); err == nil && height > 0 {
			return height
		}
	}
	return 24
}
