package auditstore

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew")

// goldenRows fill every field, have two users and a row without one.
func goldenRows() []*Row {
	return []*Row{
		{
			Number: 1, Time: 1798736400123456, User: "user:https://idp.example#alice", Action: "tools.call", Type: "tool", Resource: "crm/search",
			Address: "192.0.2.7", Agent: "agent/1.0", Details: Details{
				Outcome: "tool_error", Error: "timeout", Role: "sales", Endpoint: "/mcp", Session: "5c1f", RequestID: "r-1", Client: "desk",
				Took: 1234, Bytes: 567, Times: 2, Arguments: []byte(`["q"]`), Change: []byte{0xa1, 1, 2},
			},
		},
		{Number: 2, Time: 1798736400123400, User: "user:https://idp.example#bob", Action: "upstreams.put", Type: "upstream", Resource: "crm", Details: Details{Outcome: "ok"}},
		{Number: 3, Time: 1798736401000000, Action: "auth.refused", Address: "2001:db8::1", Details: Details{Outcome: "refused"}},
	}
}

// golden is a file of this format as it was once written.
func golden(t testing.TB, name string, made []byte) []byte {
	t.Helper()
	path := filepath.Join("testdata", "golden", name)
	if *rewrite {
		var lines strings.Builder
		for part := range slices.Chunk(made, 32) {
			lines.WriteString(hex.EncodeToString(part) + "\n")
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(lines.String()), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	data, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// writeGolden makes a folder with a segment of two blocks, of whose rows the second is erased, and a
// journal with the third.
func writeGolden(t testing.TB, dir string) {
	t.Helper()
	w, err := Plain.Open(dir, testChain)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range goldenRows() {
		if err := w.Append(row); err != nil {
			t.Fatal(err)
		}
		if row.Number == 3 {
			break
		}
		if _, err := w.Seal(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.Erase(func(r *Row) bool { return r.Number == 2 }); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}

// What this format was once written as is read for ever. How rows are compressed may change, so only
// header, hashes and journal must be written the same again.
func TestOldFilesAreRead(t *testing.T) {
	now := t.TempDir()
	writeGolden(t, now)
	_, segment := newestSegment(t, now)
	journal, err := os.ReadFile(filepath.Join(now, journalPrefix+"00000000000000000003"))
	if err != nil {
		t.Fatal(err)
	}
	old := t.TempDir()
	for name, made := range map[string][]byte{"0000000000000001.audit": segment, "rows-00000000000000000003": journal} {
		data := golden(t, name+".hex", made)
		if err := os.WriteFile(filepath.Join(old, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
		n := len(data)
		if strings.HasSuffix(name, segmentSuffix) {
			n = (&header{chain: testChain}).length()
		}
		if !bytes.Equal(data[:n], made[:min(n, len(made))]) {
			t.Errorf("%s begins with %x, it was %x", name, made, data[:n])
		}
	}
	want, err := Plain.Verify(now, testChain, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Plain.Verify(old, testChain, nil); err != nil || len(got.Findings) > 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v; written now it is %+v", got, err, want)
	}
	w := openWriter(t, old)
	if _, err := w.Seal(); err != nil {
		t.Fatal(err)
	}
	rows := goldenRows()
	if got := rowsIn(t, old); len(got) != 2 || !reflect.DeepEqual(got, []Row{*rows[0], *rows[2]}) {
		t.Errorf("%+v", got)
	}
}

// Whatever a row decodes to, it is encoded as something that decodes to the same.
func FuzzRow(f *testing.F) {
	for _, row := range goldenRows() {
		f.Add(row.append(nil))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		at, user := Peek(data)
		row, err := parseRow(data)
		if err != nil {
			return
		}
		if row.Time != at || row.User != string(user) {
			t.Errorf("%d %q by a look at it, %d %q in it", at, user, row.Time, row.User)
		}
		if again, err := parseRow(row.append(nil)); err != nil || !reflect.DeepEqual(again, row) {
			t.Errorf("%+v, %v, want %+v", again, err, row)
		}
	})
}

// signed gives a block the checksums that it needs to be looked at.
func signed(raw []byte) []byte {
	raw = bytes.Clone(raw)
	if head := headLength(raw); head > 0 && head <= len(raw) {
		binary.BigEndian.PutUint32(raw[fixedHead-4:], crc32.Checksum(raw[head:], castagnoli))
		binary.BigEndian.PutUint32(raw[head-4:], crc32.Checksum(raw[:head-4], castagnoli))
	}
	return raw
}

// Whatever is sent as a block: it is read within its bounds, and only what was written passes Check.
func FuzzBlock(f *testing.F) {
	var rows [][]byte
	for _, row := range goldenRows() {
		rows = append(rows, row.append(nil))
	}
	whole := newBlock(Head{First: 1, Hash: testChain.hash()}, rows)
	f.Add(whole.Bytes())
	f.Add(whole.Bytes()[:minHead])
	f.Fuzz(func(t *testing.T, raw []byte) {
		b, err := ParseBlock(signed(raw))
		if err != nil {
			if fault.Of(err) != fault.Integrity {
				t.Error(err)
			}
			return
		}
		n := 0
		for _, err := range b.Read(nil) {
			if err == nil {
				n++
			}
		}
		if n > MaxBlockRows {
			t.Errorf("%d rows", n)
		}
		if _, err := b.Check(); err != nil {
			return
		}
		if b.Hash != whole.Hash {
			t.Errorf("%v passes, and was never written", b)
		}
		if _, err := b.erase(func(*Row) bool { return true }); err != nil {
			t.Error(err)
		}
		if erased, err := b.Check(); err != nil || erased != b.Rows {
			t.Errorf("%d rows are erased, %v", erased, err)
		}
	})
}

// A segment's header is written as it was read.
func FuzzHeader(f *testing.F) {
	f.Add((&header{chain: testChain, former: Head{First: 1, Hash: testChain.hash()}}).bytes())
	f.Add([]byte(segmentMagic))
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) >= headerStart {
			if end := headerStart + int(binary.BigEndian.Uint16(data[5:])); end+4 <= len(data) {
				data = bytes.Clone(data)
				binary.BigEndian.PutUint32(data[end:], crc32.Checksum(data[:end], castagnoli))
			}
		}
		h, err := readHeader(bytes.NewReader(data))
		if err == nil && !bytes.HasPrefix(data, h.bytes()) {
			t.Errorf("%x is written as %x", data, h.bytes())
		}
		if k := fault.Of(err); err != nil && k != fault.Integrity && k != fault.Unsupported && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Error(err)
		}
	})
}

// A user who has rows in a block is always found by its head, and few others are.
func TestHeadKnowsWhoIsMissing(t *testing.T) {
	for _, users := range []int{1, 10, 1000} {
		var rows [][]byte
		for i := range 2 * users {
			row := testRow(i)
			row.Number, row.User = uint64(i+1), "user:"+strings.Repeat("x", i%users)
			rows = append(rows, row.append(nil))
		}
		b := newBlock(Head{First: 1}, rows)
		wrong := 0
		for i := range 2 * users {
			has := b.MayHave(record.ErasureOf("user:" + strings.Repeat("x", i)))
			if i < users && !has {
				t.Errorf("%d users: number %d is not found", users, i)
			}
			if i >= users && has {
				wrong++
			}
		}
		if wrong > max(1, users/10) {
			t.Errorf("%d users: %d others are found as well", users, wrong)
		}
	}
}

// Earlier releases ignore the end of an event, so a denial must change nothing before it.
func TestADenialIsAppendedToAnEvent(t *testing.T) {
	row := Row{Number: 1, Action: "tools.call", Details: Details{Outcome: "refused"}}
	before := string(row.encode())
	row.Details.Denial = "role"
	if got, err := parseRow(row.encode()); string(row.encode()) != before+"\x04role" || err != nil || !reflect.DeepEqual(got, row) {
		t.Errorf("%q is read as %+v, %v", row.encode(), got, err)
	}
}

func TestACauseIsAppendedToAnEvent(t *testing.T) {
	row := Row{Number: 1, Action: "tools.call", Details: Details{Outcome: "lost"}}
	want := string(row.encode()) + "\x00\x00\x00\x00\x0bhttp_status\x03500\x01r\x04text"
	row.Details = Details{Outcome: "lost", Cause: "http_status", UpstreamStatus: "500", Rule: "r", ErrorText: "text"}
	if got, err := parseRow(row.encode()); string(row.encode()) != want || err != nil || !reflect.DeepEqual(got, row) {
		t.Errorf("%q is read as %+v, %v", row.encode(), got, err)
	}
}
