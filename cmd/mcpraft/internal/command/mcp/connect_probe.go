package mcp

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Probe opens a session with exactly the settings in e, as client would, and counts the tools.
// server is the upstream that e leads to, or "" for all upstreams.
func Probe(ctx context.Context, g *mcpconn.Gateway, client clientfile.Client, server string, e clientfile.Entry) (tools int, err error) {
	c := &connection{app: g.App, client: client}
	c.flags.Server = server
	return c.probe(ctx, g, e)
}

// countTools returns the number of tools listed in an open session.
func countTools(ctx context.Context, c *mcpclient.Client) (n int, err error) {
	err = c.List(ctx, mcp.ToolsList, "tools", func([]byte) error { n++; return nil })
	if fault.Of(err) == fault.Unsupported { // the server has only resources or prompts
		err = nil
	}
	return n, err
}

// probeCommand starts a stdio server as a client would, with exactly the environment env. It opens
// a session, counts the tools and stops the server.
func probeCommand(ctx context.Context, env []string, entry clientfile.Entry) (tools int, err error) {
	command, shown := entry.Command, strings.Join(append([]string{entry.Command}, entry.Args...), " ")
	if server := cli.WrappedCommand(entry); server != nil {
		shown = server[0] // its arguments can be secrets
	}
	cmd := exec.CommandContext(ctx, command, entry.Args...)
	cmd.Env, cmd.Dir = env, entry.Dir
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = mcpconn.ExitGrace
	said := &cli.TailBuffer{Limit: mcpconn.MaxStderr}
	cmd.Stderr = said
	in, err := cmd.StdinPipe()
	if err != nil {
		return 0, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, fault.New(fault.Invalid, "cannot start %s: %v", command, err)
	}
	tools, err = listOverStdio(in, out)
	in.Close()
	defer time.AfterFunc(mcpconn.ExitGrace, func() { _ = cmd.Cancel() }).Stop()
	defer time.AfterFunc(2*mcpconn.ExitGrace, func() { _ = cmd.Process.Kill() }).Stop()
	ended := cmd.Wait()
	if err == nil || ctx.Err() != nil {
		return tools, context.Cause(ctx)
	}
	e := fault.New(fault.Unreachable, "%s did not respond: %v", shown, err)
	if ended != nil {
		e.Message += ", " + ended.Error()
	}
	if line := strings.TrimSpace(said.String()); line != "" {
		return 0, e.WithHint("standard error: %s", line)
	}
	return 0, e
}

// listOverStdio opens a session over in and out and counts the tools.
func listOverStdio(in io.Writer, out io.Reader) (int, error) {
	lines := bufio.NewReaderSize(out, 64<<10)
	hello := fmt.Sprintf(`{"protocolVersion":%q,"capabilities":{},"clientInfo":{"name":"mcpraft connect","version":%q}}`, mcp.NewestLegacy, cli.CurrentBuild().Version)
	params := []byte("{}")
	_, err := callOverStdio(in, lines, mcp.Request(mcp.NumberID(1), mcp.Initialize, []byte(hello)))
	if e, ok := errors.AsType[*mcp.Error](err); ok && (e.Code == mcp.CodeMethodNotFound || e.Code == mcp.CodeUnsupportedVersion) { // a modern server
		params = mcp.WithField(params, mcp.Quote(string(mcp.ModernVersions()[0])), "_meta", mcp.MetaProtocolVersion)
		params = mcp.WithField(params, []byte("{}"), "_meta", mcp.MetaClientCapabilities)
		_, err = callOverStdio(in, lines, mcp.Request(mcp.NumberID(2), mcp.Discover, params))
	} else if err == nil {
		err = writeLine(in, mcp.Notification(mcp.Initialized, nil))
	}
	if err != nil {
		return 0, err
	}
	answer, err := callOverStdio(in, lines, mcp.Request(mcp.NumberID(3), mcp.ToolsList, params))
	if e, ok := errors.AsType[*mcp.Error](err); ok && e.Code == mcp.CodeMethodNotFound { // only resources or prompts
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	n := 0
	for range strictjson.Elements(mcp.Field(answer.Result(), "tools")) {
		n++
	}
	return n, nil
}

func callOverStdio(in io.Writer, lines *bufio.Reader, q *mcp.Message) (*mcp.Message, error) {
	if err := writeLine(in, q); err != nil {
		return nil, err
	}
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return nil, err
		}
		m, err := mcp.Parse(bytes.TrimSpace(line), mcp.FromUpstream)
		if err != nil {
			return nil, err
		}
		if m.ID() != q.ID() || m.Method() != "" {
			continue
		}
		if e := m.Err(); e != nil {
			return nil, e
		}
		return m, nil
	}
}

func writeLine(w io.Writer, m *mcp.Message) error {
	_, err := w.Write(append(bytes.Clone(m.Bytes()), '\n'))
	return err
}
