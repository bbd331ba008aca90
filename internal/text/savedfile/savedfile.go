// Package savedfile reads small hand-edited files such as tokens, keys, certificates and
// configuration. Use [Read] for text, [Value] for a single value and [KeyPair] for TLS files.
//
// A file is UTF-8, or UTF-16 with a byte order mark. The package guesses no other encoding, and
// rejects text that it would misread. Its errors name the cause, and never include file content.
package savedfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	encodings "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// An Error describes text that cannot be read.
type Error struct {
	Line, Column int    // from 1; columns count characters
	Reason       string // includes the fix
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Reason) }

// errorAfter returns the error for the character that follows before.
func errorAfter(before, reason string) error {
	lines := strings.Split(UnixLines(before), "\n")
	return &Error{Line: len(lines), Column: utf8.RuneCountInString(lines[len(lines)-1]) + 1, Reason: reason}
}

// Read returns the [Text] of the file at path. It rejects a file larger than limit bytes.
func Read(path string, limit int64) ([]byte, error) { return ReadWith(path, limit, Text) }

// ReadWith is like Read, but passes the file's bytes to decode instead of [Text].
func ReadWith(path string, limit int64, decode func([]byte) ([]byte, error)) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := readFrom(f, limit, decode)
	if _, named := errors.AsType[*fs.PathError](err); err != nil && !named {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return text, err
}

// ReadFrom is like Read, for an open reader such as standard input.
func ReadFrom(r io.Reader, limit int64) ([]byte, error) { return readFrom(r, limit, Text) }

func readFrom(r io.Reader, limit int64, decode func([]byte) ([]byte, error)) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("the file exceeds %d bytes", limit)
	}
	return decode(data)
}

// Decode is like [Text], but accepts invalid UTF-8. It is for ASCII formats, whose comments can have
// any encoding.
func Decode(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(encodings.BOMOverride(transform.Nop), data)
	if before, _, found := bytes.Cut(text, []byte{0}); found {
		return nil, errorAfter(string(before), "the file has a zero byte, so it is binary, UTF-32, or UTF-16 without a byte order mark; save it as UTF-8")
	}
	return text, err
}

// Text returns data as valid UTF-8, without its byte order mark.
func Text(data []byte) ([]byte, error) {
	text, err := Decode(data)
	valid := utf8.Valid(data) // otherwise, U+FFFD stands for damage
	for i, r := range string(text) {
		switch {
		case r == utf8.RuneError && !valid:
			return nil, errorAfter(string(text[:i]), "the file is not valid UTF-8 or UTF-16; save it as UTF-8")
		case r == '\ufeff' && i == 0:
			return nil, errorAfter("", "the file has a second byte order mark; save it as UTF-8 without one")
		}
	}
	return text, err
}

// Value returns the [ValueOf] the file at path.
func Value(path string, limit int64) (string, error) {
	text, err := Read(path, limit)
	if err != nil {
		return "", err
	}
	value, err := ValueOf(string(text))
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return value, err
}

// ValueOf returns the token, key or password in text, after [Trim]. It rejects invisible characters,
// which copy and paste adds to a value. Joiners are part of some scripts and emoji, so they can be inside it.
func ValueOf(text string) (string, error) {
	value := Trim(text)
	for i, r := range value {
		inside := i > 0 && i+utf8.RuneLen(r) < len(value)
		if unicode.Is(unicode.Cf, r) && !(inside && unicode.Is(unicode.Join_Control, r)) {
			return "", fmt.Errorf("the value has the invisible character %U; remove it, or type the value again", r)
		}
	}
	return value, nil
}

// Trim removes the white space around text, and converts the line endings in it.
func Trim(text string) string { return UnixLines(strings.TrimSpace(text)) }

var lineEndings = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// UnixLines converts every line ending to "\n".
func UnixLines(text string) string { return lineEndings.Replace(text) }
