package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func fileBytes(t *testing.T, p seal.Policy, n int) []byte {
	t.Helper()
	data, err := os.ReadFile(createFile(t, p, n))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func readStream(r io.Reader, ring seal.Ring) ([]byte, error) {
	s, err := NewStream(r, ring)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(s)
}

func TestAStreamIsReadAsItArrives(t *testing.T) {
	for _, p := range []seal.Policy{{}, {Compression: seal.Zstd}, sealedPolicy(t)} {
		for _, n := range []int{0, 1, 200_000} {
			data := fileBytes(t, p, n)
			for name, r := range map[string]io.Reader{
				"at once": bytes.NewReader(data), "byte by byte": iotest.OneByteReader(bytes.NewReader(data)), "with the end": iotest.DataErrReader(bytes.NewReader(data)),
			} {
				if got, err := readStream(r, p.Ring); err != nil || !bytes.Equal(got, content(n)) {
					t.Errorf("%v, %d bytes %s: came back as %d, %v", p.Cipher, n, name, len(got), err)
				}
			}
		}
	}
}

func TestADamagedStreamNeverReadsToItsEnd(t *testing.T) {
	data := fileBytes(t, seal.Policy{}, 300)
	for i := range data {
		flipped := bytes.Clone(data)
		flipped[i] ^= 1
		if _, err := readStream(bytes.NewReader(flipped), seal.Ring{}); err == nil {
			t.Errorf("a flipped bit in byte %d of %d is not noticed", i, len(data))
		}
		if _, err := readStream(bytes.NewReader(data[:i]), seal.Ring{}); fault.Of(err) != fault.Integrity {
			t.Errorf("cut to %d of %d bytes: %v", i, len(data), err)
		}
	}
	if _, err := readStream(bytes.NewReader(append(data, 0)), seal.Ring{}); fault.Of(err) != fault.Integrity {
		t.Errorf("a byte that follows: %v", err)
	}
}

func TestWhatArrivesInTheClearIsSealed(t *testing.T) {
	p := sealedPolicy(t)
	data := fileBytes(t, seal.Policy{Compression: seal.Zstd}, 5000)
	path := filepath.Join(t.TempDir(), "sealed")
	d, err := CreateFile(path, func(w io.Writer) error { return Reseal(w, bytes.NewReader(data), p) })
	if err != nil || d.Creator != "n1" || d.State.Index != 88120 {
		t.Fatalf("description %+v, %v", d, err)
	}
	if _, err := readFile(path, seal.Ring{}); fault.Of(err) != fault.Forbidden {
		t.Errorf("without a key: %v", err)
	}
	if got, err := readFile(path, p.Ring); err != nil || !bytes.Equal(got, content(5000)) {
		t.Errorf("came back as %d bytes, %v", len(got), err)
	}
	if _, err := CreateFile(filepath.Join(t.TempDir(), "cut"), func(w io.Writer) error { return Reseal(w, bytes.NewReader(data[:len(data)-9]), p) }); fault.Of(err) != fault.Integrity {
		t.Errorf("a cut stream was sealed: %v", err)
	}
}

// Whatever arrives, and in whatever pieces, a stream says of it what a look at the whole
// file says: both read the same state to its end, or neither does.
func FuzzStream(f *testing.F) {
	for _, z := range []seal.Compression{seal.Uncompressed, seal.Zstd} {
		var b bytes.Buffer
		if err := WriteFile(&b, seal.Policy{Compression: z}, testState(1), bytes.NewReader(content(100)), Origin{}); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes(), uint16(0))
		head, err := Description{State: testState(1)}.encode()
		if err != nil {
			f.Fatal(err)
		}
		text := head[fileHeadBytes : len(head)-4]
		f.Add(append(text, content(100)...), uint16(len(text)))
	}
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, data []byte, cut uint16) {
		at := min(int(cut), len(data))
		path := filepath.Join(dir, "file")
		for _, object := range [][]byte{data, assembled(t, data[:at], data[at:])} {
			if err := os.WriteFile(path, object, 0o600); err != nil {
				t.Fatal(err)
			}
			var want bytes.Buffer
			_, wantErr := VerifyFile(path, LevelDecode, seal.Ring{}, func(r io.Reader) error { _, err := want.ReadFrom(r); return err })
			for _, r := range []io.Reader{bytes.NewReader(object), iotest.OneByteReader(bytes.NewReader(object))} {
				got, err := readStream(r, seal.Ring{})
				if (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got, want.Bytes()) {
					t.Errorf("%d bytes, %v; the file has %d, %v", len(got), err, want.Len(), wantErr)
				}
			}
		}
	})
}

// assembled is a file with every hash right, so that what is behind them is reached.
func assembled(t *testing.T, description, state []byte) []byte {
	t.Helper()
	head := binary.BigEndian.AppendUint16([]byte(fileMagic), fileFormat)
	head = binary.BigEndian.AppendUint32(head, uint32(len(description)))
	head = append(head, description...)
	head = binary.BigEndian.AppendUint32(head, crc32.Checksum(head, castagnoli))
	object := bytes.NewBuffer(head)
	sealed, err := seal.Policy{}.NewWriter(object, fileContext(head))
	if err == nil {
		_, err = sealed.Write(state)
	}
	if err == nil {
		err = sealed.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	object.Write(trailer{plain: int64(len(state)), stored: int64(object.Len()), digest: testState(1).Digest}.encode())
	sum := sha256.Sum256(object.Bytes())
	object.Write(sum[:])
	return object.Bytes()
}
