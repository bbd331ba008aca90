package adminapi

import "time"

// PITR is the status of point-in-time recovery. It reports how much of the cluster's history could
// be restored if all nodes were lost now.
type PITR struct {
	Enabled     bool   `json:"enabled"` // whether the log archive is enabled on the responding node
	Destination string `json:"destination"`
	Problem     string `json:"problem,omitempty"` // set if the destination could not be read; Restorable and Gaps are then unknown
	Timeline    string `json:"timeline"`

	ArchivedIndex uint64  `json:"archived_index"`         // 0 if nothing is archived yet
	ArchivedAt    string  `json:"archived_at,omitempty"`  // log time of the latest archived entry
	LastSuccess   string  `json:"last_success,omitempty"` // when the latest segment was archived
	Segment       uint64  `json:"segment"`                // number of the latest segment
	LagEntries    uint64  `json:"lag_entries"`            // entries applied but not archived, including housekeeping entries
	LagSeconds    float64 `json:"lag_seconds"`            // age of the oldest change that would be lost; 0 if none
	LogBytes      int64   `json:"log_bytes"`              // size of the log on the responding node
	LogMaxBytes   int64   `json:"log_max_bytes"`          // size above which the log is truncated even if entries are not archived
	Backup        string  `json:"backup,omitempty"`       // ID of the latest backup of this timeline
	BackupAt      string  `json:"backup_at,omitempty"`

	Restorable []PITRStretch `json:"restorable"`
	Gaps       []PITRGap     `json:"gaps"`

	// Locked lists the backups that the keys of the responding node do not restore.
	Locked []LockedBackups `json:"locked,omitempty"`
	// BackupPlain reports that the latest backup is not encrypted, although encryption is
	// configured.
	BackupPlain bool `json:"backup_plain,omitempty"`
}

// LockedBackups are consecutive backups that need a key which is not configured. The points that
// are restored from them need that key too.
type LockedBackups struct {
	Backups int      `json:"backups"` // number of backups
	From    string   `json:"from"`    // time of the first backup
	Until   string   `json:"until"`   // time of the last backup
	Keys    []string `json:"keys"`    // any one of these keys opens them
	Kit     bool     `json:"kit"`     // the configured recovery kit is among the keys

	Rejected bool `json:"rejected,omitempty"` // a token or KMS with such an ID is configured, but does not decrypt them
	Latest   bool `json:"latest,omitempty"`   // they include the latest backup
}

// A PITRStretch is a range of a timeline in which every point can be restored.
type PITRStretch struct {
	Timeline string `json:"timeline"`
	First    uint64 `json:"first"` // First and Last are inclusive log indexes
	Last     uint64 `json:"last"`
	From     string `json:"from"`
	Until    string `json:"until"` // lower bound for the time of the last point
}

// A PITRGap is a range of a timeline that cannot be restored.
type PITRGap struct {
	Timeline string `json:"timeline"`
	First    uint64 `json:"first"` // inclusive log indexes; First > Last means that only the link is broken
	Last     uint64 `json:"last"`
	Reason   string `json:"reason" enum:"recorded,missing,tip,no_backup"` // recorded, missing, tip or no_backup
	Text     string `json:"text"`
}

// A PITRPoint is an event on a timeline.
type PITRPoint struct {
	At       string `json:"at,omitempty"`
	Timeline string `json:"timeline"`
	Index    uint64 `json:"index"`
	Kind     string `json:"kind" enum:"backup,label,gap,log,tip,change"` // backup, label, gap, log, tip or change
	Name     string `json:"name,omitempty"`
	Last     uint64 `json:"last,omitempty"` // for a gap, its last index
	By       string `json:"by,omitempty"`   // for a change, the caller who made it
}

// A PITRVerification is the result of reading the whole log archive.
type PITRVerification struct {
	Segments int          `json:"segments"`
	Entries  uint64       `json:"entries"`
	Bytes    int64        `json:"bytes"`
	Damage   []PITRDamage `json:"damage"`
	Gaps     []PITRGap    `json:"gaps"`

	Unopened []PITRUnopened `json:"unopened,omitempty"` // not verified, because no available key opens them
}

// PITRUnopened is a run of segments that are encrypted for keys that are not available.
type PITRUnopened struct {
	Timeline string   `json:"timeline"`
	First    uint64   `json:"first"` // First and Last are inclusive log indexes
	Last     uint64   `json:"last"`
	Segments int      `json:"segments"`
	Keys     []string `json:"keys"` // any one of these keys opens them
}

// A PITRDamage describes a damaged object in the archive.
type PITRDamage struct {
	Object  string `json:"object"`
	Problem string `json:"problem"`
	Hint    string `json:"hint,omitempty"`
}

// A PITRLabel is a named restore point.
type PITRLabel struct {
	Name     string `json:"name"`
	Timeline string `json:"timeline"`
	Index    uint64 `json:"index"`
	At       string `json:"at"`
	By       string `json:"by,omitempty"`
	Archived bool   `json:"archived"` // the log is archived up to this point
}

// PITRTimelineSpec selects the timeline events to list.
type PITRTimelineSpec struct {
	Since Duration `json:"since,omitempty" schema:"default=24h"` // how far back to list; 0 means one day

	// Around, if set, replaces Since and selects all changes within Window before and after this
	// time. This query reads the archived log.
	Around Time     `json:"around,omitzero"`
	Window Duration `json:"window,omitempty" schema:"default=1m"` // with `around`, how much time to include before and after
}

const defaultWindow = time.Minute

// From returns the start of the window around s.Around.
func (s PITRTimelineSpec) From() time.Time { return s.Around.Time().Add(-s.window()) }

// To returns the end of the window around s.Around.
func (s PITRTimelineSpec) To() time.Time { return s.Around.Time().Add(s.window()) }

func (s PITRTimelineSpec) window() time.Duration {
	if s.Window == 0 {
		return defaultWindow
	}
	return s.Window.Duration()
}

// RestorePointSpec selects a point like the flags of mcpraft pitr restore. Set exactly one of Time, Index,
// Label and Latest.
type RestorePointSpec struct {
	Time     Time   `json:"time,omitzero"`
	Index    uint64 `json:"index,omitempty"`
	Label    string `json:"label,omitempty"`
	Latest   bool   `json:"latest,omitempty"`
	Timeline string `json:"timeline,omitempty"` // required if several timelines have the point
}

// A RestorePoint is the state that a restore reaches, with the steps of that restore.
type RestorePoint struct {
	Timeline string        `json:"timeline"`
	Index    uint64        `json:"index"`
	At       string        `json:"at"` // time of the last restored change
	Steps    []RestoreStep `json:"steps"`
}

// A RestoreStep is a shell command, with the paths of the packages.
type RestoreStep struct {
	Text    string `json:"text"`
	Command string `json:"command"`
}

// PITRLabelSpec holds the name of a new label.
type PITRLabelSpec struct {
	Name string `json:"name" schema:"optional maxLength=64"`
}
