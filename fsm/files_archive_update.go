package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// UpdateHomeArchives records what has become of a home's archives in the backup destination. It ignores a discard or
// an archive that is no longer the latest.
type UpdateHomeArchives struct {
	ID      record.FilesID `cbor:"1,keyasint"`
	Deleted record.LogTime `cbor:"2,keyasint,omitempty"` // the discard whose archives are gone

	Verified record.ID `cbor:"3,keyasint,omitzero"` // the archive to which Damaged applies
	Damaged  bool      `cbor:"4,keyasint,omitempty"`
}

func (*UpdateHomeArchives) kind() kind { return kindUpdateHomeArchives }

func (c *UpdateHomeArchives) validate() error {
	if c.Deleted == 0 && c.Verified.IsZero() {
		return fault.New(fault.Invalid, "invalid update: must name a discard or an archive")
	}
	return c.ID.Validate()
}

func (c *UpdateHomeArchives) apply(t *tx) Outcome {
	f := t.files(c.ID)
	deleted := c.Deleted != 0 && c.Deleted == f.Discarded
	verified := !c.Verified.IsZero() && c.Verified == f.Archive.ID
	if deleted {
		f.Discarded = 0
	}
	if verified {
		f.Archive.Damaged = c.Damaged
	}
	if deleted || verified {
		t.saveFiles(f.Node, &f)
	}
	return accept()
}

func (*UpdateHomeArchives) rejections() []rejection { return nil }

// mayHaveArchives reports whether the destination can have archives of f. The record does not name an archive whose
// upload a crash has interrupted, or that was stored after the point to which the cluster was restored.
func (t *tx) mayHaveArchives(f *record.Files) bool {
	if !f.Archive.ID.IsZero() {
		return true
	}
	if !f.Home || t.meta.ClusterVersion < HomeArchivesSince {
		return false
	}
	_, destination := t.archive()
	return destination.Backup != nil
}
