package blob

import (
	"context"
	"iter"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// maxIdleSteps limits the pages and repeated names between two new names of a listing. It is high
// because a versioned bucket returns empty pages while it skips deleted objects.
const maxIdleSteps = 10_000

// List implements Store. It requests 1,000 names at a time. It does not rely on the server to honor
// after, and it fails if the server's pages do not advance.
func (s *S3) List(ctx context.Context, prefix, after string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		progress := &listProgress{store: s, tokens: make(map[string]bool)}
		ctx, cancel := context.WithCancel(context.WithValue(ctx, listProgressKey{}, progress))
		defer cancel() // stops the library's listing if yield returns false
		progress.stop = cancel
		o := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
		if after != "" {
			o.StartAfter = s.prefix + after
		}
		seen := make(map[string]bool)
		for object := range s.core.Client.ListObjectsIter(ctx, s.bucket, o) {
			if progress.err != nil {
				break
			}
			if object.Err != nil {
				yield(Info{}, s.fault(ctx, prefix, object.Err))
				return
			}
			if seen[object.Key] {
				progress.step(false)
				continue
			}
			seen[object.Key], progress.idle = true, 0
			name := strings.TrimPrefix(object.Key, s.prefix)
			if name <= after || ValidName(name) != nil {
				continue // an invalid name is a directory placeholder or another program's object
			}
			if !yield(Info{Name: name, Size: object.Size, Modified: object.LastModified}, nil) {
				return
			}
		}
		if progress.err != nil {
			yield(Info{}, progress.err)
		} else if err := ctx.Err(); err != nil { // the library stops without an error on cancellation
			yield(Info{}, err)
		}
	}
}

// A listProgress tracks one listing. Only the goroutine that iterates uses it.
type listProgress struct {
	store  *S3
	stop   context.CancelFunc
	tokens map[string]bool // continuation tokens whose pages have arrived
	idle   int
	err    error
}

type listProgressKey struct{}

// step counts a page or a repeated name, and stops a listing that does not advance.
func (p *listProgress) step(repeatedToken bool) {
	if p.idle++; repeatedToken || p.idle > maxIdleSteps {
		p.err = fault.New(fault.Unsupported, "cannot list %s: the server's pages do not advance", p.store).
			WithHint("upgrade the storage server, or copy its objects to another destination")
		p.stop()
	}
}

// pageWatcher reports each page to its listing, because the library hides tokens and empty pages.
type pageWatcher struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (w pageWatcher) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := w.RoundTripper.RoundTrip(r)
	if p, ok := r.Context().Value(listProgressKey{}).(*listProgress); ok && err == nil && resp.StatusCode == http.StatusOK {
		if token := r.URL.Query().Get("continuation-token"); token != "" {
			p.step(p.tokens[token])
			p.tokens[token] = true
		}
	}
	return resp, err
}
