package archive

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// A Status describes how much of the cluster's history would survive if every node were lost now.
type Status struct {
	PITR        PITR // with defaults filled in
	Destination string
	Archive     record.Archive // as recorded in the replicated state
	Lag         Lag
	Schedule    Schedule
	Survey      *Survey             // contents of the destination; nil if Problem is set
	Offsets     record.ClockOffsets // of Archive
	Problem     error               // why the destination could not be read

	NewestPlain bool // the latest backup is not encrypted, although this node encrypts backups
}

// Locked describes consecutive good backups that need the same key, which this node does not have.
// The points that are restored from them need that key too.
type Locked struct {
	Backups     int
	From, Until record.LogTime // dates of the first and last backup
	Keys        []seal.KeyID   // any one of these keys opens them
	Kit         bool           // the configured recovery kit is among the keys
	Rejected    bool           // this node has a token or KMS with such an ID, but it does not decrypt them
	Latest      bool           // they include the latest good backup
}

// Status returns the state of this node and the destination. An unreachable destination is reported
// in Status.Problem, not as an error.
func (a *Archiver) Status(ctx context.Context) (Status, error) {
	if err := a.configured(); err != nil {
		return Status{}, err
	}
	at, err := a.position(ctx)
	if err != nil {
		return Status{}, err
	}
	s := Status{PITR: a.pitr, Destination: a.c.Store.String(), Archive: at.Archive, Offsets: at.offsets, Schedule: a.current().Schedule}
	s.PITR.Retention = a.current().History
	if s.Lag, err = a.lag(at); err != nil {
		return Status{}, err
	}
	if s.Survey, s.Problem = a.Survey(ctx); s.Problem != nil {
		return s, nil
	}
	good := slices.DeleteFunc(slices.Clone(s.Survey.Backups), func(b snapshot.Backup) bool { return !b.Good() })
	rejected := a.countRejected(ctx, good)
	for i, b := range good {
		s.Survey.Locked, s.NewestPlain = a.addLocked(s.Survey.Locked, b.Manifest, i < rejected), a.plain(b.Manifest)
	}
	if n := len(s.Survey.Locked); n > 0 {
		s.Survey.Locked[n-1].Latest = s.Survey.Locked[n-1].Until == good[len(good)-1].State.Date()
	}
	return s, nil
}

// HomeStatus reports what the homes of stdio servers would lose now, also without a destination. It returns nil if no
// stdio server has files.
func (b *Backups) HomeStatus(ctx context.Context) (*adminapi.HomeBackups, error) {
	if b.c.Homes == nil {
		return nil, nil
	}
	return b.c.Homes.Status(ctx)
}

// countRejected returns how many of the oldest backups this node's tokens and KMSs do not decrypt now. The ID of such a
// key stays the same when the key is recreated or an old version is retired, so it takes a request. A key that
// does not respond counts as a rejection, because a restore would fail too.
func (b *Backups) countRejected(ctx context.Context, list []snapshot.Backup) int {
	ctx, cancel := context.WithTimeout(ctx, seal.RootTimeout/2)
	defer cancel()
	backups, err := b.backups(ctx)
	opens := func(i int) bool { return err == nil && backups.TestKeys(ctx, list[i].Manifest) == nil }
	first := slices.IndexFunc(list, func(x snapshot.Backup) bool { return slices.ContainsFunc(x.Keys, b.c.Policy.Ring.Has) })
	if first < 0 || len(b.c.Policy.Ring.Roots()) == 0 || opens(first) && opens(len(list)-1) {
		return 0
	}
	if !opens(len(list) - 1) {
		return len(list)
	}
	return first + sort.Search(len(list)-first, func(i int) bool { return opens(first + i) })
}

// plain reports whether a backup is not encrypted, although this node encrypts backups.
func (b *Backups) plain(m snapshot.Manifest) bool {
	return len(m.Keys) == 0 && b.c.Policy.Cipher != seal.None
}

// addLocked adds a backup to list if this node's keys do not open it, or the key ring in it.
func (b *Backups) addLocked(list []Locked, m snapshot.Manifest, rejected bool) []Locked {
	keys := m.Keys
	if rejected = rejected && slices.ContainsFunc(keys, b.c.Policy.Ring.Has); len(keys) == 0 || !rejected && slices.ContainsFunc(keys, b.c.Policy.Ring.Has) {
		keys = m.State.RootKeys()
		if len(keys) == 0 || slices.ContainsFunc(b.keys.Openers(), func(id seal.KeyID) bool { return slices.Contains(keys, id) }) {
			return list
		}
	}
	if n := len(list); n > 0 && seal.SameKeys(list[n-1].Keys, keys) && list[n-1].Rejected == rejected {
		list[n-1].Backups++
		list[n-1].Until = m.State.Date()
		return list
	}
	kit := slices.ContainsFunc(b.c.Policy.Ring.Kits(), func(k seal.PublicKit) bool { return slices.Contains(keys, k.ID()) })
	return append(list, Locked{1, m.State.Date(), m.State.Date(), keys, kit, rejected, false})
}

// A Point is a landmark on a timeline that helps an operator choose a recovery target.
type Point struct {
	Timeline record.Timeline
	Index    uint64
	LogTime  record.LogTime // lower bound of the date, to the millisecond; 0 if unknown
	Kind     PointKind
	Name     string // backup ID or label name
	Last     uint64 // last index of a gap
}

// A PointKind is the type of a Point.
type PointKind string

const (
	PointBackup PointKind = "backup"
	PointLabel  PointKind = "label"
	PointGap    PointKind = "gap"
	PointLog    PointKind = "log" // a periodic point in the log, for orientation
	PointTip    PointKind = "tip" // the last restorable point
)

// Points lists the points after since, ordered by timeline and index. They include backups, labels,
// gaps, the end of each restorable range, and one log point per interval.
func (s *Survey) Points(since time.Time, interval time.Duration) []Point {
	var list []Point
	for _, b := range s.Backups {
		if b.Good() {
			list = append(list, Point{Timeline: b.State.Timeline, Index: b.State.Index, LogTime: b.State.LogTime, Kind: PointBackup, Name: b.ID})
		}
	}
	for _, l := range s.Labels {
		list = append(list, Point{Timeline: l.Timeline, Index: l.Index, LogTime: l.LogTime, Kind: PointLabel, Name: l.Name})
	}
	stretches := s.Stretches()
	for _, stretch := range stretches {
		list = append(list, Point{Timeline: stretch.Timeline, Index: stretch.Last, LogTime: stretch.Until, Kind: PointTip})
	}
	for _, c := range s.Chains {
		list = append(list, logPoints(c, stretches, interval)...)
	}
	for i, p := range list {
		list[i].LogTime = s.Offsets[p.Timeline].Date(p.LogTime)
	}
	from := record.LogTimeAt(since)
	list = slices.DeleteFunc(list, func(p Point) bool { return p.LogTime < from })
	for _, g := range s.Gaps() {
		list = append(list, Point{Timeline: g.Timeline, Index: g.First, Last: g.Last, Kind: PointGap})
	}
	slices.SortStableFunc(list, func(a, b Point) int {
		return cmp.Or(wal.CompareTimelines(a.Timeline, b.Timeline), cmp.Compare(a.Index, b.Index), cmp.Compare(a.LogTime, b.LogTime))
	})
	return list
}

// logPoints returns the starts of restorable segments, at least interval apart.
func logPoints(c wal.Chain, stretches []wal.Stretch, interval time.Duration) (list []Point) {
	var next record.LogTime
	for _, run := range c.Runs {
		for _, r := range run {
			restorable := slices.ContainsFunc(stretches, func(s wal.Stretch) bool { return s.Timeline == c.Timeline && s.Covers(r.First) })
			if r.FirstTime < next || !restorable {
				continue
			}
			list = append(list, Point{Timeline: c.Timeline, Index: r.First, LogTime: r.FirstTime, Kind: PointLog})
			next = r.FirstTime.Add(interval)
		}
	}
	return list
}
