// Command record stands between an MCP client and a server and writes down what the
// client sends and what kind of answer it gets, as a transcript that the tests replay
// (see ../README.md):
//
//	go run ./test/clients/record -to http://127.0.0.1:7450 -out x.txtar -comment "…" -- CLIENT…
//
// In the arguments of the client {URL} is where it finds the server, and {MODEL} where
// it finds a language model, which asks for each -call. With -cut the first answer to a
// call of that tool is cut behind its first event, as when a node dies: what the client
// does then is the point of the recording.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/clients"
	"github.com/mcpraft/mcpraft/test/internal/fakemodel"
)

const (
	maxBody  = 1 << 20
	lastWord = time.Second            // for requests that the client sends as it ends
	reading  = 100 * time.Millisecond // for the event before a cut: some clients drop what they have not read by then
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "record:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("record", flag.ContinueOnError)
	to := flags.String("to", "", "base `URL` of the server")
	out := flags.String("out", "", "transcript to write")
	cut := flags.String("cut", "", "`TOOL` whose first answer is cut")
	token := flags.String("token", "", "bearer `TOKEN` for a client that cannot be given one")
	comment := flags.String("comment", "", "what stands at the top of the transcript")
	var m fakemodel.Model
	flags.Func("call", "`TOOL {ARGUMENTS}` that the model of the client asks for; may be given again", func(s string) error {
		tool, args, _ := strings.Cut(s, " ")
		m.Calls = append(m.Calls, fakemodel.Call{Tool: tool, Args: cmp.Or(args, "{}")})
		return nil
	})
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *to == "" || *out == "" || flags.NArg() == 0 {
		return errors.New("say -to, -out and the client")
	}
	r := &recorder{to: *to, cut: *cut, token: *token}
	server := httptest.NewServer(r)
	defer server.Close()
	mind := httptest.NewServer(&m)
	defer mind.Close()
	places := strings.NewReplacer("{URL}", server.URL, "{MODEL}", mind.URL)
	command := flags.Args()
	for i := range command {
		command[i] = places.Replace(command[i])
	}
	client := exec.CommandContext(ctx, command[0], command[1:]...)
	client.Stdout, client.Stderr = os.Stderr, os.Stderr
	err := client.Run()
	time.Sleep(lastWord)
	server.CloseClientConnections()
	return errors.Join(err, os.WriteFile(*out, r.transcript(*comment), 0o644))
}

// A recorder passes requests on and remembers them.
type recorder struct {
	to    string
	cut   string
	token string

	mu        sync.Mutex
	exchanges []*clients.Exchange
	session   string
	event     string
}

func (r *recorder) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	body, err := io.ReadAll(io.LimitReader(q.Body, maxBody))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	x := r.begin(q, body)
	on, err := http.NewRequestWithContext(q.Context(), q.Method, r.to+q.URL.Path, bytes.NewReader(body))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	on.Header = q.Header.Clone()
	if r.token != "" {
		on.Header.Set("Authorization", "Bearer "+r.token)
	}
	answer, err := http.DefaultTransport.RoundTrip(on)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer answer.Body.Close()
	kind, _, _ := strings.Cut(answer.Header.Get("Content-Type"), ";")
	r.mu.Lock()
	x.Status, x.Type = answer.StatusCode, kind
	r.session = cmp.Or(answer.Header.Get(mcp.HeaderSession), r.session)
	r.mu.Unlock()
	maps.Copy(w.Header(), answer.Header)
	w.Header().Del("Content-Length")
	w.WriteHeader(answer.StatusCode)
	if kind == "text/event-stream" {
		r.stream(w, answer.Body, x, r.cuts(body))
		return
	}
	text, _ := io.ReadAll(io.LimitReader(answer.Body, maxBody))
	_, _ = w.Write(text)
	r.said(x, text)
}

// uuid is how clients number sessions, turns and progress; uuid0 stands for all.
var uuid = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

const uuid0 = "00000000-0000-0000-0000-000000000000"

// begin remembers a request, with what differs from run to run by name.
func (r *recorder) begin(q *http.Request, body []byte) *clients.Exchange {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := &clients.Exchange{Method: q.Method, Path: q.URL.Path, Header: make(http.Header), Body: string(bytes.TrimSpace(body))}
	x.Body = uuid.ReplaceAllString(x.Body, uuid0)
	for name, values := range q.Header {
		lower := strings.ToLower(name)
		if lower == "accept" || lower == "content-type" || strings.HasPrefix(lower, "mcp-") || lower == "last-event-id" || lower == "user-agent" {
			x.Header[name] = slices.Clone(values)
		}
	}
	if q.Header.Get("Authorization") != "" {
		x.Header.Set("Authorization", "Bearer {TOKEN}")
	}
	if r.session != "" && q.Header.Get(mcp.HeaderSession) == r.session {
		x.Header.Set(mcp.HeaderSession, "{SESSION}")
	}
	if r.event != "" && q.Header.Get(mcp.HeaderLastEventID) == r.event {
		x.Header.Set(mcp.HeaderLastEventID, "{EVENT}")
	}
	r.exchanges = append(r.exchanges, x)
	return x
}

// cuts reports whether the answer to body is the one to be cut.
func (r *recorder) cuts(body []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cut == "" || !bytes.Contains(body, []byte(`"tools/call"`)) || !bytes.Contains(body, []byte(r.cut)) {
		return false
	}
	r.cut = ""
	return true
}

// stream passes events on.
func (r *recorder) stream(w http.ResponseWriter, body io.Reader, x *clients.Exchange, cut bool) {
	flusher := http.NewResponseController(w)
	_ = flusher.Flush()
	for events := sse.NewReader(body, maxBody); ; {
		e, err := events.Next()
		if err != nil {
			return
		}
		if e.HasID {
			r.mu.Lock()
			r.event = e.ID
			r.mu.Unlock()
		}
		_, _ = w.Write(sse.Append(nil, e))
		_ = flusher.Flush()
		r.said(x, e.Data)
		if cut && (e.HasID || len(e.Data) > 0) {
			r.mu.Lock()
			x.Cut = true
			r.mu.Unlock()
			time.Sleep(reading)
			panic(http.ErrAbortHandler)
		}
	}
}

// said remembers what kind of message was answered.
func (r *recorder) said(x *clients.Exchange, text []byte) {
	m, err := mcp.Parse(text, mcp.FromUpstream)
	if err != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if line := clients.Summary(m); !slices.Contains(x.Answers, line) {
		x.Answers = append(x.Answers, line)
	}
}

func (r *recorder) transcript(comment string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return txtar.Format(clients.Format(comment, r.exchanges))
}
