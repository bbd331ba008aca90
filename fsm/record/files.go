package record

import (
	"encoding/hex"
	"slices"
	"strings"
)

// Values of Upstream.Files. An upstream without a value uses the node's home directory, and fails over
// regardless of its files.
const (
	FilesKeep    = "keep"    // homes persist, and files bind their processes to a node
	FilesDiscard = "discard" // homes are temporary, and nothing is bound
)

// Limits of the records about files.
const (
	MaxFileUsers = 100_000 // users with files, for each upstream
	MaxFilePaths = 8
	MaxFilePath  = 1024 // bytes
	MaxVacated   = 32
)

// MovesOnFailure reports whether a failed process of u starts on another node.
func (u *Upstream) MovesOnFailure() bool {
	return u.Recovery == RecoverRelocate || u.Recovery == RecoverTakeover
}

// SharesProcess reports whether all users share the processes of u.
func (u *Upstream) SharesProcess() bool {
	return u.Transport == TransportStdio && (u.SessionMode == "" || u.SessionMode == ModeShared)
}

// ListsOnDemand reports whether u has a process that only lists its items, and then exits. For a pinned upstream,
// that process keeps running, to report changes.
func (u *Upstream) ListsOnDemand() bool {
	return u.Transport == TransportStdio && !u.SharesProcess() && u.Pin != PinChanges && u.Pin != PinEverything
}

// HasUntrackedFiles reports whether u is a stdio upstream from before the setting Files.
func (u *Upstream) HasUntrackedFiles() bool { return u.Transport == TransportStdio && u.Files == "" }

// UsesNodeHome reports whether the processes of u get the home of the node or of their command, instead of a
// private home.
func (u *Upstream) UsesNodeHome() bool { return u.NodeHome || u.HasUntrackedFiles() }

func (u *Upstream) validateFiles(p *problems) {
	p.requires("home", u.NodeHome, u.Files != "", "transport stdio and a value for files")
	switch {
	case u.Files == "":
	case u.Files != FilesKeep && u.Files != FilesDiscard:
		p.add("files", "%q is not one of keep, discard", u.Files)
	case u.Transport != TransportStdio:
		p.add("files", "requires transport stdio, not %s", u.Transport)
	case u.Files == FilesKeep && u.MovesOnFailure():
		p.add("files", "keep cannot be used with recovery %s, which starts the server without its files; use recovery restart, or files discard", u.Recovery)
	}
}

// A FilesID identifies the files of one holder at a stdio upstream. Without a user, it identifies the files that all
// users share: the home of a shared process, and the paths that the command names.
type FilesID struct {
	Alias  string    `cbor:"1,keyasint" merge:"merged"`
	User   Principal `cbor:"2,keyasint,omitzero" merge:"merged"`
	Holder Holder    `cbor:"3,keyasint,omitzero" merge:"merged"`
}

// SharedFiles is the owner of the files that all users share.
const SharedFiles = "shared"

// Shared reports whether id has no user.
func (id FilesID) Shared() bool { return id.User == Principal{} }

// Owner returns the name of the files within their upstream, which does not reveal the user.
func (id FilesID) Owner() string {
	if id.Shared() {
		return SharedFiles
	}
	hash := ErasureOf(UserOf(id.User).String() + id.Holder.Suffix())
	return hex.EncodeToString(hash[:12])
}

// Validate reports every error in id.
func (id FilesID) Validate() error {
	p := problems{noun: "files"}
	if p.name("alias", id.Alias, MaxAlias); !id.Shared() {
		p.principal("user", id.User)
	}
	return p.err()
}

// homeSlotPrefix begins the slot of a process that runs in its user's home.
const homeSlotPrefix = "u"

// HomeSlot returns the slot of the process that runs in the home id. variant, which can be empty, distinguishes
// successive processes.
func HomeSlot(id FilesID, variant string) string {
	slot := homeSlotPrefix + id.Owner()
	if variant != "" {
		slot += "." + variant
	}
	return slot + "-" + OwnerOf(id.User)
}

// FilesOwner returns the FilesID.Owner in a result of HomeSlot, and "" for any other slot.
func FilesOwner(slot string) string {
	if rest, ok := strings.CutPrefix(slot, homeSlotPrefix); ok {
		return rest[:max(strings.IndexAny(rest, ".-"), 0)]
	}
	return ""
}

// Files binds processes to the node that has their files. Shared files bind all processes of the upstream whose
// users have no home on another node.
type Files struct {
	ID    FilesID `cbor:"1,keyasint" merge:"merged"`
	Node  string  `cbor:"2,keyasint,omitempty" merge:"merged"` // "" if the files were discarded
	Since LogTime `cbor:"3,keyasint,omitempty" merge:"merged"` // when Node was set

	Home    bool     `cbor:"4,keyasint,omitempty" merge:"merged"` // the home directory has had a file
	Paths   []string `cbor:"5,keyasint,omitempty" merge:"merged"` // outside the home; only for shared files
	Written bool     `cbor:"6,keyasint,omitempty" merge:"merged"` // the server has changed a path that is not a directory in its arguments

	Former []FormerFiles `cbor:"7,keyasint,omitempty" merge:"merged"`

	FirstUsed LogTime `cbor:"8,keyasint,omitempty" merge:"merged"` // when a user's home was created; 0 before cluster version 9

	Created   LogTime      `cbor:"9,keyasint,omitempty" merge:"merged"` // when the files were first bound; 0 before cluster version 9
	Transfer  HomeTransfer `cbor:"10,keyasint,omitzero" merge:"merged"`
	Archive   HomeArchive  `cbor:"11,keyasint,omitzero" merge:"merged"`  // the latest
	Discarded LogTime      `cbor:"12,keyasint,omitempty" merge:"merged"` // the archives from before this time have yet to be deleted
	Recovered HomeRecovery `cbor:"13,keyasint,omitzero" merge:"merged"`  // set until Node has the home after a restore of the cluster
}

// A HomeRecovery describes the restore of the cluster after which a home has not been found yet.
type HomeRecovery struct {
	At LogTime `cbor:"1,keyasint,omitempty" merge:"rewound"`

	// NewMachine is set if the restore ran on a machine without data of the cluster. The former nodes then count as
	// lost, unless one of them returns with a home.
	NewMachine bool `cbor:"2,keyasint,omitempty" merge:"rewound"`

	// Uncertain is set if the restore ran in place and could not read the later bindings. A missing home may then have
	// been moved or discarded, so only an administrator restores its archive.
	Uncertain bool `cbor:"3,keyasint,omitempty" merge:"rewound"`
}

// IsZero reports whether r is the zero value.
func (r HomeRecovery) IsZero() bool { return r == HomeRecovery{} }

// A HomeTransfer is a copy of a home that is in progress. No process starts in the home meanwhile.
type HomeTransfer struct {
	ID      ID     `cbor:"1,keyasint,omitzero" merge:"rewound"`
	To      string `cbor:"2,keyasint,omitempty" merge:"rewound"`
	Archive ID     `cbor:"3,keyasint,omitzero" merge:"rewound"` // the source of a restore; zero for a move
}

// A HomeArchive is a sealed copy of a home in the backup destination.
type HomeArchive struct {
	ID    ID      `cbor:"1,keyasint,omitzero" merge:"merged"`
	At    LogTime `cbor:"2,keyasint,omitempty" merge:"merged"` // when the home was copied
	Key   []byte  `cbor:"3,keyasint,omitempty" merge:"merged"` // sealed by the key ring
	Bytes int64   `cbor:"4,keyasint,omitempty" merge:"merged"` // in the home's regular files
	Files int64   `cbor:"5,keyasint,omitempty" merge:"merged"`

	Stored      int64   `cbor:"6,keyasint,omitempty" merge:"merged"` // the size of the object
	HomeCreated LogTime `cbor:"7,keyasint,omitempty" merge:"merged"` // from the home's marker; identifies the holder of a home from before cluster version 9

	Damaged bool `cbor:"8,keyasint,omitempty" merge:"merged"` // a verification could not read it, so the next backup replaces it
}

// FormerFiles requires a node to give up its copy of the files, unless it has created that copy after At.
type FormerFiles struct {
	Node  string  `cbor:"1,keyasint" merge:"merged"`
	At    LogTime `cbor:"2,keyasint" merge:"merged"`
	Moved bool    `cbor:"3,keyasint,omitempty" merge:"merged"` // the node renames the copy instead of deleting it

	// Retained is set if an archive has replaced the copy, which can be newer. The node does not change or serve it.
	Retained bool `cbor:"4,keyasint,omitempty" merge:"merged"`

	// Sent is set if the cluster has moved the copy. The node deletes it, but not the copies that it has set aside.
	Sent bool `cbor:"5,keyasint,omitempty" merge:"merged"`
}

// FollowsTransfer reports whether a move or a restore by the cluster has created e.
func (e FormerFiles) FollowsTransfer() bool { return e.Sent || e.Retained }

// ArchiveBinding returns the text to which the key of f.Archive is bound.
func (f *Files) ArchiveBinding() string {
	return f.ID.Alias + "/" + f.ID.Owner() + "/" + f.Archive.ID.String()
}

// FormerOn returns the entry of f.Former for node.
func (f *Files) FormerOn(node string) (FormerFiles, bool) {
	if i := slices.IndexFunc(f.Former, func(e FormerFiles) bool { return e.Node == node }); i >= 0 {
		return f.Former[i], true
	}
	return FormerFiles{}, false
}

// Validate reports every error in a binding.
func (f *Files) Validate() error {
	if err := f.ID.Validate(); err != nil {
		return err
	}
	p := problems{noun: "files"}
	p.name("node", f.Node, MaxName)
	p.atMost("paths", len(f.Paths), MaxFilePaths)
	for _, path := range f.Paths {
		p.text("paths", path, MaxFilePath, true)
	}
	return p.err()
}

// Moves records when a process of a stdio upstream last started on another node than before. Files that no node has
// detected stay behind at such a move.
type Moves struct {
	Alias string  `cbor:"1,keyasint"`
	From  string  `cbor:"2,keyasint,omitempty"` // "" until the first move
	To    string  `cbor:"3,keyasint,omitempty"`
	At    LogTime `cbor:"4,keyasint,omitempty"`

	Vacated []VacatedSlot `cbor:"5,keyasint,omitempty"` // the latest MaxVacated slots without a holder, oldest first
}

// A VacatedSlot names the node that last held a slot.
type VacatedSlot struct {
	Slot string `cbor:"1,keyasint"`
	Node string `cbor:"2,keyasint"`
}
