package archive

import (
	"context"
	"path"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// backUpIfCopied takes a backup if a newer timeline has begun since the latest backup. An idle cluster writes nothing
// else, so a later restore would mistake the copy for its successor, and carry the copy's discards forward.
//
// examined is the name of the latest manifest that has been examined. Without a later one, the check is one request.
func (a *Archiver) backUpIfCopied(ctx context.Context, examined *string) error {
	at, err := a.position(ctx)
	if err != nil {
		return err
	}
	automatic := !a.current().Schedule.Backup.None() || a.pitr.Enabled
	if !automatic || at.Backup == nil {
		return nil
	}
	own := snapshot.Manifest{ID: at.Backup.ID, State: snapshot.State{Cluster: at.cluster}}.Object()
	latest := ""
	for manifest, err := range a.c.Store.List(ctx, path.Dir(own)+"/", max(own, *examined)) {
		if err != nil {
			return nil //nolint:nilerr // the tasks that write report an unavailable destination
		}
		latest = manifest.Name
	}
	if latest == "" {
		return nil
	}
	survey, err := a.Survey(ctx)
	if err != nil {
		return err
	}
	writes := survey.activity()
	backedUp := snapshot.Begun(at.Backup.ID)
	isNewCopy := func(timeline record.Timeline) bool {
		return wal.CompareTimelines(timeline, survey.Timeline) > 0 && writes.spans[timeline].first.After(backedUp)
	}
	if slices.ContainsFunc(survey.Timelines(), isNewCopy) {
		a.log.Info("taking a backup because a restored copy writes to the destination")
		if _, err := a.Backups.Run(ctx, "copy", nil); err != nil {
			return err
		}
	}
	*examined = latest
	return nil
}
