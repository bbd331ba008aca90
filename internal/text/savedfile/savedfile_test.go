package savedfile

import (
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

const mark = "\ufeff"

func saved(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// wide is text in UTF-16, little-endian unless big.
func wide(text string, big bool) string {
	var b strings.Builder
	for _, u := range utf16.Encode([]rune(text)) {
		low, high := byte(u), byte(u>>8)
		if big {
			low, high = high, low
		}
		b.Write([]byte{low, high})
	}
	return b.String()
}

func TestValueIsTheSameHoweverItWasSaved(t *testing.T) {
	const want = "s3crét\n\U0001f468\u200d\U0001f4bb"
	windows := mark + strings.ReplaceAll(want, "\n", "\r\n") + "\r\n"
	for _, text := range []string{want, want + "\n", "\n  " + want + "\t\u00a0\n\n", windows, wide(windows, false), wide(windows, true)} {
		if got, err := Value(saved(t, text), 100); err != nil || got != want {
			t.Errorf("%q holds %q (%v), want %q", text, got, err, want)
		}
	}
}

func TestUnreadableValuesNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		wide("token", false):                   "UTF-16 without a byte order mark",
		wide("token", true):                    "UTF-16 without a byte order mark",
		wide("密token", false):                  "UTF-16 without a byte order mark",
		"\xff\xfe\x00\x00t\x00\x00\x00":        "UTF-32",
		wide(mark+"token", false) + "\n":       "line 1: the file is not valid",
		wide(mark+"token", false) + "\x00\xd8": "line 1: the file is not valid",
		"token\r\ncaf\xe9":                     "line 2: the file is not valid",
		mark + "token\xe9":                     "line 1: the file is not valid",
		mark + mark + "token":                  "second byte order mark",
		"token\u200b\n":                        "U+200B",
		"token\u200d":                          "U+200D",
		"token\n" + mark + "token":             "U+FEFF",
	} {
		path := saved(t, text)
		got, err := Value(path, 100)
		if got != "" || err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) || strings.Contains(err.Error(), "token") {
			t.Errorf("%q: got %q, %v; want an error with %q and the path", text, got, err, want)
		}
	}
}

func TestReadKeepsTheTextAndItsLimit(t *testing.T) {
	const text = " a\r\n\tb\ufeff\n"
	if got, err := Read(saved(t, "\ufeff"+text), 100); err != nil || string(got) != text {
		t.Errorf("read %q (%v), want %q", got, err, text)
	}
	if _, err := Read(saved(t, text), int64(len(text))); err != nil {
		t.Errorf("a file as long as its limit: %v", err)
	}
	if _, err := Read(saved(t, text), int64(len(text)-1)); err == nil || !strings.Contains(err.Error(), "the file exceeds") {
		t.Errorf("a file above its limit: %v", err)
	}
	if _, err := Read(filepath.Join(t.TempDir(), "none"), 1); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}

func TestPEMIsDecodedHoweverItWasSaved(t *testing.T) {
	block := string(pem.EncodeToMemory(&pem.Block{Type: "THING", Bytes: []byte(strings.Repeat("some bytes ", 20))}))
	for name, text := range map[string]string{
		"as it is":        block,
		"marked":          "\ufeff" + block,
		"CRLF":            strings.ReplaceAll(block, "\n", "\r\n"),
		"UTF-16":          wide(mark+block, false),
		"Latin-1 comment": "friendlyName: caf\xe9\n" + block,
		"cut off":         strings.TrimSpace(block),
	} {
		got, err := PEM(saved(t, text), 10_000)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if b, _ := pem.Decode(got); b == nil || b.Type != "THING" || !strings.HasPrefix(string(b.Bytes), "some bytes") {
			t.Errorf("%s: no block is found in %q", name, got)
		}
	}
}
