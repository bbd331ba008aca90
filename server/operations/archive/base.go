package archive

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	basePoll  = 5 * time.Second // between checks for a missing base backup
	baseCheck = time.Hour       // between checks that the base backup still exists and is intact

	// baseAge is the age at which the base backup is replaced if there is no backup schedule. A
	// recovery has to replay everything after the backup.
	baseAge = 24 * time.Hour
)

// Rebase is the leader task that ensures that the archive has a base backup, without which the
// archived log cannot be restored. It takes a backup when archiving starts, after a gap, on a new
// timeline, and when the backup or the destination has been removed or the backup is damaged. If
// there is no backup schedule, it also takes one daily, so that a recovery never replays more than
// a day.
func (a *Archiver) Rebase(ctx context.Context, _ raftnode.Term) error {
	defer func() {
		if ctx.Err() != nil { // otherwise the task failed and will be restarted
			a.alarms.Clear(raftnode.AlarmGap)
		}
	}()
	var looked time.Time // when the backup was last seen intact
	for ctx.Err() == nil {
		reason, err := a.baseBackupReason(ctx, &looked)
		if err != nil {
			return err
		}
		a.alarm(raftnode.AlarmGap, gapOf(reason))
		if reason != "" {
			a.log.Info("taking a base backup for the log archive", "reason", reason)
			if _, err := a.Backups.Run(ctx, reason, nil); err != nil {
				return err
			}
		}
		_ = wait.Sleep(ctx, basePoll)
	}
	return nil
}

// gapOf returns the gap alarm message for a reason from baseBackupReason, or "" if the reason is
// not a gap.
func gapOf(reason string) string {
	if reason != "gap" {
		return ""
	}
	return "changes were truncated from every node's log before they could be archived (`mcpraft pitr gaps`); later points in time cannot be restored until a backup succeeds"
}

// baseBackupReason returns why a new base backup is needed, or "" if none is.
func (a *Archiver) baseBackupReason(ctx context.Context, looked *time.Time) (reason string, err error) {
	at, err := a.position(ctx)
	switch {
	case err != nil || at.Sequence == 0:
		return "", err
	case !at.Based() && at.Gaps > 0:
		return "gap", nil
	case !at.Based():
		return "first", nil
	case a.current().Schedule.Backup.None() && at.aged(time.Now()):
		return "daily", nil
	case time.Since(*looked) < baseCheck, time.Since(at.backedUp(time.Now())) < baseCheck:
		return "", nil
	}
	b, err := a.Show(ctx, at.Backup.ID)
	switch {
	case fault.Of(err) == fault.NotFound:
		return "lost", nil
	case err != nil:
		return "", err
	case !b.Good():
		return "damaged", nil
	}
	*looked = time.Now()
	return "", nil
}

// aged reports whether the latest backup is at least baseAge old and later entries have been
// archived, other than those logged by the backup itself.
func (p archivePosition) aged(now time.Time) bool {
	return now.Sub(p.backedUp(now)) >= baseAge && p.LastTime > p.Backup.Taken.Add(basePoll)
}
