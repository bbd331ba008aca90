package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	healthyServer = "wiki"
	echoPrefix    = "echo of "
	downloadSize  = 15 << 20
)

var largeText = sync.OnceValue(func() []byte { return bytes.Repeat([]byte("a line of a file"), downloadSize/16) })

// A toolMessage is a message to a toolServer.
type toolMessage struct {
	ID     json.RawMessage
	Method string
	Params struct {
		Name      string
		Arguments struct {
			Text  string
			Delay time.Duration
		}
	}
}

// respond writes the response to a request, unless the request calls the tool "hang".
func (m toolMessage) respond(ctx context.Context, w io.Writer) {
	const tool = `{"name":%q,"inputSchema":{"type":"object"}}`
	const text = `"result":{"content":[{"type":"text","text":"%s"}]}`
	reply := func(format string, args ...any) {
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,`+format+"}\n", append([]any{m.ID}, args...)...)
	}
	switch m.Method + m.Params.Name {
	case "initialize":
		reply(`"result":{"protocolVersion":%q,"capabilities":{"tools":{}},"serverInfo":{"name":"bench","version":"1"}}`, clientVersion)
	case "ping":
		reply(`"result":{}`)
	case "tools/list":
		reply(`"result":{"tools":[`+tool+","+tool+","+tool+"]}", "echo", "hang", "large")
	case "tools/call" + "echo":
		sleepUntil(ctx, time.Now().Add(m.Params.Arguments.Delay))
		reply(text, echoPrefix+m.Params.Arguments.Text)
	case "tools/call" + "large":
		reply(text, largeText())
	case "tools/call" + "hang":
	default:
		reply(`"error":{"code":-32601,"message":"method not found"}`)
	}
}

// runStdioTools serves the tools of a toolServer over stdio.
func runStdioTools(ctx context.Context) error {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var m toolMessage
		if json.Unmarshal(lines.Bytes(), &m) == nil && m.ID != nil {
			m.respond(ctx, os.Stdout)
		}
	}
	return lines.Err()
}

// A toolServer is an MCP server with sessions.
type toolServer struct {
	hung, canceled atomic.Int64 // calls of the tool "hang"
}

func (s *toolServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m toolMessage
	body, _ := io.ReadAll(r.Body) // a partial body is invalid JSON
	switch {
	case r.Method != http.MethodPost:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case json.Unmarshal(body, &m) != nil:
		w.WriteHeader(http.StatusBadRequest)
	case m.ID == nil:
		w.WriteHeader(http.StatusAccepted)
	case m.Params.Name == "hang":
		s.hung.Add(1)
		<-r.Context().Done()
		s.canceled.Add(1)
	default:
		if m.Method == "initialize" {
			w.Header().Set("Mcp-Session-Id", rand.Text())
		}
		w.Header().Set("Content-Type", "application/json")
		m.respond(r.Context(), w)
	}
}

// A dependency is an HTTP service that hangs while it is down.
type dependency struct {
	handler      http.Handler
	down         atomic.Bool
	served, hung atomic.Int64
}

func (d *dependency) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !d.down.Load() {
		d.served.Add(1)
		d.handler.ServeHTTP(w, r)
		return
	}
	d.hung.Add(1)
	_, _ = io.Copy(io.Discard, r.Body) // net/http detects a disconnect only afterward
	<-r.Context().Done()
}

// A memoryBucket implements the part of S3 that the backups of a small cluster use.
type memoryBucket struct {
	mu      sync.Mutex
	objects map[string][]byte
}

func (b *memoryBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	_, key, _ := strings.Cut(r.URL.Path[1:], "/")
	object, exists := b.objects[key]
	switch {
	case key == "":
		fmt.Fprint(w, "<ListBucketResult>")
		for _, name := range slices.Sorted(maps.Keys(b.objects)) {
			if strings.HasPrefix(name, r.FormValue("prefix")) && name > r.FormValue("start-after") {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", name, len(b.objects[name]))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case r.Method == http.MethodPut && exists && r.Header.Get("If-None-Match") != "":
		w.WriteHeader(http.StatusPreconditionFailed)
	case r.Method == http.MethodPut:
		b.objects[key] = body
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
	case r.Method == http.MethodDelete:
		delete(b.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case exists:
		http.ServeContent(w, r, key, time.Now(), bytes.NewReader(object))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}
