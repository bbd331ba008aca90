package pipe

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// The contract of all transports is tested in server/calls/frontend, which is their other end.

// all is what a reader gives until its first error.
func all(read func() ([][]byte, error)) (list []string, err error) {
	for {
		block, err := read()
		if err != nil {
			return list, err
		}
		for _, line := range block {
			list = append(list, string(line))
		}
	}
}

// pieces gives at most n bytes a read.
type pieces struct {
	io.Reader
	n int
}

func (p pieces) Read(b []byte) (int, error) { return p.Reader.Read(b[:min(len(b), p.n)]) }

// checkLines holds a lineReader against the plainest way to find lines.
func checkLines(t *testing.T, text string, piece, limit int, skips bool) {
	t.Helper()
	var want []string
	wantErr := io.EOF
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > limit && !skips {
			wantErr = ErrTooLarge
			break
		}
		if len(line) > limit {
			want = append(want, line[:limit+1])
		} else if line = strings.Trim(line, " \t\r"); line != "" {
			want = append(want, line)
		}
	}
	held, most := 0, 0
	r := newLineReader(iotest.DataErrReader(pieces{strings.NewReader(text), piece}), Limits{MaxMessage: limit, Hold: func(n int) error {
		held += n
		most = max(most, held)
		return nil
	}})
	if piece > idleBufferBytes { // DataErrReader gives little at a time
		r.from = pieces{strings.NewReader(text), piece}
	}
	r.skips = skips
	got, err := all(r.Read)
	if !slices.Equal(got, want) || err != wantErr {
		t.Fatalf("pieces of %d, limit %d: %d lines and %v, want %d and %v", piece, limit, len(got), err, len(want), wantErr)
	}
	if held != 0 || most > limit+1 {
		t.Errorf("%d bytes are still held, and %d were at most", held, most)
	}
}

func TestLinesAreFoundHoweverTheyArrive(t *testing.T) {
	var text strings.Builder
	for i, size := range []int{0, 1, 10, idleBufferBytes - 1, idleBufferBytes, 5, blockBytes - 1, blockBytes, 3, 5 * blockBytes, 7, blockBytes + 1} {
		text.WriteString(strings.Repeat(fmt.Sprint(i%10), size) + "\r\n")
		text.WriteString(strings.Repeat("{}\n", 700*(i%3)))
	}
	text.WriteString("the end")
	for _, piece := range []int{7, idleBufferBytes + 1, 3 * blockBytes} {
		for _, limit := range []int{100, blockBytes, 2 * blockBytes, 8 * blockBytes} {
			checkLines(t, text.String(), piece, limit, false)
			checkLines(t, text.String(), piece, limit, true)
		}
	}
}

func TestAQuietConnectionGivesItsBlockBack(t *testing.T) {
	r := newLineReader(io.MultiReader(strings.NewReader(strings.Repeat("{}\n", 5000)), strings.NewReader("last\n")), Limits{})
	busy := false
	for {
		block, err := r.Read()
		if err != nil {
			t.Fatal(err)
		}
		if busy = busy || r.space != nil; string(block[0]) == "last" {
			break
		}
	}
	if !busy || r.space != nil {
		t.Errorf("a block was used: %v; it is kept: %v", busy, r.space != nil)
	}
}

func FuzzLines(f *testing.F) {
	f.Add("{}\n \r\n[1]\r\nlong line\nrest", uint8(3), uint8(5), true)
	f.Fuzz(func(t *testing.T, text string, piece, limit uint8, skips bool) {
		checkLines(t, text, int(piece)+1, int(limit)+1, skips)
	})
}

func TestTheFirstLineIsAsItsPageSays(t *testing.T) {
	page, err := os.ReadFile("../../../docs/format/tcp.md")
	if err != nil {
		t.Fatal(err)
	}
	o := Opening{ID: "0", Token: "TOKEN", Endpoint: "/mcp"}
	if line := o.Message().Bytes(); string(line) != OpeningExample || !bytes.Contains(page, line) {
		t.Errorf("the first line is %s", line)
	}
}

func FuzzOpening(f *testing.F) {
	f.Add([]byte(OpeningExample))
	f.Add([]byte("GET / HTTP/1.1"))
	f.Add([]byte(`{"jsonrpc":"2.0","id":"a","method":"io.github.mcpraft/open","params":{"token":"\u0000","endpoint":7}}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		o, err := ParseOpening(line)
		if _, told := errors.AsType[*mcp.Error](err); told {
			return
		}
		if again, failed := ParseOpening(o.Message().Bytes()); err != nil || failed == nil && o.Endpoint != "" && again != o {
			t.Errorf("%q is %+v, %v, and written again %+v", line, o, err, again)
		}
	})
}

// A recording is a connection on which the other end has sent all that it will.
type recording struct {
	net.Conn
	from io.Reader
	http.ResponseWriter
}

func (r recording) Read(b []byte) (int, error)  { return r.from.Read(b) }
func (r recording) Write(b []byte) (int, error) { return len(b), nil }

func (r recording) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return r, bufio.NewReadWriter(bufio.NewReader(r), bufio.NewWriter(r)), nil
}

// frames are the messages that a server finds in what a client has sent, and why there are no more.
func frames(t *testing.T, sent []byte) ([]string, error) {
	r := httptest.NewRequest(http.MethodGet, "/mcp", nil)
	r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="}}
	nc, _ := net.Pipe()
	w, err := Upgrade(recording{nc, bytes.NewReader(sent), httptest.NewRecorder()}, r, Limits{MaxMessage: 8})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close(t.Context(), nil)
	return all(w.Read)
}

// Frames of a client, whose mask is 0.
const (
	textFrame   = "\x81\x82\x00\x00\x00\x00{}"
	fragments   = "\x01\x81\x00\x00\x00\x00[" + "\x89\x80\x00\x00\x00\x00" + "\x80\x81\x00\x00\x00\x00]" // with a ping between
	binaryFrame = "\x82\x82\x00\x00\x00\x00{}"
	longFrame   = "\x81\x89\x00\x00\x00\x00123456789"
	closeFrame  = "\x88\x82\x00\x00\x00\x00\x03\xe8"
)

func TestATextFrameIsAMessage(t *testing.T) {
	for last, want := range map[string]error{binaryFrame: ErrBinary, longFrame: ErrTooLarge, closeFrame: ErrClosed} {
		if got, err := frames(t, []byte(textFrame+fragments+last+textFrame)); !slices.Equal(got, []string{"{}", "[]"}) || err != want {
			t.Errorf("%q and %v, want %v", got, err, want)
		}
	}
}

func FuzzFrames(f *testing.F) {
	f.Add([]byte(textFrame + fragments + binaryFrame))
	f.Add([]byte(longFrame + closeFrame))
	f.Fuzz(func(t *testing.T, sent []byte) {
		list, _ := frames(t, sent)
		if slices.ContainsFunc(list, func(m string) bool { return m == "" || len(m) > 8 }) {
			t.Errorf("%q has the messages %q", sent, list)
		}
	})
}

// FuzzEvents holds that a client reads from an event stream the very messages that were written to it.
func FuzzEvents(f *testing.F) {
	f.Add(`{"a":"data: x"}`, `: {}`)
	f.Fuzz(func(t *testing.T, a, b string) {
		if strings.ContainsAny(a+b, "\r\n") || a == "" || b == "" {
			return // no message is like that
		}
		w := httptest.NewRecorder()
		e := NewEvents(w, httptest.NewRequest(http.MethodGet, "/sse", nil))
		if err := errors.Join(e.Begin("/messages"), e.Write([]byte(a+"\n"+b+"\n"))); err != nil {
			t.Fatal(err)
		}
		e.ping()
		var got []string
		for events := sse.NewReader(w.Body, 1<<30); ; {
			event, err := events.Next()
			if err != nil {
				break
			}
			if len(event.Data) > 0 {
				got = append(got, event.Name+" "+string(event.Data))
			}
		}
		if want := []string{"endpoint /messages", "message " + a, "message " + b}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}
