package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// A clientConn posts one message at a time to /mcp, on the caller's goroutine. http.Client would
// use more CPU time than the proxies, with which the load shares the processors.
type clientConn interface {
	post(session string, body []byte, r *response) error
	SetDeadline(time.Time) error
	Close() error
}

// A response is reused for all requests of a caller.
type response struct {
	status  int
	session string
	body    bytes.Buffer
	last    bool // the server closes the connection after this response
}

func (r *response) reset() {
	r.status, r.session, r.last = 0, "", false
	r.body.Reset()
}

const (
	clientReadBuffer = 32 << 10
	clientAccept     = "application/json, text/event-stream"
)

type http1Conn struct {
	net.Conn
	r    *bufio.Reader
	head string // the lines that all requests have
	out  []byte
}

func newHTTP1Conn(nc net.Conn, host, token, agent string) *http1Conn {
	head := fmt.Sprintf("POST /mcp HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nAccept: %s\r\nAuthorization: Bearer %s\r\nUser-Agent: %s\r\n", host, clientAccept, token, agent)
	return &http1Conn{Conn: nc, r: bufio.NewReaderSize(nc, clientReadBuffer), head: head}
}

func (c *http1Conn) post(session string, body []byte, r *response) error {
	c.out = append(c.out[:0], c.head...)
	if session != "" {
		c.out = fmt.Appendf(c.out, "Mcp-Session-Id: %s\r\nMCP-Protocol-Version: %s\r\n", session, clientVersion)
	}
	c.out = fmt.Appendf(c.out, "Content-Length: %d\r\n\r\n%s", len(body), body)
	if _, err := c.Write(c.out); err != nil {
		return err
	}
	head, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return err
	}
	r.status, r.session, r.last = head.StatusCode, head.Header.Get("Mcp-Session-Id"), head.Close
	_, err = r.body.ReadFrom(head.Body)
	return err
}

// http2Window is the receive window of the connection and of each stream.
const http2Window = 1 << 30

// An http2Conn does not track its send window: only one small request is outstanding, and a server
// whose window is exceeded reports an error.
type http2Conn struct {
	net.Conn
	w        *bufio.Writer // retains its first error for Flush, so the errors of single frames are ignored
	framer   *http2.Framer
	encoder  *hpack.Encoder
	block    bytes.Buffer
	fields   []hpack.HeaderField // that all requests have
	stream   uint32              // of the next request
	received uint32              // bytes since the last update of the connection's window
}

func newHTTP2Conn(nc net.Conn, host, token, agent string) *http2Conn {
	c := &http2Conn{Conn: nc, w: bufio.NewWriter(nc), stream: 1, fields: []hpack.HeaderField{
		{Name: ":method", Value: "POST"},
		{Name: ":scheme", Value: "https"},
		{Name: ":authority", Value: host},
		{Name: ":path", Value: "/mcp"},
		{Name: "content-type", Value: "application/json"},
		{Name: "accept", Value: clientAccept},
		{Name: "authorization", Value: "Bearer " + token},
		{Name: "user-agent", Value: agent},
	}}
	c.encoder = hpack.NewEncoder(&c.block)
	c.framer = http2.NewFramer(c.w, bufio.NewReaderSize(nc, clientReadBuffer))
	c.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.framer.SetReuseFrames()
	_, _ = c.w.WriteString(http2.ClientPreface)
	_ = c.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: http2Window})
	_ = c.framer.WriteWindowUpdate(0, http2Window)
	return c
}

func (c *http2Conn) post(session string, body []byte, r *response) error {
	stream := c.stream
	c.stream += 2
	c.block.Reset()
	for _, field := range c.fields {
		_ = c.encoder.WriteField(field)
	}
	if session != "" {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: "mcp-session-id", Value: session})
		_ = c.encoder.WriteField(hpack.HeaderField{Name: "mcp-protocol-version", Value: clientVersion})
	}
	_ = c.encoder.WriteField(hpack.HeaderField{Name: "content-length", Value: strconv.Itoa(len(body))})
	if c.received > http2Window/2 {
		_ = c.framer.WriteWindowUpdate(0, c.received)
		c.received = 0
	}
	_ = c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: c.block.Bytes(), EndHeaders: true})
	_ = c.framer.WriteData(stream, true, body)
	for ended := false; !ended; {
		err := c.w.Flush()
		if err == nil {
			ended, err = c.readFrame(stream, r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readFrame handles one frame and reports whether it ends the response on stream.
func (c *http2Conn) readFrame(stream uint32, r *response) (ended bool, err error) {
	frame, err := c.framer.ReadFrame()
	if err != nil {
		return false, err
	}
	switch f := frame.(type) {
	case *http2.MetaHeadersFrame:
		r.status, err = strconv.Atoi(f.PseudoValue("status"))
		for _, field := range f.RegularFields() {
			if field.Name == "mcp-session-id" {
				r.session = field.Value
			}
		}
		return f.StreamEnded(), err
	case *http2.DataFrame:
		c.received += f.Length
		r.body.Write(f.Data())
		return f.StreamEnded(), nil
	case *http2.SettingsFrame:
		if !f.IsAck() {
			err = c.framer.WriteSettingsAck()
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			err = c.framer.WritePing(true, f.Data)
		}
	case *http2.RSTStreamFrame:
		if f.StreamID == stream {
			err = fmt.Errorf("the server reset the stream: %v", f.ErrCode)
		}
	case *http2.GoAwayFrame:
		if r.last = true; f.LastStreamID < stream {
			err = fmt.Errorf("the server closed the connection: %v", f.ErrCode)
		}
	}
	return false, err
}
