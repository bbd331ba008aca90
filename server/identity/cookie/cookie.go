// Package cookie stores values that exceed the size of one browser cookie, such as a login with 200
// groups. Pass the plaintext through [Pack] before sealing it, and store the result with [Set].
//
// A short value is stored unchanged.
package cookie

import (
	"bytes"
	"compress/flate"
	"io"
	"net/http"
	"strconv"
	"strings"
)

const (
	maxCookie = 4096 // bytes that every browser supports, with the name and the attributes
	partBytes = 3800 // of a value that needs several cookies
	maxParts  = 4

	packed      = "\x01" // marks compressed text; neither JSON nor a token starts with it
	packFrom    = 2900   // bytes of text that may no longer fit after sealing and encoding
	maxUnpacked = 64 << 10
)

// Pack compresses long text. Tokens are in base64, so that saves a quarter.
func Pack(text string) string {
	if len(text) < packFrom {
		return text
	}
	out := bytes.NewBufferString(packed)
	w, _ := flate.NewWriter(out, flate.HuffmanOnly) // the level is valid
	_, _ = io.WriteString(w, text)                  // a buffer never fails
	_ = w.Close()
	return out.String()
}

// Unpack is the inverse of Pack. It returns "" for damaged text.
func Unpack(text string) string {
	data, ok := strings.CutPrefix(text, packed)
	if !ok {
		return text
	}
	plain, err := io.ReadAll(io.LimitReader(flate.NewReader(strings.NewReader(data)), maxUnpacked))
	if err != nil {
		return ""
	}
	return string(plain)
}

func partName(name string, n int) string {
	if n == 0 {
		return name
	}
	return name + "." + strconv.Itoa(n)
}

// Set sets c, in several cookies if necessary, and deletes the other parts of an earlier value. A
// negative MaxAge deletes all parts. It reports whether the value fits.
func Set(w http.ResponseWriter, r *http.Request, c *http.Cookie) bool {
	size := len(c.Value)
	if len(c.String()) > maxCookie {
		size = partBytes
	}
	if len(c.Value) > maxParts*size {
		return false
	}
	for n, rest := 0, c.Value; n < maxParts; n++ {
		part := *c
		part.Name, part.Value = partName(c.Name, n), rest[:min(size, len(rest))]
		rest = rest[len(part.Value):]
		if n > 0 && part.Value == "" {
			if _, err := r.Cookie(part.Name); err != nil {
				continue
			}
			part.MaxAge = -1
		}
		http.SetCookie(w, &part)
	}
	return true
}

// Get returns the value of the named cookie with all of its parts, or "" if r has none.
func Get(r *http.Request, name string) (value string) {
	for n := range maxParts {
		part, err := r.Cookie(partName(name, n))
		if err != nil {
			break
		}
		value += part.Value
	}
	return value
}

// Split returns the names of the cookies in r that have several parts, in the browser's order.
func Split(r *http.Request) (names []string) {
	for _, c := range r.Cookies() {
		if name, ok := strings.CutSuffix(c.Name, ".1"); ok {
			names = append(names, name)
		}
	}
	return names
}
