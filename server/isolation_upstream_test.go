package server_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Addresses on the network in memory.
const httpAddr, linesAddr, serviceAddr = "127.0.0.1:80", "127.0.0.1:81", "127.0.0.1:82"

const legacyVersion, modernVersion = "2025-11-25", "2026-07-28"

type object = map[string]any

// A job holds the arguments of the only tool, "work".
type job struct {
	Hang, Ask, Notify, Task bool `json:",omitempty"`
	Size                    int  // of the input request, or else of the result
	padding                 int  // of the call
}

// A message is a JSON-RPC message without its padding.
type message struct {
	ID     json.RawMessage
	Method string
	Params struct {
		Arguments                 struct{ Job job }
		RequestID, InputResponses json.RawMessage
	}
	Result struct {
		RequestState  string
		InputRequests object
	}
	text string
}

func (m message) has(text string) bool { return strings.Contains(m.text, text) }

// encode returns m as a line, with size bytes of padding at its tilde. Package json is too slow for the padding.
func encode(m object, size int) []byte {
	m["jsonrpc"] = "2.0"
	before, after, _ := bytes.Cut(append(must(json.Marshal(m)), '\n'), []byte("~"))
	return bytes.Join([][]byte{before, after}, tildes()[:size])
}

var tildes = sync.OnceValue(func() []byte { return bytes.Repeat([]byte("~"), 4*mib) })

// readMessage reads a line, which can be an SSE field.
func readMessage(r *bufio.Reader) (m message, err error) {
	var line, part []byte
	for err = bufio.ErrBufferFull; err == bufio.ErrBufferFull; {
		if part, err = r.ReadSlice('\n'); bytes.Count(part, []byte("~")) < len(part) {
			line = append(line, bytes.Trim(part, "~")...)
		}
	}
	line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("data:")))
	if bytes.Contains(line, []byte(mcp.MetaError)) { // the gateway's failure of a call
		line = mcp.FromToolError(must(mcp.Parse(line, mcp.FromUpstream))).Bytes()
	}
	m.text = string(line)
	_ = json.Unmarshal(line, &m) // other fields have only their text
	return m, err
}

// tools is the state of all upstreams.
type tools struct {
	runs, hung, lastID atomic.Int64
	awaited            sync.Map // channels for cancellations and replies, by session and request ID
	released           atomic.Value
	release            context.CancelFunc // ends all hangs until hangAgain is called
}

func (s *tools) hangAgain() {
	ctx, release := context.WithCancel(context.Background())
	s.released.Store(ctx)
	s.release = release
}

// hang waits for the release, the end of ctx or a message. It returns the message, if any.
func (s *tools) hang(ctx context.Context, wake chan message) (m message) {
	s.hung.Add(1)
	defer s.hung.Add(-1)
	select {
	case m = <-wake:
	case <-ctx.Done():
	case <-s.released.Load().(context.Context).Done():
	}
	return m
}

func (w *world) serveTools() {
	w.tools = new(tools)
	w.hangAgain()
	w.serveHTTP(httpAddr, http.HandlerFunc(w.servePost))
	l := must(w.net.Host("127.0.0.1").Listen(linesAddr))
	w.workers.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			w.workers.Go(func() { w.serveLines(conn) })
		}
	})
}

func (w *world) servePost(out http.ResponseWriter, r *http.Request) {
	m, _ := readMessage(bufio.NewReader(r.Body))
	_, _ = io.Copy(io.Discard, r.Body)
	switch {
	case r.Method != http.MethodPost:
		out.WriteHeader(http.StatusMethodNotAllowed)
	case m.ID == nil || m.Method == "":
		out.WriteHeader(http.StatusAccepted)
	case m.Method == "initialize":
		out.Header().Set("Mcp-Session-Id", fmt.Sprint(w.lastID.Add(1)))
	}
	ctx := r.Context()
	if !w.modernServer { // only a notification cancels a call
		ctx = w.ctx
	}
	w.handle(ctx, r.Header.Get("Mcp-Session-Id"), m, func(line []byte) {
		if m.Params.Arguments.Job.Ask {
			out.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprintf(out, "data: %s\n", line)
			out.(http.Flusher).Flush()
			return
		}
		out.Header().Set("Content-Type", "application/json")
		out.Header().Set("Content-Length", fmt.Sprint(len(line)))
		_, _ = out.Write(line)
	})
}

func (w *world) serveLines(conn io.ReadWriteCloser) {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	defer conn.Close()
	r, session := bufio.NewReader(conn), fmt.Sprint(w.lastID.Add(1))
	writing := make(chan struct{}, 1) // a mutex would stop virtual time
	for m, err := readMessage(r); err == nil; m, err = readMessage(r) {
		received := m
		w.workers.Go(func() {
			w.handle(ctx, session, received, func(line []byte) {
				writing <- struct{}{}
				_, _ = conn.Write(line)
				<-writing
			})
		})
	}
}

func (w *world) handle(ctx context.Context, session string, m message, send func([]byte)) {
	result := object{"capabilities": object{"tools": object{}, "logging": object{}}}
	switch {
	case m.ID == nil || m.Method == "":
		if wake, ok := w.awaited.LoadAndDelete(session + " " + string(m.ID) + string(m.Params.RequestID)); ok {
			wake.(chan message) <- m
		}
		return
	case m.Method == "tools/call":
		w.work(ctx, session, m, send)
		return
	case m.Method == "initialize" && !w.modernServer:
		result["protocolVersion"], result["serverInfo"] = legacyVersion, object{"name": "tools", "version": "1"}
	case m.Method == "server/discover" && w.modernServer:
		result["supportedVersions"] = []string{modernVersion}
	case m.Method == "tasks/get":
		result = workingTask("complete")
	case m.Method == "tools/list":
		result = object{"tools": []object{{"name": "work", "inputSchema": object{"type": "object"}}}}
	case m.Method != "ping":
		send(encode(object{"id": m.ID, "error": object{"code": -32601, "message": "no such method"}}, 0))
		return
	}
	send(encode(object{"id": m.ID, "result": result}, 0))
}

func workingTask(resultType string) object {
	return object{"resultType": resultType, "taskId": "1", "status": "working", "pollIntervalMs": 1000}
}

func (w *world) work(ctx context.Context, session string, m message, send func([]byte)) {
	j, run, wake := m.Params.Arguments.Job, w.runs.Add(1), make(chan message, 2)
	w.awaited.Store(fmt.Sprintf("%s %s", session, m.ID), wake)
	form := object{"method": "elicitation/create", "params": object{"message": "Sure?~", "requestedSchema": object{"type": "object", "properties": object{}}}}
	content := object{"type": "text", "text": "finished~"}
	result := object{"content": []object{content}}
	switch {
	case j.Task:
		result = workingTask("task")
	case j.Hang && (!j.Ask || m.Params.InputResponses != nil):
		if w.hang(ctx, wake).Method != "" {
			return
		}
	case j.Ask && !w.modernServer:
		form["id"] = fmt.Sprint("form-", run)
		w.awaited.Store(fmt.Sprintf("%s %q", session, form["id"]), wake)
		send(encode(form, j.Size))
		if reply := w.hang(ctx, wake); reply.has(`"error"`) {
			content["text"] = reply.text
		}
		j.Size = 0
	case j.Ask && m.Params.InputResponses == nil:
		result = object{"resultType": "input_required", "inputRequests": object{"form": form}, "requestState": "state"}
	}
	if send(encode(object{"id": m.ID, "result": result}, j.Size)); j.Notify {
		time.Sleep(time.Second)
		send(encode(object{"method": "notifications/message", "params": object{"level": "error", "data": "news"}}, 0))
	}
}
