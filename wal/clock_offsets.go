package wal

import (
	"bytes"
	"context"
	"crypto/sha256"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// maxOffsetsBytes limits the size of an object with clock offsets.
const maxOffsetsBytes = 4 << 10

func offsetsPrefix(cluster record.ID) string { return "v1/" + cluster.String() + "/clock/" }

// PutClockOffsets archives the clock offsets of a timeline, so that a recovery can find a date without
// reading every segment.
func PutClockOffsets(ctx context.Context, s blob.Store, cluster record.ID, timeline record.Timeline, offsets record.ClockOffsets) error {
	data, err := record.Marshal(offsets)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(data)
	object := append(sum[:], data...)
	return s.Put(ctx, offsetsPrefix(cluster)+timeline.String(), bytes.NewReader(object), blob.Replace)
}

// ClockOffsets returns the archived clock offsets of a cluster's timelines. If an object is corrupt, it returns
// the other offsets together with an Integrity error.
func ClockOffsets(ctx context.Context, s blob.Store, cluster record.ID) (map[record.Timeline]record.ClockOffsets, error) {
	all := make(map[record.Timeline]record.ClockOffsets)
	var damage error
	for info, err := range s.List(ctx, offsetsPrefix(cluster), "") {
		if err != nil {
			return nil, err
		}
		timeline, err := record.ParseTimeline(strings.TrimPrefix(info.Name, offsetsPrefix(cluster)))
		if err != nil {
			continue
		}
		object, err := blob.ReadAll(ctx, s, info.Name, maxOffsetsBytes)
		if err != nil && fault.Of(err) != fault.TooLarge {
			return nil, err
		}
		offsets, ok := decodeOffsets(object)
		if !ok {
			damage = fault.New(fault.Integrity, "cannot find a time in the archive: %s in %s is damaged", info.Name, s).
				WithHint("use --to-index, --to-label or --latest")
			continue
		}
		all[timeline] = offsets
	}
	return all, damage
}

func decodeOffsets(object []byte) (offsets record.ClockOffsets, ok bool) {
	if len(object) < sha256.Size {
		return nil, false
	}
	data := object[sha256.Size:]
	if sha256.Sum256(data) != [sha256.Size]byte(object) {
		return nil, false
	}
	if record.Unmarshal(data, &offsets) != nil {
		return nil, false
	}
	return offsets, offsets.Validate() == nil
}
