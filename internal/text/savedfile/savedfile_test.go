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
	for _, text := range []string{
		"s3cret", "s3cret\n", "s3cret\r\n", "\n  s3cret\t\n\n", "\ufeffs3cret\r\n", "\ufeff\ufeffs3cret", "s3cret\u00a0\n", "\u200bs3cret \u200b\n",
	} {
		if got, err := Value(saved(t, text), 100); err != nil || got != "s3cret" {
			t.Errorf("%q holds %q (%v), want s3cret", text, got, err)
		}
	}
}

func TestUTF16IsNamed(t *testing.T) {
	for _, text := range []string{wide("\ufefftoken", false), wide("\ufefftoken", true), wide("token", false), wide("token", true)} {
		if _, err := Value(saved(t, text), 100); !errors.Is(err, ErrUTF16) {
			t.Errorf("%q: %v, want %v", text, err, ErrUTF16)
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
		"as it is": block,
		"marked":   "\ufeff" + block,
		"CRLF":     strings.ReplaceAll(block, "\n", "\r\n"),
		"CR":       strings.ReplaceAll(block, "\n", "\r"),
		"indented": "    " + strings.ReplaceAll(block, "\n", " \n    "),
		"cut off":  strings.TrimSpace(block),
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
