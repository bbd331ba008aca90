package httpclient

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"testing"
)

// FuzzAPlainAnswerIsWhatNetHTTPReads compares the two readers of answers: where one
// sees the end of a body the other must see it, too.
func FuzzAPlainAnswerIsWhatNetHTTPReads(f *testing.F) {
	for _, seed := range []string{
		"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nMcp-Session-Id: s\r\nContent-Length: 2\r\n\r\n{}HTTP/1.1",
		"HTTP/1.1 200 OK\r\nConnection: Keep-Alive\r\nKeep-Alive: timeout=5\r\nContent-Length: 1\r\n\r\nab",
		"HTTP/1.1 202 Accepted\r\ncontent-length:0 \r\n\r\n",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nabc",
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		"HTTP/1.1 200 OK\r\nA: b\r\n Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
		"HTTP/1.1 200 OK\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
		"HTTP/1.1 200 OK\r\nA: b\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
		"HTTP/1.1 200 OK\r\nContent-Length : 1\r\nContent-Length: +2\r\n\r\nab",
		"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 1\r\n\r\nab",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		got, ok := parseSimpleHead(wire)
		if !ok || len(wire) < got.size+got.length {
			return
		}
		theirs := bufio.NewReaderSize(bytes.NewReader(wire), readBufferBytes)
		want, err := http.ReadResponse(theirs, methods[http.MethodPost])
		if err != nil {
			t.Fatalf("net/http refuses what is plain here: %v", err)
		}
		if want.StatusCode != http.StatusOK || int64(got.length) != want.ContentLength || want.Close || want.Header.Get("Content-Encoding") != "" {
			t.Errorf("here: 200, %d bytes; net/http: %d, %d bytes, close %v, %v", got.length, want.StatusCode, want.ContentLength, want.Close, want.Header)
		}
		if got.keepAlive != want.Header.Get("Keep-Alive") {
			t.Errorf("Keep-Alive: %q here, %q in net/http", got.keepAlive, want.Header.Get("Keep-Alive"))
		}
		text := wire[got.size : got.size+got.length]
		if wanted, err := io.ReadAll(want.Body); !bytes.Equal(text, wanted) || err != nil {
			t.Errorf("body %q; net/http: %q, %v", text, wanted, err)
		}
	})
}
