package portal

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

const maxTrail = 32

// A folder is the data of the Files tab. Without a Trail, its rows are the servers at which the user has files.
type folder struct {
	Trail       []link // from the server to this folder
	Rows        []fileRow
	First, Next string // the URLs of other pages, or ""

	Problem, Hint string // why there are no rows
	status        int
}

type fileRow struct {
	Name, Icon, Size, Modified string
	Open, Download             string // URLs; at most one is set
}

// fillFiles shows a folder of the user's home at an upstream, or all homes if alias is empty.
func (v *visit) fillFiles(p *page, alias string) error {
	f := &folder{status: http.StatusOK}
	p.Title = "Files"
	p.Portal.Files = f
	if alias == "" {
		return v.read(func(view *fsm.View) error { return v.addHomes(f, view) })
	}

	access := v.fileAccess(alias)
	after := v.r.FormValue("after")
	listing, err := v.listFolder(access, after)
	v.c.Node.Files().Audit.Files(access, err)
	if err != nil {
		f.Trail = v.trail(alias, "")
		f.setProblem(err)
		return nil
	}

	f.Trail = v.trail(alias, access.Path)
	for _, entry := range listing.Entries {
		f.Rows = append(f.Rows, v.rowOf(alias, access.Path, entry))
	}
	if after != "" {
		f.First = v.folderURL(alias, access.Path)
	}
	if len(listing.Next) > 0 {
		f.Next = v.folderURL(alias, access.Path) + "&after=" + url.QueryEscape(string(listing.Next))
	}
	return nil
}

func (f *folder) setProblem(err error) {
	e := fault.As(err)
	f.Problem = sentence(e.Message)
	f.Hint = sentence(e.Hint)
	f.status = e.Kind.Status()
}

func (v *visit) addHomes(f *folder, view *fsm.View) error {
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		found, err := v.hasFilesAt(view, &u)
		if err != nil {
			return err
		}
		if found {
			f.Rows = append(f.Rows, fileRow{Name: u.Alias, Icon: "folder", Open: v.folderURL(u.Alias, "")})
		}
	}
	return nil
}

func (v *visit) listFolder(access *audit.FileAccess, after string) (homes.Listing, error) {
	files := v.c.Node.Files()
	if err := v.authorizeFiles(access.Upstream); err != nil {
		return homes.Listing{}, err
	}
	if err := files.Audit.BeforeFiles(v.r.Context(), access); err != nil {
		return homes.Listing{}, err
	}
	if err := v.transfers.acquire(v.caller.Principal); err != nil {
		return homes.Listing{}, err
	}
	defer v.transfers.release(v.caller.Principal)
	at := homes.HomePath{ID: v.homeAt(access.Upstream), Path: []byte(access.Path)}
	return files.Homes.List(v.r.Context(), at, after)
}

func (v *visit) folderURL(alias, path string) string {
	return v.pageOf("-/"+filesTab+"/"+alias) + "?path=" + url.QueryEscape(path)
}

// trail returns the links to the home, and to the last maxTrail folders in path.
func (v *visit) trail(alias, path string) []link {
	links := []link{{alias, v.folderURL(alias, "")}}
	if path == "" {
		return links
	}
	names := strings.Split(path, "/")
	for i := max(len(names)-maxTrail, 0); i < len(names); i++ {
		links = append(links, link{safetext.Escape(names[i]), v.folderURL(alias, strings.Join(names[:i+1], "/"))})
	}
	return links
}

func (v *visit) rowOf(alias, parent string, entry homes.Entry) fileRow {
	path := string(entry.Name)
	if parent != "" {
		path = parent + "/" + path
	}
	row := fileRow{Name: safetext.Escape(string(entry.Name))}
	modified := time.Unix(entry.Modified, 0).UTC().Format("Jan 2, 2006, 15:04")
	switch entry.Kind {
	case homes.KindDirectory:
		row.Icon = "folder"
		row.Modified = modified
		row.Open = v.folderURL(alias, path)
	case homes.KindFile:
		row.Icon = "file"
		row.Size = fileSize(entry.Size)
		row.Modified = modified
		row.Download = v.pageOf(downloadPrefix+alias) + "?path=" + url.QueryEscape(path)
	case homes.KindLink:
		row.Icon = "off"
		row.Size = "Link"
	default:
		row.Icon = "off"
		row.Size = "Special file"
	}
	return row
}

// fileSize returns a rounded size, such as "1.5 MiB".
func fileSize(bytes int64) string {
	if bytes < 1<<10 {
		return count(int(bytes), "byte")
	}
	units := []string{"KiB", "MiB", "GiB", "TiB"}
	size := float64(bytes) / (1 << 10)
	for size >= 1<<10 && len(units) > 1 {
		size /= 1 << 10
		units = units[1:]
	}
	return fmt.Sprintf("%.1f %s", size, units[0])
}
