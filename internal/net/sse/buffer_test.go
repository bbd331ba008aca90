package sse

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/net/bufpool"
)

func TestReaderReleasesItsBufferBetweenEvents(t *testing.T) {
	sizes := []int{1, idleBuffer, bufpool.Min, 3 * bufpool.Min, 8 << 20, bufpool.Min, 1}
	data := func(i int) []byte { return bytes.Repeat([]byte{'a' + byte(i)}, sizes[i]) }
	var writes []io.Reader
	for i := range sizes {
		writes = append(writes, bytes.NewReader(Append(nil, Event{Data: data(i)})))
	}
	r := NewReader(io.MultiReader(writes...), 16<<20)
	var events []Event
	for _, size := range sizes {
		events = append(events, nextData(t, r))
		if len(r.buf) != idleBuffer {
			t.Errorf("%d bytes are held after an event of %d", len(r.buf), size)
		}
	}
	for i, e := range events {
		if !bytes.Equal(e.Data, data(i)) {
			t.Errorf("the data of event %d changed when the buffer was reused", i)
		}
	}
}

func TestWriteProducesTheSameBytesAsAppend(t *testing.T) {
	large := strings.Repeat("x", directWrite)
	for i, data := range []string{"small", large, large + "\nid: forged", large + "\rid: forged"} {
		e := Event{ID: "1", HasID: true, Comment: "c", Data: []byte(data)}
		var got bytes.Buffer
		scratch := []byte("left over")
		n, err := Write(&got, e, &scratch)
		if want := Append(nil, e); err != nil || n != len(want) || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("case %d: wrote %d bytes (%v) that differ from the %d of Append", i, n, err, len(want))
		}
		if data == large && len(scratch) >= len(large) {
			t.Error("large data was copied")
		}
	}
}

// BenchmarkResponse reads a stream that carries one event, as the response to a call does.
func BenchmarkResponse(b *testing.B) {
	for _, size := range []int{64, 4 << 10, 64 << 10, 1 << 20} {
		stream := Append(nil, Event{Data: bytes.Repeat([]byte("x"), size)})
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := NewReader(bytes.NewReader(stream), 16<<20).Next(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
