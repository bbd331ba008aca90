// Package savedfile reads small hand-edited files such as tokens, keys, certificates and
// configuration. Use [Read] for text, [Value] for a single value and [KeyPair] for TLS files.
//
// The package tolerates byte order marks, surrounding white space and any style of line ending, and
// reports an unsupported encoding by name. Its errors never include file content.
package savedfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
)

// ErrUTF16 is returned for text in one of the wide encodings that Windows calls "Unicode".
var ErrUTF16 = errors.New(`it is saved as UTF-16; save it again as UTF-8 ("Encoding" in the editor's dialog, or iconv -f UTF-16 -t UTF-8)`)

const mark = "\ufeff"

// Read returns the contents of the file at path, without leading byte order marks. It rejects a
// file larger than limit bytes.
func Read(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := ReadFrom(f, limit)
	if _, named := errors.AsType[*fs.PathError](err); err != nil && !named {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return text, err
}

// ReadFrom is like Read, for an open reader such as standard input.
func ReadFrom(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("the file exceeds %d bytes", limit)
	}
	return Text(data)
}

// Text returns data without leading byte order marks. It rejects UTF-16 with or without a mark,
// relying on valid input never containing a zero byte.
func Text(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte{0xff, 0xfe}) || bytes.HasPrefix(data, []byte{0xfe, 0xff}) {
		return nil, ErrUTF16
	}
	if i := bytes.IndexByte(data, 0); i == 0 || i == 1 {
		return nil, ErrUTF16
	}
	for bytes.HasPrefix(data, []byte(mark)) {
		data = data[len(mark):]
	}
	return data, nil
}

// Value returns the single value, such as a token, key or password, in the file at path. It removes
// surrounding white space and line endings.
func Value(path string, limit int64) (string, error) {
	text, err := Read(path, limit)
	return Trim(string(text)), err
}

// lineEnds converts Windows and classic Mac OS line endings to Unix line endings.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Trim removes the characters that editors and copy-and-paste leave around a value: white space,
// line endings, byte order marks and zero-width spaces. It converts interior line endings to "\n".
func Trim(value string) string {
	value = lineEnds.Replace(value)
	for {
		trimmed := strings.Trim(strings.TrimSpace(value), mark+"\u200b")
		if trimmed == value {
			return value
		}
		value = trimmed
	}
}

// PEM returns the contents of a PEM file in the form that decoders require, with indentation
// removed and Unix line endings.
func PEM(path string, limit int64) ([]byte, error) {
	text, err := Read(path, limit)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	out.Grow(len(text) + 1)
	for line := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		out.Write(bytes.TrimSpace(line))
		out.WriteByte('\n')
	}
	return out.Bytes(), nil
}
