package seal

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// MaxRecipients is the maximum number of keys for which an object can be sealed. It therefore
// limits the total number of key files, roots and kits in a ring.
const MaxRecipients = 16

// A Ring is a set of keys: keys from key files, root keys in hardware tokens or KMSs, and recovery
// kits. It seals for the latest key of each file, each root and each kit, and opens with any of its
// keys. The zero Ring has no keys. A Ring is immutable and safe for concurrent use.
type Ring struct {
	files [][]Key // each is nonempty and sorted latest first
	roots []*Root
	kits  []PublicKit

	// The remaining fields are used only for opening.
	secret *Kit
	spare  *Ring
	grants []byte // concatenated keys of individual values
}

// WithFile returns a copy of r with the keys of another key file.
func (r Ring) WithFile(keys ...Key) Ring { return r.with(keys) }

// WithRoot returns a copy of r with a root key added.
func (r Ring) WithRoot(root *Root) Ring {
	r.roots = append(slices.Clip(r.roots), root)
	return r
}

// WithKit returns a copy of r that also seals for a recovery kit.
func (r Ring) WithKit(kit PublicKit) Ring {
	r.kits = append(slices.Clip(r.kits), kit)
	return r
}

// OpeningKit returns a copy of r that also opens data sealed for kit. A nil kit has no effect.
func (r Ring) OpeningKit(kit *Kit) Ring {
	r.secret = cmp.Or(kit, r.secret)
	return r
}

// Opening returns a copy of r that also opens with the keys of other, but does not seal for them.
func (r Ring) Opening(other Ring) Ring {
	if r.spare != nil {
		other = r.spare.Opening(other)
	}
	r.spare = &other
	return r
}

// Roots returns the root keys of r that are in hardware tokens or KMSs.
func (r Ring) Roots() []*Root { return slices.Clone(r.roots) }

// OnlyRoots returns a ring with only the tokens and KMSs of r, including those that r uses only for opening.
func (r Ring) OnlyRoots() Ring {
	only := Ring{roots: r.Roots()}
	if r.spare != nil {
		only.roots = append(only.roots, r.spare.OnlyRoots().roots...)
	}
	return only
}

// Kits returns the recovery kits for which r seals.
func (r Ring) Kits() []PublicKit { return slices.Clone(r.kits) }

// Has reports whether r has a key with the given ID for opening.
func (r Ring) Has(id KeyID) bool {
	_, found := r.Find(id)
	return found || r.opener(id) != nil
}

// Wanted returns the IDs of all keys for which r should seal. It sends no requests.
func (r Ring) Wanted() []KeyID { return r.ids(func(*Root) bool { return true }) }

// Answering returns the IDs for which r can seal now: Wanted, minus the roots that have never
// responded. It may send requests to the roots.
func (r Ring) Answering() []KeyID {
	return r.ids(func(root *Root) bool { _, err := root.envelope(rootPause); return err == nil })
}

func (r Ring) ids(counts func(*Root) bool) (ids []KeyID) {
	for _, k := range r.Recipients() {
		ids = append(ids, k.id)
	}
	for _, root := range r.roots {
		if counts(root) {
			ids = append(ids, root.id)
		}
	}
	for _, kit := range r.kits {
		ids = append(ids, kit.id)
	}
	return ids
}

// Openers returns the IDs of all keys with which r can open data.
func (r Ring) Openers() []KeyID {
	ids := []KeyID{}
	for _, k := range r.Keys() {
		ids = append(ids, k.id)
	}
	for _, root := range r.roots {
		ids = append(ids, root.id)
	}
	if r.secret != nil {
		ids = append(ids, r.secret.public.id)
	}
	if r.spare != nil {
		ids = append(ids, slices.DeleteFunc(r.spare.Openers(), func(id KeyID) bool { return slices.Contains(ids, id) })...)
	}
	return ids
}

// SameKeys reports whether a and b contain the same IDs, in any order and however often.
func SameKeys(a, b []KeyID) bool {
	return !slices.ContainsFunc(slices.Concat(a, b), func(id KeyID) bool { return slices.Contains(a, id) != slices.Contains(b, id) })
}

// NewRing returns a ring that treats keys as a single key file.
func NewRing(keys ...Key) Ring { return Ring{}.with(keys) }

func (r Ring) with(keys []Key) Ring {
	if len(keys) == 0 {
		return r
	}
	keys = slices.SortedFunc(slices.Values(keys), func(a, b Key) int {
		return cmp.Or(b.created.Compare(a.created), bytes.Compare(a.id[:], b.id[:]))
	})
	r.files = append(slices.Clip(r.files), keys)
	return r
}

// LoadRing reads key files in priority order. The first file supplies the key for small values.
// LoadRing reports the errors of all files together.
func LoadRing(paths ...string) (Ring, error) {
	if len(paths) > MaxRecipients {
		return Ring{}, fault.New(fault.Invalid, "%d key files exceed the limit of %d", len(paths), MaxRecipients)
	}
	var r Ring
	var errs []error
	for _, path := range paths {
		keys, err := ReadKeyFile(path)
		if errors.Is(err, os.ErrNotExist) {
			err = fault.New(fault.NotFound, "key file %s does not exist", path).WithHint("create a key file with `mcpraft keys generate`, or restore it from your copy")
		}
		errs = append(errs, err)
		r = r.with(keys)
	}
	return r, errors.Join(errs...)
}

// Empty reports whether r has no keys to seal for. Recovery kits do not count.
func (r Ring) Empty() bool { return len(r.files) == 0 && len(r.roots) == 0 }

// Newest returns the key that seals small values, which is the latest key of the first file.
func (r Ring) Newest() (Key, error) {
	if len(r.files) == 0 {
		return Key{}, fault.New(fault.Invalid, "no encryption key is available").WithHint("set a key file in the configuration")
	}
	return r.files[0][0], nil
}

// Recipients returns the latest key of each file, without duplicates. Objects are sealed for these
// keys.
func (r Ring) Recipients() []Key {
	var list []Key
	for _, file := range r.files {
		if !slices.ContainsFunc(list, func(k Key) bool { return k.id == file[0].id }) {
			list = append(list, file[0])
		}
	}
	return list
}

// Replaced returns the IDs of the keys for which a key file has a later key. Such a key is still a
// recipient if it is the latest key of another file.
func (r Ring) Replaced() (ids []KeyID) {
	for _, file := range r.files {
		for _, k := range file {
			if k.id != file[0].id {
				ids = append(ids, k.id)
			}
		}
	}
	return ids
}

// Find returns the key with the given ID.
func (r Ring) Find(id KeyID) (Key, bool) {
	for _, file := range r.files {
		for _, k := range file {
			if k.id == id {
				return k, true
			}
		}
	}
	if r.spare != nil {
		return r.spare.Find(id)
	}
	return Key{}, false
}

// Keys returns the keys of all files in order, with each file's latest key first.
func (r Ring) Keys() []Key { return slices.Concat(r.files...) }

// noKey returns an error reporting that r has none of the keys in ids.
func (r Ring) noKey(ids ...KeyID) error {
	return fault.New(fault.Forbidden, "cannot decrypt with the available keys %v: the data was sealed for %v", r.Openers(), ids).
		WithHint("provide a key file that contains one of these key IDs; for a restore, you can also pass the recovery kit with --kit").WithDetail("keys", joinIDs(ids))
}

func joinIDs(ids []KeyID) string {
	var b []byte
	for i, id := range ids {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, id.String()...)
	}
	return string(b)
}
