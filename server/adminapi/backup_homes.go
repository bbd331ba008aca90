package adminapi

import "context"

// ProblemHomeBackup is the Problem.Kind for homes of stdio servers that cannot be archived.
const ProblemHomeBackup = "home_backup"

// A HomePass reports what a backup has done with the homes of stdio servers. For a home that has failed or is
// unfinished, the backup has the previous archive, if there is one.
type HomePass struct {
	Archived   int   `json:"archived"`   // homes that were stored for this backup
	Unchanged  int   `json:"unchanged"`  // homes whose latest archive is current
	Failed     int   `json:"failed"`     // homes that could not be archived
	Unfinished int   `json:"unfinished"` // homes for which the backup has stopped waiting
	Bytes      int64 `json:"bytes"`      // uploaded, before compression

	Problems []Problem `json:"problems,omitempty"` // the first reasons of each node
}

// Total returns the number of homes.
func (p HomePass) Total() int { return p.Archived + p.Unchanged + p.Failed + p.Unfinished }

// HomeBackups reports which homes of stdio servers would lose data if their nodes were lost now. Each home has one of
// the four counts.
type HomeBackups struct {
	Current   int `json:"current"`    // homes that have not changed since their archives
	Changed   int `json:"changed"`    // homes that have changed since their archives
	NoArchive int `json:"no_archive"` // homes without an archive in the destination that the key ring opens
	Unknown   int `json:"unknown"`    // homes with an archive, which their nodes have not checked

	// The time of the oldest archive of a changed home. No earlier change would be lost.
	ChangedSince string `json:"changed_since,omitempty" schema:"format=date-time"`

	UnknownNodes []string `json:"unknown_nodes,omitempty"` // the nodes with unknown homes

	// The first 100 upstreams with paths outside their homes, which no backup includes.
	OutsidePaths []string `json:"outside_paths,omitempty"`

	Problems []Problem `json:"problems,omitempty"` // the first reasons why each node cannot archive homes
}

// Total returns the number of homes.
func (h HomeBackups) Total() int { return h.Current + h.Changed + h.NoArchive + h.Unknown }

// WatchBackup is like RunBackup, but describes the progress of the homes and of the state in words.
func (c *Client) WatchBackup(ctx context.Context, s BackupRunSpec, progress StepProgress) (Backup, error) {
	return watchWork[Backup](ctx, c, OpRunBackup, "", s, progress.report)
}
