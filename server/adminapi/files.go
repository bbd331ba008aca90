package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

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
	// another node), `moving` (to the node To) or `unused` (a copy that no process uses).
	State string `cbor:"9,keyasint,omitempty" json:"state,omitempty"`

	// Identifies one holder of the user's ID at every upstream, and names the home's directory.
	ID string `cbor:"10,keyasint,omitempty" json:"id,omitempty"`

	// Omitted for the user's own home. `delegate` is the home of the tokens that somebody else created for the user,
	// and `earlier` is that of an earlier holder of the ID.
	Holder string `cbor:"11,keyasint,omitempty" json:"holder,omitempty"`

	// When the home was copied to its latest archive. Omitted if it has no archive.
	Archived Time `cbor:"12,keyasint,omitempty" json:"archived,omitzero" clock:"log"`

	To string `cbor:"13,keyasint,omitempty" json:"to,omitempty"` // the node to which the home is moved or restored

	// Set for an unused copy if the home was restored from an archive while this node was away. The copy can have
	// later writes than that archive.
	Replaced bool `cbor:"14,keyasint,omitempty" json:"replaced,omitempty"`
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
	FilesMoving      = "moving"      // the home is being moved or restored
	FilesUnused      = "unused"      // a copy that no process uses
)

// FilesOnNode summarizes the files of an upstream on one node that have the same state. The state `unused` counts
// only the copies that a restore has replaced.
type FilesOnNode struct {
	Node   string `cbor:"1,keyasint" json:"node"`
	State  string `cbor:"2,keyasint" json:"state"` // as in `Files`
	Users  uint32 `cbor:"3,keyasint,omitempty" json:"users"`
	Shared bool   `cbor:"4,keyasint,omitempty" json:"shared,omitempty"` // includes the files that all users share

	Removed bool `cbor:"5,keyasint,omitempty" json:"removed,omitempty"` // the node is not a member

	// The number of homes that have an archive, and the times of the oldest and the newest of their latest archives.
	Archived      uint32 `cbor:"6,keyasint,omitempty" json:"archived,omitempty"`
	OldestArchive Time   `cbor:"7,keyasint,omitempty" json:"oldest_archive,omitzero"`
	NewestArchive Time   `cbor:"8,keyasint,omitempty" json:"newest_archive,omitzero"`

	// Set while the homes return by themselves after a restore of the cluster.
	Returning bool `cbor:"9,keyasint,omitempty" json:"returning,omitempty"`

	// Why one of the homes has not returned after a restore of the cluster, and the next step.
	ReturnError string `cbor:"10,keyasint,omitempty" json:"return_error,omitempty"`
	ReturnHint  string `cbor:"11,keyasint,omitempty" json:"return_hint,omitempty"`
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
	shown.Archived = TimeAt(f.Archive.At)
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

	// Return only the unused copies. They then include the copies that a node has renamed to end in `.moved`.
	Unused bool `cbor:"16,keyasint,omitempty" query:"unused"`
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

	To      string `cbor:"13,keyasint,omitempty" json:"to,omitempty"`      // the node that serves the files from now on
	Discard bool   `cbor:"14,keyasint,omitempty" json:"discard,omitempty"` // deletes the homes, and unbinds all other paths
}

// MovedFiles is the result of a MoveFilesRequest.
type MovedFiles struct {
	Count uint64 `cbor:"1,keyasint,omitempty" json:"count"` // of users, plus one for shared files
}

// A FilesChangeSpec selects files, and has To, Restore or Discard. It needs at least one of Upstream, Node, User and ID.
type FilesChangeSpec struct {
	Upstream string `json:"upstream,omitempty"`
	Node     string `json:"node,omitempty"`
	User     string `json:"user,omitempty"`
	ID       string `json:"id,omitempty"` // as in `Files`, or `shared`

	// Select the unused copies instead of the files in use. With To, that node serves its copies, and the homes that
	// they replace are set aside.
	Unused bool `json:"unused,omitempty"`

	// The node that serves the files from now on. The cluster moves each home, unless an administrator has copied it
	// there. The paths outside the homes must already be there.
	To string `json:"to,omitempty"`

	// Restore the lost homes from their latest archives, on the node To or on any nodes. Later writes are missing.
	Restore bool `json:"restore,omitempty"`

	// Delete the homes, with their copies and archives, and unbind all other paths.
	Discard bool `json:"discard,omitempty"`

	DryRun bool `json:"dry_run,omitempty"` // with Restore or Discard, only list the files
}

// Limits of the lists in a FilesChange and in RemainingFiles.
const (
	MaxChangedFiles = 1000
	MaxFailedFiles  = 100
)

// A FilesChange is the result of a FilesChangeSpec.
type FilesChange struct {
	Count    uint64 `json:"count"`              // of users, plus one for shared files
	Copies   uint64 `json:"copies,omitempty"`   // the number of discarded copies that no process used
	Archived uint64 `json:"archived,omitempty"` // the number of homes in Count that have an archive
	Bytes    int64  `json:"bytes,omitempty"`    // in the homes that the cluster has transferred
	Failed   uint64 `json:"failed,omitempty"`

	OldestArchive Time `json:"oldest_archive,omitzero" clock:"log"` // of the homes in Count

	Items    []Files        `json:"items,omitempty"`    // the first 1,000 of the changed files, with their former node
	Failures []FilesFailure `json:"failures,omitempty"` // the first 100
	Notes    []string       `json:"notes,omitempty"`    // for the administrator
}

// A FilesFailure states why the files of one owner have not changed.
type FilesFailure struct {
	Files Files `json:"files"`
	Error Error `json:"error"`
}

// ChangeFiles calls the operation upstreams.change_files, which moves, restores or discards files. A home that fails
// does not cause an error, so check FilesChange.Failed.
func (c *Client) ChangeFiles(ctx context.Context, s FilesChangeSpec, progress StepProgress) (FilesChange, error) {
	return watchWork[FilesChange](ctx, c, OpChangeFiles, "", s, progress.report)
}

// About names the upstream of s, or any upstreams.
func (s *FilesChangeSpec) About() Resource {
	if s.Upstream == "" {
		return some(record.PatternUpstream)
	}
	return one(record.PatternUpstream, s.Upstream)
}

func (r *FilesRequest) About() Resource     { return one(record.PatternUpstream, r.Alias) }
func (r *MoveFilesRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
