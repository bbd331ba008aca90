package upstream_test

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A compressor compresses its input. Flush makes the data available to the reader.
type compressor interface {
	io.WriteCloser
	Flush() error
}

var compressors = map[string]func(io.Writer) compressor{
	"gzip":    func(w io.Writer) compressor { return gzip.NewWriter(w) },
	"X-GZip":  func(w io.Writer) compressor { return gzip.NewWriter(w) },
	"deflate": func(w io.Writer) compressor { return zlib.NewWriter(w) },
	"Deflate": func(w io.Writer) compressor { // without its frame, as old servers send it
		p, _ := flate.NewWriter(w, flate.BestSpeed)
		return p
	},
	"zstd": func(w io.Writer) compressor {
		p, _ := zstd.NewWriter(w)
		return p
	},
}

func compressed(name, text string) string {
	var out bytes.Buffer
	p := compressors[name](&out)
	io.WriteString(p, text)
	p.Close()
	return out.String()
}

func TestCompressedAnswersAreRead(t *testing.T) {
	for name := range compressors {
		onCall(t, func(h *fakeRequest) {
			h.Header().Set("Content-Encoding", name)
			h.raw("application/json", compressed(name, string(mcp.Answer(h.m.ID(), []byte(`{"x":1}`)).Bytes())))
		}, func(b *fixture) {
			if got := string(b.ok(user("a"), nil).Result()); got != `{"x":1}` {
				b.Errorf("%s: the result is %s", name, got)
			}
			if asked := b.fake.seen("tools/call")[0].in.Header.Get("Accept-Encoding"); asked != "identity" {
				b.Errorf("asked for %q", asked)
			}
		})
	}
}

func TestCompressedEventsAreReadAsTheyCome(t *testing.T) {
	for name, pack := range compressors {
		begun := time.Hour
		onCall(t, func(h *fakeRequest) {
			h.Header().Set("Content-Encoding", name)
			h.Header().Set("Content-Type", "text/event-stream")
			p := pack(h)
			p.Write(sse.Append(nil, event(`{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"info","data":1}}`)))
			p.Flush()
			h.ResponseWriter.(http.Flusher).Flush()
			time.Sleep(30 * time.Second)
			p.Write(sse.Append(nil, h.answer(`{}`)))
			p.Close()
		}, func(b *fixture) {
			start := time.Now()
			b.ok(user("a"), &promptSink{tell: func() { begun = time.Since(start) }})
			if begun > time.Second {
				b.Errorf("%s: the first event came after %v", name, begun)
			}
		})
	}
}

// A promptSink tells of each notification when it comes.
type promptSink struct {
	sink
	tell func()
}

func (s *promptSink) Notification(*mcp.Message) { s.tell() }

func TestCodingThatIsNotTrueIsOverlooked(t *testing.T) {
	for _, name := range []string{"gzip", "deflate", "zstd", "identity", ""} {
		onCall(t, func(h *fakeRequest) {
			h.Header()["Content-Encoding"] = []string{name}
			h.behave()
		}, func(b *fixture) { b.ok(user("a"), nil) })
	}
	onCall(t, func(h *fakeRequest) {
		h.Header().Set("Content-Encoding", "deflate, gzip")
		h.raw("", compressed("gzip", compressed("deflate", string(mcp.Answer(h.m.ID(), []byte(`{}`)).Bytes()))))
	}, func(b *fixture) { b.ok(user("a"), nil) })
}

func TestCompressedErrorsAreRead(t *testing.T) {
	onCall(t, func(h *fakeRequest) {
		h.Header().Set("Content-Encoding", "gzip")
		h.WriteHeader(http.StatusUnprocessableEntity)
		io.WriteString(h, compressed("gzip", string(mcp.Failed(h.m.ID(), &mcp.Error{Code: -32050, Message: "it is full"}).Bytes())))
	}, func(b *fixture) {
		answer, err := b.call(user("a"), nil)
		if err != nil || answer.Kind() != mcp.KindFailure || answer.Err().Message != "it is full" {
			b.Errorf("the call gave %v, %v", answer, err)
		}
	})
}

func TestUnpackedAnswersHaveTheSameLimit(t *testing.T) {
	bomb := compressed("gzip", `{"jsonrpc":"2.0","id":1,"result":{"x":"`+strings.Repeat("a", upstream.MaxMessage)+`"}}`)
	onCall(t, func(h *fakeRequest) {
		h.Header().Set("Content-Encoding", "gzip")
		h.raw("application/json", bomb)
	}, func(b *fixture) {
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.OutcomeUnknown, "exceeds the limit")
	})
}

func TestCodingThatIsNotKnownIsNamed(t *testing.T) {
	for _, name := range []string{"br", "gzip, gzip, gzip"} {
		onCall(t, func(h *fakeRequest) {
			h.Header().Set("Content-Encoding", name)
			h.raw("application/json", "\x0b\x02\x80{}\x03")
		}, func(b *fixture) {
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.OutcomeUnknown, name)
		})
	}
}
