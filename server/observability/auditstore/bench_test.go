package auditstore

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var wholeDay = flag.Bool("day", false, "benchmarks read a day of 8.64 million rows instead of a hundredth")

// busyDay writes what a node has of a day with 100 calls a second of 500 people, and says how many rows.
func busyDay(b *testing.B, dir string) (rows int) {
	b.Helper()
	const each = 100
	seconds := 864
	if *wholeDay {
		seconds = 86400
	}
	r := rand.New(rand.NewPCG(1, 2))
	head := Head{First: 1, Hash: testChain.hash()}
	var f *os.File
	var buf *bufio.Writer
	size := 0
	for second := range seconds {
		var batch [][]byte
		for i := range each {
			batch = append(batch, (&Row{
				Number: head.First + head.Rows + uint64(i), Time: int64(second)*1e6 + int64(i)*1e4,
				User: fmt.Sprintf("user:https://idp.example.org/realms/main#person-%03d", r.IntN(500)), Action: "tools.call", Type: "tool",
				Resource: fmt.Sprintf("server-%d/tool_%d", r.IntN(20), r.IntN(30)), Address: fmt.Sprintf("10.1.%d.%d", r.IntN(4), r.IntN(250)), Agent: "agent/1.2.3",
				Details: Details{
					Outcome: "ok", Role: "user", Endpoint: "/mcp", Session: fmt.Sprintf("%016x", r.Uint64()), RequestID: fmt.Sprintf("%016x", r.Uint64()),
					Client: "desk", Took: uint64(r.IntN(50000)), Bytes: uint64(r.IntN(2000)), Arguments: []byte(`["query","limit"]`),
				},
			}).append(nil))
		}
		if f == nil || size > SegmentBytes {
			if f != nil {
				if err := errors.Join(buf.Flush(), f.Close()); err != nil {
					b.Fatal(err)
				}
			}
			var err error
			if f, err = os.Create(segmentPath(dir, head.Number+1)); err != nil {
				b.Fatal(err)
			}
			buf, size = bufio.NewWriter(f), 0
			_, _ = buf.Write((&header{testChain, head}).bytes())
		}
		block := newBlock(head, batch)
		_, _ = buf.Write(block.raw) // an error stays until Flush
		size += len(block.raw)
		head, rows = block.Head, rows+each
	}
	if err := errors.Join(buf.Flush(), f.Close()); err != nil {
		b.Fatal(err)
	}
	return rows
}

func BenchmarkVerify(b *testing.B) {
	dir := b.TempDir()
	rows := busyDay(b, dir)
	total, err := Size(dir)
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if r, err := Plain.Verify(dir, testChain, nil); err != nil || len(r.Findings) > 0 || r.Rows != uint64(rows) {
			b.Fatalf("%+v, %v", r, err)
		}
	}
	b.ReportMetric(float64(rows)*float64(b.N)/b.Elapsed().Seconds(), "rows/s")
	b.ReportMetric(float64(total)/float64(rows), "bytes/row")
}

// BenchmarkSearch looks for the rows of one user: of everybody's day, and of somebody who has none.
func BenchmarkSearch(b *testing.B) {
	dir := b.TempDir()
	rows := busyDay(b, dir)
	for name, user := range map[string]string{"one of 500": "user:https://idp.example.org/realms/main#person-007", "nobody": "user:https://idp.example.org/realms/main#nobody"} {
		for _, by := range []string{"head and row", "row"} {
			b.Run(name+" by "+by, func(b *testing.B) {
				want := func(h *Head) bool { return h.MayHave(record.ErasureOf(user)) }
				if by == "row" {
					want = nil
				}
				found := 0
				for b.Loop() {
					found = 0
					for block, err := range Plain.Blocks(dir, want) {
						if err != nil {
							b.Fatal(err)
						}
						for _, err := range block.Read(func(encoded []byte) bool { _, u := Peek(encoded); return string(u) == user }) {
							if err != nil {
								b.Fatal(err)
							}
							found++
						}
					}
				}
				b.ReportMetric(float64(found), "found")
				b.ReportMetric(float64(rows)*float64(b.N)/b.Elapsed().Seconds(), "rows/s")
			})
		}
	}
}
