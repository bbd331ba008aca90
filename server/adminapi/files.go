package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// Files describes the files of one user at a stdio upstream, or the files that its users share.
type Files struct {
	Upstream string `cbor:"1,keyasint" json:"upstream"`
	User     string `cbor:"2,keyasint,omitempty" json:"user,omitempty"` // empty if all users share the files
	Node     string `cbor:"4,keyasint" json:"node"`
	Since    Time   `cbor:"5,keyasint,omitempty" json:"since,omitzero" clock:"log"`

	// The directory on the node. Omitted if it has no files, or the node is unavailable.
	Home string `cbor:"6,keyasint,omitempty" json:"home,omitempty"`

	Paths []string `cbor:"7,keyasint,omitempty" json:"paths,omitempty"` // outside the home
	Bytes *int64   `cbor:"8,keyasint,omitempty" json:"bytes,omitempty"` // nil if unknown

	// `available`, `unavailable` (the node is down or draining), `missing`, `stranded` (the shared files are on
	// another node) or `unused` (a copy that no process uses).
	State string `cbor:"9,keyasint,omitempty" json:"state,omitempty"`

	// Identifies one holder of the user's ID at every upstream, and names the home's directory.
	ID string `cbor:"10,keyasint,omitempty" json:"id,omitempty"`

	// Omitted for the user's own home. `delegate` is the home of the tokens that somebody else created for the user,
	// and `earlier` is that of an earlier holder of the ID.
	Holder string `cbor:"11,keyasint,omitempty" json:"holder,omitempty"`
}

// Values of Files.Holder.
const (
	HolderDelegate = "delegate"
	HolderEarlier  = "earlier"
)

// Values of Files.State.
const (
	FilesAvailable   = "available"
	FilesUnavailable = "unavailable" // the node is down or draining
	FilesMissing     = "missing"     // the node does not find them
	FilesStranded    = "stranded"    // the upstream's shared files are on another node
	FilesUnused      = "unused"      // a copy that no process uses
)

// FilesOnNode summarizes the files of an upstream on one node that have the same state.
type FilesOnNode struct {
	Node   string `cbor:"1,keyasint" json:"node"`
	State  string `cbor:"2,keyasint" json:"state"` // as in `Files`
	Users  uint32 `cbor:"3,keyasint,omitempty" json:"users"`
	Shared bool   `cbor:"4,keyasint,omitempty" json:"shared,omitempty"` // includes the files that all users share
}

// A Move is a start of a process on another node than before.
type Move struct {
	From string `cbor:"1,keyasint" json:"from"`
	To   string `cbor:"2,keyasint" json:"to"`
	At   Time   `cbor:"3,keyasint" json:"at" clock:"log"`
}

// ProblemUpstreamFiles is the Problem.Kind for files that cannot be served.
const ProblemUpstreamFiles = "upstream_files"

// FilesOf converts a stored binding, without the fields that only its node knows.
func FilesOf(f *record.Files) Files {
	shown := Files{Upstream: f.ID.Alias, Node: f.Node, Since: TimeAt(f.Since), Paths: f.Paths}
	if !f.ID.Shared() {
		shown.User = record.UserOf(f.ID.User).String()
		shown.ID = f.ID.Owner()
	}
	if f.ID.Holder.Delegate != 0 {
		shown.Holder = HolderDelegate
	}
	return shown
}

// FilesRequest lists the files of a stdio upstream. The last page ends with the unused copies.
type FilesRequest struct {
	ReadOptions
	Alias string `cbor:"10,keyasint" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
	Node  string `cbor:"11,keyasint,omitempty" query:"node"`                                              // return only the files on this node
	User  string `cbor:"12,keyasint,omitempty" query:"user"`                                              // return only the files of this user
	After string `cbor:"13,keyasint,omitempty" query:"after"`                                             // pass `next` from the previous page
	Limit uint64 `cbor:"14,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
	ID    string `cbor:"15,keyasint,omitempty" query:"id"`                                                // return only the files with this ID
}

// MoveFilesRequest moves or discards files of a stdio upstream. If it fails midway, it can be repeated.
type MoveFilesRequest struct {
	WriteOptions
	Alias         string `cbor:"10,keyasint" json:"-" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
	MoveFilesSpec `body:"json"`
}

// A MoveFilesSpec selects files, by default all, and has either To or Discard.
type MoveFilesSpec struct {
	Node string `cbor:"11,keyasint,omitempty" json:"node,omitempty"`
	User string `cbor:"12,keyasint,omitempty" json:"user,omitempty"`
	ID   string `cbor:"15,keyasint,omitempty" json:"id,omitempty"` // as in `Files`

	To      string `cbor:"13,keyasint,omitempty" json:"to,omitempty"`      // the node to which the files were copied
	Discard bool   `cbor:"14,keyasint,omitempty" json:"discard,omitempty"` // deletes the homes, and unbinds all other paths
}

// MovedFiles is the result of a MoveFilesRequest.
type MovedFiles struct {
	Count uint64 `cbor:"1,keyasint,omitempty" json:"count"` // of users, plus one for shared files
}

func (r *FilesRequest) About() Resource     { return one(record.PatternUpstream, r.Alias) }
func (r *MoveFilesRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
