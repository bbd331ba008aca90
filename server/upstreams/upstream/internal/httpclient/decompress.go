package httpclient

import (
	"bufio"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
)

const (
	maxCodings    = 2       // nested content codings per body
	maxZstdWindow = 8 << 20 // in bytes; the size that RFC 9659 requires decoders to support
)

// A CodingError reports a response with an unsupported content coding.
type CodingError struct{ Name string }

func (e *CodingError) Error() string {
	return fmt.Sprintf("the response is compressed as %q", e.Name)
}

// Decompress wraps the body of res to decompress it, so that the size limits of the caller apply to
// the decompressed data. sanitize makes the name of an unsupported coding safe to show in a
// CodingError.
func (res *Response) Decompress(sanitize func(string) string) {
	value := strings.ToLower(strings.Join(res.Header["Content-Encoding"], ","))
	if value == "" || res.Length == 0 {
		return
	}
	codings := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })
	codings = slices.DeleteFunc(codings, func(name string) bool { return name == "identity" })
	if len(codings) > maxCodings {
		codings = []string{value}
	}
	for _, name := range slices.Backward(codings) {
		res.Length = -1
		raw := &compressedBody{ReadCloser: res.Body}
		res.Body = &decompressedBody{compressedBody: raw, source: bufio.NewReader(raw), coding: name, sanitize: sanitize}
	}
}

var errCorruptBody = errors.New("cannot decompress the response")

// A compressedBody distinguishes the errors of a connection from the errors of a decompressor.
type compressedBody struct {
	io.ReadCloser
	failed bool
}

func (b *compressedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.failed = b.failed || err != nil && err != io.EOF
	return n, err
}

// classify wraps err in errCorruptBody, unless the body has ended or could not be read.
func (b *compressedBody) classify(err error) error {
	if err == nil || b.failed || err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	return fmt.Errorf("%w: %w", errCorruptBody, err)
}

// A decompressedBody detects its compression on the first read, because the headers of a stream can
// arrive long before its first event.
type decompressedBody struct {
	*compressedBody
	source       *bufio.Reader
	coding       string
	sanitize     func(string) string
	decompressor io.Reader // nil before the first read
	err          error     // error from open
}

func (u *decompressedBody) Read(p []byte) (int, error) {
	if u.decompressor == nil && u.err == nil {
		u.decompressor, u.err = u.open()
	}
	if u.err != nil {
		return 0, u.classify(u.err)
	}
	n, err := u.decompressor.Read(p)
	return n, u.classify(err)
}

var (
	gzipMagic = []byte{0x1f, 0x8b}
	zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}
)

// open returns the decompressor. It trusts the data over the header, because some proxies
// decompress a body without updating the header.
func (u *decompressedBody) open() (io.Reader, error) {
	begin, err := u.source.Peek(2)
	if err != nil && len(begin) == 0 {
		return nil, err
	}
	if bytes.Equal(begin, gzipMagic) {
		return gzip.NewReader(u.source)
	}
	switch u.coding {
	case "zstd":
		if begin, _ = u.source.Peek(len(zstdMagic)); bytes.Equal(begin, zstdMagic) {
			return zstd.NewReader(u.source, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
		}
	case "deflate":
		switch {
		case begin[0]&0x0f == 8 && len(begin) == 2 && (int(begin[0])<<8|int(begin[1]))%31 == 0:
			return zlib.NewReader(u.source)
		case !startsJSON(begin):
			return flate.NewReader(u.source), nil // old servers send raw deflate
		}
	case "gzip", "x-gzip":
	default:
		return nil, &CodingError{u.sanitize(u.coding)}
	}
	return u.source, nil
}

// startsJSON reports whether data begins like a JSON object or array.
func startsJSON(data []byte) bool {
	data = bytes.TrimLeft(data, " \t\r\n")
	return len(data) > 0 && (data[0] == '{' || data[0] == '[')
}
