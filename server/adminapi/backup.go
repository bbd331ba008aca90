package adminapi

import "context"

// A Backup describes a backup in the destination of the responding node.
type Backup struct {
	ID          string       `json:"id"`
	Created     string       `json:"created"` // RFC 3339, by the clock of the node that took it
	Creator     string       `json:"creator,omitempty"`
	Reason      string       `json:"reason,omitempty"`
	Timeline    string       `json:"timeline,omitempty"`
	Index       uint64       `json:"index"`
	At          string       `json:"at,omitempty"` // log time of its latest write, RFC 3339
	Digest      string       `json:"digest,omitempty"`
	Size        int64        `json:"size"`         // size of the state, in bytes
	StoredBytes int64        `json:"stored_bytes"` // size in the destination
	Cipher      string       `json:"cipher,omitempty"`
	Compression string       `json:"compression,omitempty"`
	Keys        []string     `json:"keys,omitempty"`    // any one of these keys decrypts it
	Hold        *BackupHold  `json:"hold,omitempty"`    // nil if the backup is not held
	Checked     *BackupCheck `json:"checked,omitempty"` // the latest verification; nil if never verified
	Damage      string       `json:"damage,omitempty"`  // set if the manifest fails verification; most other fields are then empty
}

// A BackupHold exempts a backup from the retention policy.
type BackupHold struct {
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"`
	Since  string `json:"since,omitempty"`
}

// A BackupCheck is the result of a verification.
type BackupCheck struct {
	ID      string `json:"id,omitempty"`
	Level   string `json:"level"` // files, decode or drill
	At      string `json:"at"`
	TookMS  int64  `json:"took_ms"`
	Bytes   int64  `json:"bytes"`             // bytes of state read
	Problem string `json:"problem,omitempty"` // empty if the verification passed
}

// A BackupStatus reports what could be restored if all nodes were lost now, and when that was last
// verified.
type BackupStatus struct {
	PITR       PITR            `json:"pitr"`
	Verified   *BackupVerified `json:"verified,omitempty"`    // the latest successful verification; nil if this timeline has none
	Drilled    *BackupVerified `json:"drilled,omitempty"`     // the latest successful restore drill
	NextBackup string          `json:"next_backup,omitempty"` // RFC 3339, in the schedule's time zone; empty if the responding node has none scheduled
	NextVerify string          `json:"next_verify,omitempty"`
	TaskBytes  uint64          `json:"task_bytes,omitzero"` // size of the stored tasks, which every backup includes
}

// A BackupVerified describes a successful verification.
type BackupVerified struct {
	ID     string `json:"id"`    // ID of the backup
	Level  string `json:"level"` // files, decode or drill
	At     string `json:"at"`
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
		Reason string `json:"reason,omitempty"`
	} // Reason is free text of at most 256 bytes
	BackupCheckSpec struct {
		Level string `json:"level,omitempty"`
	} // Level is files, decode or drill; empty means decode
	BackupPruneSpec struct {
		DryRun bool `json:"dry_run,omitempty"`
	}
	BackupHoldSpec struct {
		Reason string `json:"reason,omitempty"`
	} // Reason is at most 256 bytes
)

// RunBackup takes a backup on the responding node.
func (c *Client) RunBackup(ctx context.Context, s BackupRunSpec, told Progress) (Backup, error) {
	return work[Backup](ctx, c, OpRunBackup, "", s, told)
}

// Backups lists backups, oldest first.
func (c *Client) Backups(ctx context.Context) (Page[Backup], error) {
	return work[Page[Backup]](ctx, c, OpBackups, "", nil, nil)
}

// BackupStatus reports what could be restored if all nodes were lost now.
func (c *Client) BackupStatus(ctx context.Context) (BackupStatus, error) {
	return work[BackupStatus](ctx, c, OpBackupStatus, "", nil, nil)
}

// Backup returns one backup.
func (c *Client) Backup(ctx context.Context, id string) (Backup, error) {
	return work[Backup](ctx, c, OpBackup, id, nil, nil)
}

// VerifyBackup verifies a backup. It returns an error with [CodeIntegrity] if the backup is
// damaged.
func (c *Client) VerifyBackup(ctx context.Context, id string, s BackupCheckSpec, told Progress) (BackupCheck, error) {
	return work[BackupCheck](ctx, c, OpVerifyBackup, id, s, told)
}

// PruneBackups deletes everything that the node's retention policy does not retain.
func (c *Client) PruneBackups(ctx context.Context, s BackupPruneSpec) (BackupPruning, error) {
	return work[BackupPruning](ctx, c, OpPruneBackups, "", s, nil)
}

// HoldBackup exempts a backup from pruning until [Client.ReleaseBackup] is called.
func (c *Client) HoldBackup(ctx context.Context, id string, s BackupHoldSpec) (Backup, error) {
	return work[Backup](ctx, c, OpHoldBackup, id, s, nil)
}

// ReleaseBackup removes the hold from a backup. It succeeds if the backup is not held.
func (c *Client) ReleaseBackup(ctx context.Context, id string) (Backup, error) {
	return work[Backup](ctx, c, OpReleaseBackup, id, nil, nil)
}

// TestDestination tests the operations that the node's backup destination must support.
func (c *Client) TestDestination(ctx context.Context) (BackupProbe, error) {
	return work[BackupProbe](ctx, c, OpTestDestination, "", nil, nil)
}
