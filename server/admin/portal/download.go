package portal

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

const (
	// downloadPrefix precedes the alias in the path of a download, relative to root.
	downloadPrefix = "-/download/"

	chunkTimeout    = time.Minute // for the browser to receive one chunk
	recheckInterval = time.Second // between two authorizations of a running download
)

// serveDownload sends the file that the parameter path names, from the user's home at an upstream.
func (v *visit) serveDownload(alias string) error {
	if v.c.Node == nil || record.ValidAlias(alias) != nil {
		return errNoPage
	}
	home := "-/" + filesTab + "/" + alias
	signedIn, err := v.signedIn()
	access := v.fileAccess(alias)
	access.Download = true
	log := v.c.Node.Files().Audit
	if v.blocked != nil {
		access.Request.Caller = *v.blocked
		log.Files(access, err)
	}
	if err != nil {
		return err
	}
	if !signedIn {
		return v.requireSignIn(home)
	}

	started, err := v.download(access)
	log.Files(access, err)
	if err != nil && started {
		panic(http.ErrAbortHandler) // the browser must not mistake a part for the file
	}
	v.retry = home
	return err
}

// download implements serveDownload. started reports whether the response has begun.
func (v *visit) download(access *audit.FileAccess) (started bool, err error) {
	// A link on another site would carry the cookie, and put a file on the user's computer.
	site := v.r.Header.Get("Sec-Fetch-Site")
	if site == "cross-site" || site == "same-site" {
		return false, fault.New(fault.Forbidden, "this request came from another site").WithHint("select the file in the portal")
	}
	if err := v.authorizeFiles(access.Upstream); err != nil {
		return false, err
	}
	if err := v.transfers.acquire(v.caller.Principal); err != nil {
		return false, err
	}
	defer v.transfers.release(v.caller.Principal)

	files := v.c.Node.Files()
	file, err := files.Homes.Open(v.r.Context(), homes.HomePath{ID: v.homeAt(access.Upstream), Path: []byte(access.Path)})
	if err != nil {
		return false, err
	}
	access.Size = new(file.Size)
	access.Long = file.Size > homes.ChunkSize
	if err := files.Audit.BeforeFiles(v.r.Context(), access); err != nil {
		return false, err
	}
	setDownloadHeaders(v.w.Header(), path.Base(access.Path), file.Size)
	v.w.WriteHeader(http.StatusOK)
	return true, v.send(file, access.Upstream)
}

// send writes the content of file. Each chunk has a timeout, but the download as a whole has none.
func (v *visit) send(file *homes.Download, alias string) error {
	response := http.NewResponseController(v.w)
	checked := time.Now()
	for {
		data, err := file.Next(v.untimed)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if time.Since(checked) >= recheckInterval {
			if err := v.reauthorizeFiles(v.untimed, alias); err != nil {
				return err
			}
			checked = time.Now()
		}
		if err := response.SetWriteDeadline(time.Now().Add(chunkTimeout)); err != nil {
			return err
		}
		if _, err := v.w.Write(data); err != nil {
			return fault.New(fault.Unavailable, "cannot send the file: the browser has stopped receiving it")
		}
	}
}

// unsafeInName matches what the quoted form of a file name cannot hold. Browsers decode a percent sign there.
var unsafeInName = regexp.MustCompile(`[^\w .,()+=@-]`)

// setDownloadHeaders makes a browser save the response, and never render it.
func setDownloadHeaders(h http.Header, name string, size int64) {
	name = strings.ReplaceAll(safetext.Escape(name), `\`, "_")
	plain := unsafeInName.ReplaceAllString(name, "_")
	encoded := strings.ReplaceAll(url.QueryEscape(name), "+", "%20")
	h.Set("Content-Disposition", `attachment; filename="`+plain+`"; filename*=UTF-8''`+encoded)
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Length", strconv.FormatInt(size, 10))
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx would copy the file to its disk
}
