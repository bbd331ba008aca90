package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// idleTime is how long a stream or connection stays open after its last message.
const idleTime = 2 * time.Second

// An eventStream is the body of a response with server-sent events.
type eventStream struct {
	io.Closer
	lines *bufio.Scanner
}

func eventsOf(res *http.Response, err error) (*eventStream, error) {
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		text, _ := readResponse(res, nil) // a part is enough for the error
		return nil, fmt.Errorf("got %#.600q, want an event stream", text)
	}
	return &eventStream{res.Body, bufio.NewScanner(res.Body)}, nil
}

// await returns the data of the next event that contains want.
func (s *eventStream) await(want string) ([]byte, error) {
	var last []byte
	for s.lines.Scan() {
		if data, ok := bytes.CutPrefix(s.lines.Bytes(), []byte("data: ")); ok {
			if last = bytes.Clone(data); bytes.Contains(last, []byte(want)) {
				return last, nil
			}
		}
	}
	return nil, fmt.Errorf("the stream ended with %#.600q, want %#q: %w", last, want, cmp.Or(s.lines.Err(), io.EOF))
}

// subscribe receives an update of a resource on the session's GET stream.
func (op operation) subscribe(ctx context.Context) error {
	stream, err := eventsOf(op.do(ctx, http.MethodGet, nil, ""))
	if err != nil {
		return err
	}
	defer stream.Close()
	if _, err := op.request(ctx, "resources/subscribe", "", fmt.Sprintf(`"uri":%q`, oauthtest.ProfileURI), `"result"`); err != nil {
		return err
	}
	return op.awaitUpdate(ctx, stream)
}

// listen receives an update of a resource as a modern client.
func (op operation) listen(ctx context.Context) error {
	params := fmt.Sprintf(`"notifications":{"resourceSubscriptions":[%q]}`, oauthtest.ProfileURI)
	stream, err := eventsOf(op.start(ctx, "subscriptions/listen", "", params))
	if err != nil {
		return err
	}
	defer stream.Close()
	return op.awaitUpdate(ctx, stream)
}

// awaitUpdate makes the server send updates until one arrives. The server drops the updates that
// precede the node's stream.
func (op operation) awaitUpdate(ctx context.Context, stream *eventStream) error {
	waiting, stop := context.WithCancel(ctx)
	var announcer errgroup.Group
	announcer.Go(func() (err error) {
		for err == nil && sleepUntil(waiting, time.Now().Add(pollInterval)) {
			err = op.call(ctx, "announce", "", op.user.name)
		}
		return err
	})
	_, err := stream.await("notifications/resources/updated")
	stop()
	sleepUntil(ctx, time.Now().Add(idleTime))
	return cmp.Or(announcer.Wait(), err)
}

// conversation has the messages that a client sends on a connection, and a part of each response.
var conversation = []struct{ message, want string }{
	{rpcRequest(1, "initialize", initializeParams), `"serverInfo"`},
	{initialized, ""},
	{rpcRequest(2, "tools/call", callParams("native__echo", "")), redactedToken},
	{rpcRequest(3, "tools/call", callParams("plain__greet", "")), "Hello"},
}

func (op operation) overSSE(ctx context.Context) error {
	op.path = "/sse"
	stream, err := eventsOf(op.do(ctx, http.MethodGet, nil, ""))
	if err != nil {
		return err
	}
	defer stream.Close()
	endpoint, err := stream.await("/")
	op.path = string(endpoint)
	for _, c := range conversation {
		if err == nil {
			err = op.deliver(ctx, http.MethodPost, c.message)
		}
		if err == nil && c.want != "" {
			_, err = stream.await(c.want)
		}
	}
	return err
}

func (op operation) overTCP(ctx context.Context) error {
	return op.overPipe(ctx, pipe.TCP{}, "tls://"+op.company.tcp[op.nextNode()])
}

func (op operation) overWebSocket(ctx context.Context) error {
	return op.overPipe(ctx, pipe.WebSocket{}, "wss://"+op.company.addrs[op.nextNode()])
}

func (op operation) overPipe(ctx context.Context, transport pipe.Transport, origin string) error {
	responses := make(chan []byte, len(conversation))
	deliver := func(messages [][]byte) {
		for _, m := range messages {
			if rawID(m) != nil && len(responses) < cap(responses) {
				responses <- bytes.Clone(m)
			}
		}
	}
	header := pipe.Bearer(op.user.token.Load().AccessToken)
	p, err := transport.Open(ctx, pipe.Options{Endpoint: origin + op.path, TLS: op.company.tls, Header: header, Deliver: deliver})
	if err != nil {
		return err
	}
	defer p.Close(nil)
	for _, c := range conversation {
		err := p.Write(ctx, []byte(c.message+"\n"))
		if err == nil && c.want != "" {
			select {
			case text := <-responses:
				err = expect(text, nil, c.want)
			case <-p.Done():
				err = fmt.Errorf("the connection ended: %w", p.Err())
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		if err != nil {
			return err
		}
	}
	sleepUntil(ctx, time.Now().Add(idleTime))
	return nil
}
