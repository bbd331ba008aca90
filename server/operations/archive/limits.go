package archive

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Limits holds the ages at which alarms are raised. The zero value disables these alarms.
type Limits struct {
	BackupAge time.Duration // maximum age of the latest backup
	KeyDays   int           // maximum age of the backup encryption keys
	KeyFiles  []string      // key files in key ring order, for the alarm's hint
}

// firstBackup is how long a cluster can have no backup before an alarm is raised.
const firstBackup = 10 * time.Minute

// Watch is the leader task that raises alarms for problems that no failed operation would report.
// These are a latest backup that is too old, because there is no schedule or a backup hangs, and a
// key that is due for rotation.
func (a *Archiver) Watch(ctx context.Context, _ raftnode.Term) error {
	defer a.alarms.Clear(raftnode.AlarmAge)
	defer a.alarms.Clear(raftnode.AlarmKey)
	if err := a.awaitBootstrap(ctx); err != nil {
		return err
	}
	for began := time.Now(); ctx.Err() == nil; _ = wait.Sleep(ctx, schedulePollInterval) {
		at, err := a.position(ctx)
		if err != nil {
			return err
		}
		limits, now := a.c.Limits, time.Now()
		limits.BackupAge = a.current().BackupAge
		a.alarm(raftnode.AlarmAge, limits.tooOld(at.backedUp(now), began, now))
		a.alarm(raftnode.AlarmKey, limits.keysDue(a.c.Policy, now))
	}
	return nil
}

// alarm raises the named alarm, or clears it if message is empty.
func (a *Archiver) alarm(name, message string) {
	if message == "" {
		a.alarms.Clear(name)
		return
	}
	a.alarms.Raise(name, message)
}

// tooOld returns an alarm message if the latest backup is too old, and "" otherwise. If there is no
// backup, the age is measured from began, when monitoring started.
func (l Limits) tooOld(newest, began, now time.Time) string {
	const look = "run `mcpraft backup run` to take a backup or see the error"
	switch {
	case l.BackupAge == 0:
		return ""
	case newest.IsZero() && now.Sub(began) >= min(firstBackup, l.BackupAge):
		return "this cluster has no backup; " + look
	case !newest.IsZero() && now.Sub(newest) >= l.BackupAge:
		return fmt.Sprintf("the latest backup is from %s, older than backup.alert_if_older allows (%v); %s", newest.UTC().Format(time.RFC3339), l.BackupAge, look)
	}
	return ""
}

// keysDue returns an alarm message that lists the keys due for rotation and how to rotate them, or
// "" if there are none.
func (l Limits) keysDue(p seal.Policy, now time.Time) string {
	if p.Cipher == seal.None {
		return ""
	}
	var due []string
	keys := p.Ring.Recipients()
	for i, k := range keys {
		if !k.Due(now, l.KeyDays) {
			continue
		}
		file := "FILE"
		if len(l.KeyFiles) == len(keys) { // one key per file
			file = l.KeyFiles[i]
		}
		due = append(due, fmt.Sprintf("%v was created on %s: add a new key with `mcpraft keys generate %s --add`", k, k.Created().Format(time.DateOnly), shell.Quote(file)))
	}
	if len(due) == 0 {
		return ""
	}
	return fmt.Sprintf("backups are encrypted with keys older than %d days (backup.encryption.rotate_days); %s; then copy the key file to every node and do a rolling restart",
		l.KeyDays, strings.Join(due, "; "))
}
