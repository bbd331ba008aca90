package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// Backups manages one cluster's backups in one destination. Its methods are safe for concurrent
// use, including from several nodes.
type Backups struct {
	Store   blob.Store
	Cluster record.ID
	Policy  seal.Policy // seals new backups; its ring opens existing ones

	// PartBytes is the number of state bytes in each part of a backup. Each part is one upload.
	// Zero means 256 MiB.
	PartBytes int64
}

// A Backup is a manifest together with its hold and its latest check.
type Backup struct {
	Manifest
	Hold    *Hold  // nil if not held
	Checked *Check // latest check; nil if never checked
	Damage  error  // set if the manifest fails verification; only ID and Created are then known
	Beside  Beside // corruption in Hold or Checked; the backup itself is unaffected
}

// Beside holds the errors from reading a backup's hold and check objects. A field is nil unless its
// object is corrupt.
type Beside struct{ Hold, Checked error }

// Err returns the joined errors.
func (b Beside) Err() error { return errors.Join(b.Hold, b.Checked) }

// Spoilt yields the name of each corrupt metadata object of b, with an error that describes the
// problem and its impact. It does not cover the state files.
func (b Backup) Spoilt() iter.Seq2[string, error] {
	return func(yield func(object string, err error) bool) {
		for _, o := range []struct {
			kind string
			err  error
		}{{manifests, b.Damage}, {holds, b.Beside.Hold}, {checks, b.Beside.Checked}} {
			if o.err != nil && !yield(namePrefix(b.State.Cluster, o.kind)+b.ID+jsonSuffix, o.err) {
				return
			}
		}
	}
}

// Good reports whether b is expected to restore: its manifest is intact and its latest check, if
// any, passed.
func (b Backup) Good() bool { return b.Damage == nil && (b.Checked == nil || b.Checked.Passed()) }

// A Hold protects a backup from pruning indefinitely.
type Hold struct {
	Backup string    `json:"backup"` // backup ID; set when the hold is written
	Reason string    `json:"reason"`
	By     string    `json:"by"`
	Since  time.Time `json:"since"`
}

func (b Backups) object(kind, id string) string {
	return namePrefix(b.Cluster, kind) + id + jsonSuffix
}

// get reads and decodes a small object into v.
func (b Backups) get(ctx context.Context, name string, v any) error {
	data, err := blob.ReadAll(ctx, b.Store, name, maxManifestBytes)
	if fault.Of(err) == fault.TooLarge {
		err = fault.New(fault.Integrity, "it is too large")
	}
	if err == nil {
		err = decode(data, v)
	}
	if k := fault.Of(err); k == fault.Integrity || k == fault.Unsupported {
		return fault.New(k, "%s in %s is damaged: %v", name, b.Store, err).WithHint(hintUseAnother)
	}
	return err
}

func (b Backups) put(ctx context.Context, name string, v any, when blob.Condition) error {
	data, err := encode(v)
	if err != nil {
		return err
	}
	err = b.Store.Put(ctx, name, bytes.NewReader(data), when)
	if fault.Of(err) != fault.Conflict {
		return err
	}
	// The conflict may be with our own write, if a request succeeded but its response was lost.
	there, readErr := blob.ReadAll(ctx, b.Store, name, maxManifestBytes)
	if readErr != nil || !bytes.Equal(there, data) {
		return err
	}
	return nil
}

// manifest reads and verifies the manifest of a backup.
func (b Backups) manifest(ctx context.Context, id string) (m Manifest, err error) {
	name := b.object(manifests, id)
	if err := b.get(ctx, name, &m); err != nil {
		return m, err
	}
	if err := m.Validate(); err != nil {
		return m, fault.New(fault.Integrity, "%s in %s is damaged: %v", name, b.Store, err).WithHint(hintUseAnother)
	}
	if m.ID != id || m.State.Cluster != b.Cluster {
		return m, fault.New(fault.Integrity, "%s in %s is damaged: it describes backup %s of cluster %s", name, b.Store, m.ID, m.State.Cluster).WithHint(hintUseAnother)
	}
	return m, nil
}

// Show returns the backup with the given ID. If the manifest is corrupt, Show returns the backup
// with Damage set.
func (b Backups) Show(ctx context.Context, id string) (Backup, error) {
	if err := ValidID(id); err != nil {
		return Backup{}, err
	}
	m, err := b.manifest(ctx, id)
	switch fault.Of(err) {
	case 0:
	case fault.NotFound:
		return Backup{}, fault.New(fault.NotFound, "backup %[2]s not found in %[1]s", b.Store, id).WithHint("run `mcpraft backup ls` to list the backups")
	case fault.Integrity, fault.Unsupported:
		created, _ := parseID(id)
		m = Manifest{ID: id, Created: created, State: State{Cluster: b.Cluster}}
	default:
		return Backup{}, err
	}
	backup := Backup{Manifest: m, Damage: err}
	hold, spoiltHold, err := optional(ctx, b, holds, id, func(h Hold) string { return h.Backup })
	if err != nil {
		return Backup{}, err
	}
	check, spoiltCheck, err := optional(ctx, b, checks, id, func(c Check) string { return c.Backup })
	if err != nil {
		return Backup{}, err
	}
	backup.Hold, backup.Checked = hold, check
	if spoiltHold != nil {
		backup.Hold = new(Hold) // a corrupt hold still protects the backup
		backup.Beside.Hold = fault.New(fault.Integrity, "%v; the backup is still held, but the hold's author and reason are lost", spoiltHold).
			WithHint("run `mcpraft backup hold %s` to record the hold again", id)
	}
	if spoiltCheck != nil {
		backup.Beside.Checked = fault.New(fault.Integrity, "%v; the result of the backup's latest verification is lost", spoiltCheck).
			WithHint("run `mcpraft backup verify %s` to verify it again", id)
	}
	return backup, nil
}

// optional reads an object that may not exist. If the object cannot be decoded or belongs to
// another backup, the error is returned as spoilt.
func optional[T any](ctx context.Context, b Backups, kind, id string, about func(T) string) (v *T, spoilt, err error) {
	v = new(T)
	name := b.object(kind, id)
	err = b.get(ctx, name, v)
	switch fault.Of(err) {
	case 0:
		if other := about(*v); other != id {
			return nil, fault.New(fault.Integrity, "%s in %s is damaged: it refers to backup %s", name, b.Store, other), nil
		}
		return v, nil, nil
	case fault.NotFound:
		return nil, nil, nil
	case fault.Integrity, fault.Unsupported:
		return nil, err, nil
	}
	return nil, nil, err
}

// List returns all backups, oldest first, including corrupt ones.
func (b Backups) List(ctx context.Context) ([]Backup, error) {
	var list []Backup
	for id, err := range b.ids(ctx, manifests) {
		if err != nil {
			return nil, err
		}
		backup, err := b.Show(ctx, id)
		if fault.Of(err) == fault.NotFound {
			continue // pruned concurrently, or the listing is stale
		}
		if err != nil {
			return nil, err
		}
		list = append(list, backup)
	}
	correctCreated(list)
	slices.SortStableFunc(list, func(x, y Backup) int {
		return cmp.Or(x.Created.Compare(y.Created), compareIDs(x.ID, y.ID))
	})
	return list, nil
}

// ids yields the IDs of the backups that have an object of the given kind.
func (b Backups) ids(ctx context.Context, kind string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		prefix := namePrefix(b.Cluster, kind)
		for info, err := range b.Store.List(ctx, prefix, "") {
			if err != nil {
				yield("", err)
				return
			}
			id, isJSON := strings.CutSuffix(strings.TrimPrefix(info.Name, prefix), jsonSuffix)
			if _, ok := parseID(id); isJSON && ok && !yield(id, nil) {
				return
			}
		}
	}
}

// Hold protects a backup from pruning until Release is called, regardless of retention.
func (b Backups) Hold(ctx context.Context, id string, h Hold) error {
	if _, err := b.Show(ctx, id); err != nil {
		return err
	}
	h.Backup = id
	return b.put(ctx, b.object(holds, id), h, blob.Replace)
}

// Release removes a hold. It succeeds even if there is no hold.
func (b Backups) Release(ctx context.Context, id string) error {
	if err := ValidID(id); err != nil {
		return err
	}
	return b.Store.Delete(ctx, b.object(holds, id))
}
