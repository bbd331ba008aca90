package adminapi

// A Backup describes a backup in the destination of the responding node.
type Backup struct {
	ID          string       `json:"id"`
	Created     string       `json:"created" schema:"format=date-time"` // RFC 3339, by the clock of the node that took it
	Creator     string       `json:"creator,omitempty"`
	Reason      string       `json:"reason,omitempty"`
	Timeline    string       `json:"timeline,omitempty"`
	Index       uint64       `json:"index"`
	At          string       `json:"at,omitempty" schema:"format=date-time"` // log time of its latest write, RFC 3339
	Digest      string       `json:"digest,omitempty"`
	Size        int64        `json:"size"`         // size of the state, in bytes
	StoredBytes int64        `json:"stored_bytes"` // size in the destination
	Cipher      string       `json:"cipher,omitempty"`
	Compression string       `json:"compression,omitempty"`
	Keys        []string     `json:"keys,omitempty"`    // any one of these keys decrypts it
	Hold        *BackupHold  `json:"hold,omitempty"`    // nil if the backup is not held
	Checked     *BackupCheck `json:"checked,omitempty"` // the latest verification; nil if never verified
	Damage      string       `json:"damage,omitempty"`  // set if the manifest fails verification; most other fields are then empty

	// Only the response to backups.run has it, and only if there are homes.
	HomePass *HomePass `json:"home_pass,omitempty"`
}

// A BackupHold exempts a backup from the retention policy.
type BackupHold struct {
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"`
	Since  string `json:"since,omitempty" schema:"format=date-time"`
}

// A BackupCheck is the result of a verification.
type BackupCheck struct {
	ID      string `json:"id,omitempty"`
	Level   string `json:"level"` // files, decode or drill
	At      string `json:"at" schema:"format=date-time"`
	TookMS  int64  `json:"took_ms"`
	Bytes   int64  `json:"bytes"`             // bytes of state read
	Problem string `json:"problem,omitempty"` // empty if the verification passed

	Homes          int `json:"homes,omitzero"`           // homes of stdio servers whose archives passed; only in the response to a verification
	DiscardedHomes int `json:"discarded_homes,omitzero"` // homes in the backup whose archives a discard has deleted since
}

// A BackupStatus reports what could be restored if all nodes were lost now, and when that was last
// verified.
type BackupStatus struct {
	PITR       PITR            `json:"pitr"`
	Verified   *BackupVerified `json:"verified,omitempty"`                              // the latest successful verification; nil if this timeline has none
	Drilled    *BackupVerified `json:"drilled,omitempty"`                               // the latest successful restore drill
	NextBackup string          `json:"next_backup,omitempty" schema:"format=date-time"` // RFC 3339, in the schedule's time zone; empty if the responding node has none scheduled
	NextVerify string          `json:"next_verify,omitempty" schema:"format=date-time"`
	TaskBytes  uint64          `json:"task_bytes,omitzero"` // size of the stored tasks, which every backup includes

	Homes *HomeBackups `json:"homes,omitempty"` // absent if no stdio server has files
}

// A BackupVerified describes a successful verification.
type BackupVerified struct {
	ID     string `json:"id"`                              // ID of the backup
	Level  string `json:"level" enum:"files,decode,drill"` // files, decode or drill
	At     string `json:"at" schema:"format=date-time"`
	TookMS uint64 `json:"took_ms"`
}

// A BackupPruning lists what pruning deleted, or would delete in a dry run.
type BackupPruning struct {
	DryRun    bool            `json:"dry_run"`
	Verdicts  []BackupVerdict `json:"verdicts"`  // one per backup, oldest first
	Leftovers []string        `json:"leftovers"` // IDs of incomplete backups
	Deleted   []string        `json:"deleted"`

	Segments     int   `json:"segments"`      // archived log segments that no retained restore point needs
	SegmentBytes int64 `json:"segment_bytes"` // total size of those segments
	Labels       int   `json:"labels"`        // labels of points that can no longer be restored

	HomeArchives     int      `json:"home_archives,omitzero"`      // archives of homes that nothing retained needs
	HomeArchiveBytes int64    `json:"home_archive_bytes,omitzero"` // total size of those archives
	UnknownHomes     []string `json:"unknown_homes,omitempty"`     // IDs of retained backups whose list of homes cannot be read; all earlier archives are retained
}

// A BackupVerdict reports whether a backup is retained, and why.
type BackupVerdict struct {
	ID   string   `json:"id"`
	Keep []string `json:"keep"` // reasons to retain it; empty if it is to be deleted
}

// A BackupStep is the test of one operation that a destination must support.
type BackupStep struct {
	Name       string `json:"name"`
	Permission string `json:"permission"` // the required permission, by its S3 name
	Problem    string `json:"problem,omitempty"`
}

// A BackupProbe is the result of testing a destination. Problem is empty if the destination is
// usable.
type BackupProbe struct {
	Steps   []BackupStep `json:"steps"`
	Problem string       `json:"problem,omitempty"`
	Hint    string       `json:"hint,omitempty"`
}

// Request bodies of the backup operations.
type (
	BackupRunSpec struct {
		Reason string `json:"reason,omitempty" schema:"maxLength=256"`
	} // Reason is free text of at most 256 bytes
	BackupCheckSpec struct {
		Level string `json:"level,omitempty" enum:"files,decode,drill" schema:"default=decode"`
	} // Level is files, decode or drill; empty means decode
	BackupPruneSpec struct {
		DryRun bool `json:"dry_run,omitempty"`
	}
	BackupHoldSpec struct {
		Reason string `json:"reason,omitempty" schema:"maxLength=256"`
	} // Reason is at most 256 bytes
)
