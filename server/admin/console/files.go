package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/internal/fault"
)

//go:embed web
var embedded embed.FS

// Path is the URL path prefix of the console.
const Path = "/console/"

// A file is an embedded file in plain and gzip-compressed form.
type file struct {
	content, packed []byte
	kind            string
}

// pages returns the embedded files by name, and the content hash that prefixes their URLs. It loads
// them on first use, because most nodes never serve the console.
var pages = sync.OnceValue(func() (p struct {
	files map[string]file
	hash  string
},
) {
	p.files = make(map[string]file)
	sum := sha256.New()
	_ = fs.WalkDir(embedded, "web", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := embedded.ReadFile(name)
		sum.Write([]byte(name + "\x00"))
		sum.Write(content)
		p.files[strings.TrimPrefix(name, "web/")] = file{content: content, kind: kinds[path.Ext(name)]}
		return err // reading embedded files cannot fail
	})
	p.hash = hex.EncodeToString(sum.Sum(nil))[:12]
	for name, f := range p.files {
		if name == "index.html" {
			f.content = bytes.ReplaceAll(f.content, []byte("HASH"), []byte(p.hash))
		}
		var packed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression)
		_, _ = w.Write(f.content)
		_ = w.Close()
		f.packed = packed.Bytes()
		p.files[name] = f
	}
	return p
})

var kinds = map[string]string{
	".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
	".svg": "image/svg+xml", "": "text/plain; charset=utf-8", ".md": "text/plain; charset=utf-8",
}

// policy is the Content-Security-Policy. It restricts resources and requests to this node, and
// prevents strings from being interpreted as script or markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; media-src data:; connect-src 'self'; form-action 'self'; " +
	"base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Serve responds with a console file. A path below Path is either the index page or HASH/FILE,
// which is immutable and can be cached indefinitely.
func (c *Console) Serve(w http.ResponseWriter, r *http.Request) error {
	p := pages()
	hash, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, Path), "/")
	if hash == "" {
		name = "index.html"
	}
	f, ok := p.files[name]
	if !ok {
		return fault.New(fault.NotFound, "the console has no page at %s", r.URL.EscapedPath()).WithHint("the console is at %s", Path)
	}
	h := w.Header()
	h.Set("Content-Type", f.kind)
	h.Set("Content-Security-Policy", policy)
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Vary", "Accept-Encoding")
	if hash == p.hash { // a different hash is from another release: serve, but do not cache
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	content := f.content
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		content = f.packed
	}
	h.Set("Content-Length", strconv.Itoa(len(content)))
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		_, _ = w.Write(content) // fails only if the client is gone
	}
	return nil
}
