package httpclient

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestMalformedResponsesDifferFromLostConnections(t *testing.T) {
	const ok, chunked = "HTTP/1.1 200 OK\r\n", "Transfer-Encoding: chunked\r\n\r\n"
	for malformed, responses := range map[bool][]string{
		true: {
			"garbage\r\n\r\n",
			"HTTP/1.1 abc OK\r\n\r\n",
			ok + "no colon\r\n\r\n",
			ok + "Content-Length: x\r\n\r\n",
			ok + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n",
			ok + "Transfer-Encoding: other\r\n\r\n",
			ok + "A: " + strings.Repeat("a", 2*maxHeaderBytes) + "\r\n\r\n",
			ok + chunked + "zz\r\n",
			ok + chunked + "1\r\nabc\r\n",
			ok + "Content-Encoding: gzip\r\n\r\n\x1f\x8bnot compressed",
		},
		false: {
			"",
			ok,
			ok + "Content-Length: 9\r\n\r\n{",
			ok + chunked + "9\r\n{",
			ok + "Content-Encoding: gzip\r\nContent-Length: 99\r\n\r\n\x1f\x8b",
		},
	} {
		for _, response := range responses {
			for _, size := range []int{1, maxFastBody + 1} { // the fast client, and net/http
				if err := receiveRaw(t, size, response); err == nil || IsMalformed(err) != malformed {
					t.Errorf("%.80q after %d bytes: %v", response, size, err)
				}
			}
		}
	}
}

// receiveRaw sends a request of the given size to a server that writes response and disconnects.
func receiveRaw(t *testing.T, size int, response string) error {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		conn, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(conn, response)
		conn.Close()
	}))
	defer server.Close()
	to, _ := url.Parse(server.URL)
	c := New(Config{URL: to, Dial: new(net.Dialer).DialContext})
	defer c.CloseIdle()
	res, err := c.Send(t.Context(), &Request{Method: http.MethodPost, URL: to, Header: http.Header{}, Body: make([]byte, size)})
	if err != nil {
		return err
	}
	defer res.Body.Close()
	res.Decompress(strings.TrimSpace)
	_, err = io.ReadAll(res.Body)
	return err
}

func TestAHeadThatEndsWithinALineIsALostConnection(t *testing.T) {
	for _, response := range []string{"HTTP/1.", "HTTP/1.1 200 OK\r\nConten"} {
		if err := receiveRaw(t, 1, response); err == nil || IsMalformed(err) {
			t.Errorf("%q: %v", response, err)
		}
	}
}
