package upstreams

import (
	"errors"
	"io/fs"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// maxVirtualFile limits the size of a virtual server file. It is far above the size of a valid
// spec, because the output of show also lists what clients see.
const maxVirtualFile = 1 << 20

// A VirtualFile describes a virtual server.
type VirtualFile struct {
	Name string
	adminapi.VirtualSpec

	// Fields added by virtual show are accepted and ignored, so that its output can be edited and
	// put back.
	Created, Updated, Shown, Left               any
	Revision, Tools, Prompts, Resources, Tokens uint64 // counts; a list under these keys belongs in items
}

// readVirtual reads a virtual server from a YAML or JSON file, or from standard input if path is
// "-".
func readVirtual(a *cli.App, path string) (*VirtualFile, *cli.Document, error) {
	f := new(VirtualFile)
	d := &cli.Document{Help: "mcpraft virtual put --help", Item: "- of: crm__search", Star: "of: '*__search'"}
	d.Harmless = func(key string, _ func(string) string) bool { return key == "as" || key == "pinned" }
	switch err := d.Read(a, path, maxVirtualFile, f); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil, fault.New(fault.NotFound, "file %s not found", path).
			WithHint("to create a virtual server without a file, use flags: mcpraft virtual put NAME --tools 'crm__search_*'")
	case err != nil:
		return nil, nil, err
	case f.Name == "":
		return nil, nil, fault.New(fault.Invalid, "%s has no name for the virtual server", d.Path).
			WithHint("add a line such as name: support")
	}
	return f, d, nil
}
