package cli

import "github.com/mcpraft/mcpraft/server/adminapi"

// FilesOwner names the owner of files for a cell.
func (p *Page) FilesOwner(f adminapi.Files) string {
	owner := FirstNonEmpty(p.UserIn(f.User), f.ID, "all")
	if f.Holder != "" {
		owner += " (" + f.Holder + ")"
	}
	return owner
}

// ArchiveAge formats the age of the latest archive of files for a cell.
func (p *Page) ArchiveAge(f adminapi.Files) string {
	switch {
	case f.Archived == 0:
		return "none"
	case p.CSV():
		return FormatTime(f.Archived)
	}
	return FormatAge(f.Archived) + " old"
}
