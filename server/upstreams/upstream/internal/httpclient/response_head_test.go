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
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\nHTTP/1.1",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n1\r\nb\r\n0\r\n\r\n",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n0\r\n\r\n",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nA: b\r\n\r\n",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		c := &Conn{socket: new(socket), r: bufio.NewReaderSize(bytes.NewReader(wire), readBufferBytes)}
		_, _ = c.r.Peek(1)
		res, ok := c.Peek()
		if !ok {
			return
		}
		got, text := res.head, res.Body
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
		if wanted, err := io.ReadAll(want.Body); !bytes.Equal(text, wanted) || err != nil {
			t.Errorf("body %q; net/http: %q, %v", text, wanted, err)
		}
		if rest, _ := io.ReadAll(theirs); len(res.raw) != len(wire)-len(rest) {
			t.Errorf("the response has %d bytes; net/http: %d", len(res.raw), len(wire)-len(rest))
		}
	})
}
