package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// benchPipeUpstream measures calls that a node carries to a server over TCP, in each setting of its clients.
func benchPipeUpstream(ctx context.Context, o options) error {
	addr, stop, err := startNative(ctx, "-lines")
	if err != nil {
		return err
	}
	defer stop()
	for _, setting := range pipeSettings {
		if o.setting != "" && o.setting != setting.name {
			continue
		}
		n, err := startPipeNode(ctx, o, setting)
		if err != nil {
			return err
		}
		if err = n.addLines(ctx, addr); err == nil {
			l := n.load(o, "upstream", "/servers/lines/mcp")
			l.Batch, l.Window = 32, 2 // each call that waits is a goroutine of the node
			err = n.measure(ctx, o, "pipe-upstream/"+setting.name, l)
		}
		if n.close(); err != nil {
			return err
		}
	}
	return nil
}

// addLines registers the server at addr as "lines", and waits until it is listed.
func (n *pipeNode) addLines(ctx context.Context, addr string) error {
	admin, err := n.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	spec := adminapi.UpstreamSpec{Transport: "tcp", URL: "tcp://" + addr}
	if _, _, err := admin.PutUpstream(ctx, &adminapi.PutUpstreamRequest{Alias: "lines", UpstreamSpec: spec}); err != nil {
		return err
	}
	return waitFor(ctx, 30*time.Second, func() error {
		u, _, err := admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: "lines"})
		if err == nil && (u.Catalogue == nil || u.Catalogue.Tools == 0) {
			return errors.New("the server over TCP is not listed")
		}
		return err
	})
}

// serveLines answers a message on each line, and writes when it has answered all that has come.
func (n *native) serveLines(nc net.Conn) error {
	r, w := bufio.NewReaderSize(nc, 64<<10), bufio.NewWriterSize(nc, 64<<10)
	for {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return err
		}
		_, _ = w.Write(n.answerLine(w.AvailableBuffer(), line)) // Flush tells
		if r.Buffered() > 0 {
			continue
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
}

func (n *native) answerLine(out, line []byte) []byte {
	id, result := rawID(line), callResult
	switch {
	case id == nil:
		return out
	case bytes.Contains(line, []byte(`"tools/call"`)):
	case bytes.Contains(line, []byte(`"initialize"`)):
		result = initializeResult
	case bytes.Contains(line, []byte(`"tools/list"`)):
		result = n.list
	default:
		return fmt.Appendf(out, `{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"no such method"}}`+"\n", id)
	}
	out = append(append(out, `{"jsonrpc":"2.0","id":`...), id...)
	return append(append(append(out, `,"result":`...), result...), "}\n"...)
}
