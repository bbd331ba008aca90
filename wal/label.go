package wal

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// A Label is an archived named log position. It is encoded in an object name, so that labels can be
// found by listing the destination even if no node survives. The entry at Index contains the
// command that created the label.
type Label struct {
	Cluster  record.ID
	Timeline record.Timeline
	Index    uint64
	LogTime  record.LogTime // truncated to the millisecond
	Name     string         // see record.ValidLabel
}

func labelPrefix(cluster record.ID) string { return "v1/" + cluster.String() + "/label/" }

// Object returns the name of the object that stores l.
func (l Label) Object() string {
	return fmt.Sprintf("%s%s/%020d_%s_%s", labelPrefix(l.Cluster), l.Timeline, l.Index, l.LogTime.Time().Format(timeLayout), l.Name)
}

// ParseLabel is the inverse of Label.Object. It returns false for any name that Object would not
// produce.
func ParseLabel(object string) (l Label, ok bool) {
	parts := strings.Split(object, "/")
	if len(parts) != 5 {
		return Label{}, false
	}
	var err error
	if l.Cluster, err = record.ParseID(parts[1]); err != nil {
		return Label{}, false
	}
	if l.Timeline, err = record.ParseTimeline(parts[3]); err != nil {
		return Label{}, false
	}
	fields := strings.SplitN(parts[4], "_", 3)
	if len(fields) != 3 {
		return Label{}, false
	}
	if l.Index, err = strconv.ParseUint(fields[0], 10, 64); err != nil {
		return Label{}, false
	}
	at, err := time.Parse(timeLayout, fields[1])
	if err != nil {
		return Label{}, false
	}
	l.LogTime, l.Name = record.LogTimeAt(at), fields[2]
	return l, l.Index > 0 && record.ValidLabel(l.Name) == nil && l.Object() == object
}

// Labels returns a cluster's archived labels, ordered by timeline and index. It ignores objects
// that are not named like labels.
func Labels(ctx context.Context, s blob.Store, cluster record.ID) ([]Label, error) {
	var list []Label
	for info, err := range s.List(ctx, labelPrefix(cluster), "") {
		if err != nil {
			return nil, err
		}
		if l, ok := ParseLabel(info.Name); ok {
			list = append(list, l)
		}
	}
	slices.SortStableFunc(list, func(a, b Label) int { return CompareTimelines(a.Timeline, b.Timeline) })
	return list, nil
}

// Verify reads the object for l and checks its contents. It returns an Integrity error if the
// object is corrupt.
func (l Label) Verify(ctx context.Context, s blob.Store) error {
	data, err := blob.ReadAll(ctx, s, l.Object(), int64(len(l.content())))
	if k := fault.Of(err); k == fault.TooLarge || err == nil && string(data) != l.content() {
		return fault.New(fault.Integrity, "label %s: %s in %s is damaged: its contents were modified; no data is lost, because the object name has the same information", l.Name, l.Object(), s)
	}
	return err
}

// content returns the object's body, which is only informational.
func (l Label) content() string { return l.Name + "\n" }

// PutLabel archives l. It succeeds even if l is already archived.
func PutLabel(ctx context.Context, s blob.Store, l Label) error {
	return s.Put(ctx, l.Object(), strings.NewReader(l.content()), blob.Replace)
}
