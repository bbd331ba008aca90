package fsm

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// maxArchiveKey limits the sealed key of a home's archive, in bytes.
const maxArchiveKey = 512

// RecordHomeArchive makes a stored archive the latest archive of its home.
type RecordHomeArchive struct {
	ID    record.FilesID `cbor:"1,keyasint"`
	Node  string         `cbor:"2,keyasint"`
	Since record.LogTime `cbor:"3,keyasint"` // of the binding under which Node has copied the home

	Archive record.HomeArchive `cbor:"4,keyasint"`           // without At
	Age     uint32             `cbor:"5,keyasint,omitempty"` // milliseconds since the copy
}

func (*RecordHomeArchive) kind() kind { return kindRecordHomeArchive }

func (c *RecordHomeArchive) validate() error {
	a := &c.Archive
	hasKey := len(a.Key) > 0 && len(a.Key) <= maxArchiveKey
	if a.ID.IsZero() || !hasKey || min(a.Bytes, a.Files, a.Stored) < 0 {
		return fault.New(fault.Invalid, "invalid archive: must have an ID, a key of at most %d bytes, and no negative size", maxArchiveKey)
	}
	if err := record.ValidNode(c.Node); err != nil {
		return err
	}
	return c.ID.Validate()
}

func (c *RecordHomeArchive) apply(t *tx) Outcome {
	f := t.files(c.ID)
	if f.Node != c.Node || f.Since != c.Since || !f.Home {
		return reject(fault.Precondition, "the home at upstream %s was moved or discarded since its copy", quote(c.ID.Alias))
	}
	f.Archive = c.Archive
	f.Archive.At = max(t.now.Add(-time.Duration(c.Age)*time.Millisecond), f.Since)
	t.saveFiles(f.Node, &f)
	return accept()
}

func (*RecordHomeArchive) rejections() []rejection {
	return []rejection{{fault.Precondition, "the home was moved or discarded"}}
}

// ResealHomeArchives replaces the sealed keys of archives with the same keys under the ring's current key. It ignores
// an archive that is no longer the latest of its home.
type ResealHomeArchives struct {
	Archives []ResealedArchive `cbor:"1,keyasint"`
}

// A ResealedArchive is an item of ResealHomeArchives.
type ResealedArchive struct {
	Home    record.FilesID `cbor:"1,keyasint"`
	Archive record.ID      `cbor:"2,keyasint"`
	Key     []byte         `cbor:"3,keyasint"`
}

func (*ResealHomeArchives) kind() kind { return kindResealHomeArchives }

func (c *ResealHomeArchives) validate() error {
	if len(c.Archives) > MaxBatchItems {
		return fault.New(fault.Invalid, "invalid archives: must be at most %d", MaxBatchItems)
	}
	for _, a := range c.Archives {
		if a.Archive.IsZero() || len(a.Key) == 0 || len(a.Key) > maxArchiveKey {
			return fault.New(fault.Invalid, "invalid archive: must have an ID, and a key of at most %d bytes", maxArchiveKey)
		}
		if err := a.Home.Validate(); err != nil {
			return err
		}
	}
	return nil
}

func (c *ResealHomeArchives) apply(t *tx) Outcome {
	for _, a := range c.Archives {
		f := t.files(a.Home)
		if f.Archive.ID == a.Archive {
			f.Archive.Key = a.Key
			t.saveFiles(f.Node, &f)
		}
	}
	return accept()
}

func (*ResealHomeArchives) rejections() []rejection { return nil }
