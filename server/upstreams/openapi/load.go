package openapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

const maxRedirects = 5

// A Source says where a description is.
type Source struct {
	Location  string            // a path, or an HTTP URL
	RefRoot   string            // the directory that references must stay in; default: the file's directory
	Transport http.RoundTripper // for a URL
}

// Load reads a description. Its references can reach only the files in its directory, or the URLs of
// its origin. ctx bounds all later use of the result.
func Load(ctx context.Context, source Source) (*Document, error) {
	l := newLoader(ctx)
	open := l.openFile
	if strings.Contains(source.Location, "://") {
		open = l.openURL
	}
	location, data, err := open(source)
	if err != nil {
		return nil, fault.New(fault.Invalid, "cannot read the description %s: %v", redact.URI(source.Location), withoutLocation(err)).
			WithHint("pass a file or a URL; if the URL needs credentials, download the file first")
	}
	return l.document(location, data)
}

func (l *loader) openFile(source Source) (*url.URL, []byte, error) {
	path, err := filepath.Abs(source.Location)
	if err != nil {
		return nil, nil, err
	}
	dir, err := filepath.Abs(cmp.Or(source.RefRoot, filepath.Dir(path)))
	if err != nil {
		return nil, nil, err
	}
	l.read = func(u *url.URL) ([]byte, error) { return readInside(dir, u) }
	data, err := readAll(os.Open(path))
	return &url.URL{Scheme: "file", Path: filepath.ToSlash(path)}, data, err
}

// readInside reads a regular file in dir. os.Root also confines symbolic links.
func readInside(dir string, u *url.URL) ([]byte, error) {
	if u.Scheme != "file" || u.Host != "" {
		return nil, errors.New("a local description cannot refer to a URL")
	}
	name, err := filepath.Rel(dir, filepath.FromSlash(u.Path))
	if err != nil || !filepath.IsLocal(name) {
		return nil, errors.New("it is outside the description's directory, which --ref-root widens")
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	if info, err := root.Stat(name); err != nil || !info.Mode().IsRegular() {
		return nil, cmp.Or(err, errors.New("it is not a regular file"))
	}
	return readAll(root.Open(name))
}

func (l *loader) openURL(source Source) (*url.URL, []byte, error) {
	given, err := url.Parse(source.Location)
	if err != nil {
		return nil, nil, err
	}
	location, data, err := download(l.ctx, source.Transport, given, func(u *url.URL) error {
		if given.Scheme == "https" && u.Scheme != "https" {
			return errors.New("it redirects from HTTPS to HTTP")
		}
		return nil
	})
	sameOrigin := func(u *url.URL) error {
		if u.Scheme != location.Scheme || !strings.EqualFold(u.Host, location.Host) {
			return errors.New("it is outside the description's origin")
		}
		return nil
	}
	l.read = func(u *url.URL) ([]byte, error) {
		_, data, err := download(l.ctx, source.Transport, u, sameOrigin)
		return data, err
	}
	return location, data, err
}

// download returns the final URL and the body of a GET request. allow checks each URL before its use.
func download(ctx context.Context, transport http.RoundTripper, u *url.URL, allow func(*url.URL) error) (*url.URL, []byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err = cmp.Or(allow(u), err); err != nil {
		return nil, nil, err
	}
	request.Header.Set("Accept", "application/json, application/yaml, */*;q=0.8")
	client := http.Client{Transport: transport, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		if len(via) > maxRedirects {
			return fmt.Errorf("it redirects more than %d times", maxRedirects)
		}
		next.Header.Del("Referer") // the previous URL can contain a key
		return allow(next.URL)
	}}
	response, err := client.Do(request)
	if err != nil {
		return nil, nil, err
	}
	if response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, nil, fmt.Errorf("the server responded with HTTP %d", response.StatusCode)
	}
	data, err := readAll(response.Body, nil)
	return response.Request.URL, data, err
}

// readAll reads and closes the result of an open call. It stops one byte after MaxBytes.
func readAll(r io.ReadCloser, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, MaxBytes+1))
}

// withoutLocation removes the path or URL from an error. A URL can contain a key.
func withoutLocation(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	if e, ok := errors.AsType[*os.PathError](err); ok {
		return e.Err
	}
	return err
}
