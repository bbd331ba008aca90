package httpclient

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestPeekRetainsNoTimeoutForALargeResponse(t *testing.T) {
	for _, framing := range []string{"Content-Length: 40000\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n9c40\r\n"} {
		start := "HTTP/1.1 200 OK\r\n" + framing + "abc"
		source := &struct{ io.Reader }{iotest.TimeoutReader(strings.NewReader(start))}
		c := &Conn{socket: new(socket), r: bufio.NewReaderSize(source, readBufferBytes)}
		_, _ = c.r.Peek(1)
		if _, ok := c.Peek(); ok {
			t.Errorf("Peek accepts %q", start)
		}
		source.Reader = strings.NewReader("def")
		if got, err := io.ReadAll(c.r); err != nil || string(got) != start+"def" {
			t.Errorf("after Peek, the connection returns %q, %v", got, err)
		}
	}
}
