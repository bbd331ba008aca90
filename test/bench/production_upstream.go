package main

import (
	"bytes"
	"context"
	"crypto/tls"
	_ "embed"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

//go:embed sdk_server.py
var sdkServer []byte

// startUpstream starts the MCP server of the case.
func (r productionRun) startUpstream(ctx context.Context) (addr string, stop func(), err error) {
	if r.response != responseSDK {
		return startNative(ctx, "-case", r.name, "-certs", string(r.certs))
	}
	c, addr, err := oneListener("python")
	if err != nil {
		return "", nil, err
	}
	script, text := filepath.Join(c.dir, "sdk_server.py"), filepath.Join(c.dir, "text.json")
	if err = os.WriteFile(script, sdkServer, 0o600); err == nil {
		err = os.WriteFile(text, []byte(resultText(r.size)), 0o600)
	}
	if err == nil {
		err = c.start("log", r.o.python, script, addr, r.certs.cert(), r.certs.key(), text)
	}
	if _, err := c.ready1(ctx, err, addr, "", ""); err != nil {
		return "", nil, err
	}
	return addr, c.close, nil
}

// resultText returns a JSON document like those that tools put in a text block. As a JSON string it
// has about size bytes, with many escaped quotes and the word null.
func resultText(size int) string {
	var rows []string
	for i := 0; size > 0; i++ {
		row := fmt.Sprintf(`{"id":%d,"name":"item-%[1]d","state":"open","assignee":null,"labels":["bug","backend"],"title":"The export of the monthly report is slow"}`, 10_000+i)
		rows = append(rows, row)
		size -= len(row) + strings.Count(row, `"`) + len(",")
	}
	return "[" + strings.Join(rows, ",") + "]"
}

// textMember returns the member of the text block that a result of that size has.
func textMember(size int) string { return `"text":` + strconv.Quote(resultText(size)) }

// upstreamStats is the response of an upstream to GET /stats.
type upstreamStats struct {
	Connections int `json:"connections"` // accepted, other than those for /stats
	Peak        int `json:"peak"`        // maximum number of calls in flight
}

// A productionUpstream is the native upstream with the responses and delays of a case.
type productionUpstream struct {
	native *native // responds to everything but calls
	productionCase
	result string

	mu       sync.Mutex
	stats    upstreamStats
	inFlight int
}

// serveCase returns the function that serves a connection in the named case.
func (n *native) serveCase(name string, certs certificates) (func(net.Conn) error, error) {
	c, err := productionCaseNamed(name)
	if err != nil {
		return nil, err
	}
	u := &productionUpstream{native: n, productionCase: c, result: `{"content":[{"type":"text",` + textMember(c.size) + `}],"isError":false}`}
	if c.plain {
		return u.serve, nil
	}
	config, err := certs.serverConfig()
	return func(nc net.Conn) error { return u.serve(tls.Server(nc, config)) }, err
}

// count adds to the numbers of connections and of calls in flight, and returns the statistics.
func (u *productionUpstream) count(connections, calls int) upstreamStats {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.stats.Connections += connections
	u.inFlight += calls
	u.stats.Peak = max(u.stats.Peak, u.inFlight)
	return u.stats
}

func (u *productionUpstream) serve(nc net.Conn) error {
	const lastChunk = "0\r\n\r\n"
	u.count(1, 0)
	var out []byte
	return readRequests(nc, func(method, target string, body []byte) error {
		separateEnd := false
		switch {
		case target == "/stats":
			text, _ := json.Marshal(u.count(-1, 0)) // numbers always marshal
			out = fmt.Appendf(out[:0], "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(text), text)
		case u.company && bytes.Contains(body, []byte(leakArguments)):
			leaking := native{call: logResult(u.size, true)}
			out = leaking.answer(out[:0], method, body)
		case bytes.Contains(body, []byte(`"tools/call"`)):
			u.count(0, 1)
			defer u.count(0, -1)
			if u.maxDelay > 0 {
				time.Sleep(u.minDelay + rand.N(u.maxDelay-u.minDelay))
			}
			out = u.appendResponse(out[:0], rawID(body))
			if separateEnd = u.response == responsePy; u.response == responseTS {
				out = append(out, lastChunk...)
			}
		default:
			out = u.native.answer(out[:0], method, body)
		}
		_, err := nc.Write(out)
		if err == nil && separateEnd {
			_, err = nc.Write(append(out[:0], lastChunk...))
		}
		return err
	})
}

// appendResponse appends the response to a call, without the last chunk of a stream.
func (u *productionUpstream) appendResponse(out, id []byte) []byte {
	const (
		beforeID, beforeResult = `{"jsonrpc":"2.0","id":`, `,"result":`
		beforeData, afterData  = "event: message\r\ndata: ", "\r\n\r\n"
	)
	length, end := len(beforeID)+len(id)+len(beforeResult)+len(u.result)+len("}"), ""
	out = append(out, "HTTP/1.1 200 OK\r\nMcp-Session-Id: native\r\n"...)
	if u.response == responseJSON {
		out = fmt.Appendf(out, "Content-Type: application/json\r\nContent-Length: %d\r\n\r\n", length)
	} else {
		out = append(out, "Content-Type: text/event-stream\r\nCache-Control: no-cache\r\nTransfer-Encoding: chunked\r\n\r\n"...)
		out, end = fmt.Appendf(out, "%x\r\n%s", len(beforeData)+length+len(afterData), beforeData), afterData+"\r\n"
	}
	out = append(append(append(out, beforeID...), id...), beforeResult...)
	return append(append(append(out, u.result...), '}'), end...)
}
