package usage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// The marker is a file that exists while the node has uncommitted counts (docs/format/usage.md). The
// next process reports its period as a gap, so detecting a crash needs no commit in advance.
const (
	markerName   = "usage.pending"
	markerFormat = "1 %020d %020d\n" // a fixed size, so that the file is never truncated
)

// readMarker turns the marker of an earlier process into a gap.
func (r *Recorder) readMarker() {
	data, err := os.ReadFile(filepath.Join(r.c.Dir, markerName))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	now := record.LogTimeAt(time.Now())
	gap := record.UsageGap{Reason: record.GapStopped, Node: r.c.Actor.Subject}
	if _, err := fmt.Sscanf(string(data), markerFormat, &gap.From, &gap.To); err != nil {
		gap.From, gap.To = record.LogTimeAt(time.Now().Add(-fsm.UsageInterval)), now
	}
	gap.To = min(gap.To, now)
	r.gaps = append(r.gaps, gap)
}

// writeMarker stores the period that would be lost if the process ended before its next commit.
func (r *Recorder) writeMarker() {
	var times []record.LogTime
	for _, g := range r.gaps {
		times = append(times, g.From, g.To)
	}
	next := record.LogTimeAt(time.Now().Add(fsm.UsageInterval))
	if from, _ := r.pending(); !from.IsZero() {
		times = append(times, record.LogTimeAt(from), next)
	}
	if len(r.unsent) > 0 && r.unsent[0].From != 0 {
		times = append(times, r.unsent[0].From, next)
	}
	var err error
	if path := filepath.Join(r.c.Dir, markerName); len(times) == 0 {
		err = os.Remove(path)
	} else {
		err = overwrite(path, fmt.Sprintf(markerFormat, slices.Min(times), slices.Max(times)))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.c.Logger.Warn("cannot update the usage marker; reports can miss a gap after a crash", "err", err)
	}
}

func overwrite(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close(), durable.SyncDir(durable.OS, filepath.Dir(path)))
}
