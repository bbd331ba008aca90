package seal

import (
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Compression identifies the algorithm applied before encryption. The values are stored and must
// never change.
type Compression uint8

const (
	Uncompressed Compression = 0
	Zstd         Compression = 1
)

var compressionNames = [...]string{"none", "zstd"}

func (c Compression) String() string {
	if int(c) < len(compressionNames) {
		return compressionNames[c]
	}
	return "unknown"
}

// ParseCompression returns the compression with the given name.
func ParseCompression(name string) (Compression, error) {
	if i := slices.Index(compressionNames[:], name); i >= 0 {
		return Compression(i), nil
	}
	return 0, fault.New(fault.Invalid, "unknown compression %q", name).WithHint("use zstd or none")
}

// The zstd window sizes bound memory use. Readers accept a larger window than writers use, so that
// a future release can increase it.
const (
	writeWindow = 4 << 20
	readWindow  = 8 << 20
)

// writer returns a writer that compresses to w without starting goroutines. Closing it does not
// close w.
func (c Compression) writer(w io.WriteCloser) (io.WriteCloser, error) {
	switch c {
	case Uncompressed:
		return nopCloser{w}, nil
	case Zstd:
		return zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(writeWindow), zstd.WithLowerEncoderMem(true))
	}
	return nil, fault.New(fault.Unsupported, "compression %d is not supported by this binary", uint8(c))
}

// reader returns a reader that decompresses r. It starts no goroutines and need not be closed.
func (c Compression) reader(r io.Reader) (io.Reader, error) {
	switch c {
	case Uncompressed:
		return r, nil
	case Zstd:
		return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(readWindow), zstd.WithDecoderLowmem(true))
	}
	return nil, fault.New(fault.Unsupported, "compression %d is not supported by this binary", uint8(c))
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }
