package seal

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// MaxRecipients is how many keys an object can be for, and so how many key files,
// roots and kits a ring can have.
const MaxRecipients = 16

// A Ring is who can open what is sealed: the keys of key files, root keys in tokens
// and KMSs, recovery kits. It writes for the newest key of each file, for each root
// and each kit, and reads with any. The zero Ring has no keys. A Ring does not change
// and may be used from many goroutines.
type Ring struct {
	files [][]Key // each not empty, the newest key first
	roots []*Root
	kits  []PublicKit

	// These only open.
	secret *Kit
	spare  *Ring
	grants []byte // keys of single values, one after the other
}

// WithFile is r with the keys of one more key file.
func (r Ring) WithFile(keys ...Key) Ring { return r.with(keys) }

// WithRoot is r with a key in a token or a KMS.
func (r Ring) WithRoot(root *Root) Ring {
	r.roots = append(slices.Clip(r.roots), root)
	return r
}

// WithKit is r that seals for a recovery kit, too.
func (r Ring) WithKit(kit PublicKit) Ring {
	r.kits = append(slices.Clip(r.kits), kit)
	return r
}

// OpeningKit is r that also opens what was sealed for a kit; nil adds nothing.
func (r Ring) OpeningKit(kit *Kit) Ring {
	r.secret = cmp.Or(kit, r.secret)
	return r
}

// Opening is r that also opens what the keys of other open, and seals for none of them.
func (r Ring) Opening(other Ring) Ring {
	if r.spare != nil {
		other = r.spare.Opening(other)
	}
	r.spare = &other
	return r
}

// Kits are the recovery kits that r seals for.
func (r Ring) Kits() []PublicKit { return slices.Clone(r.kits) }

// Has reports whether r can be asked to open what was sealed for id.
func (r Ring) Has(id KeyID) bool {
	_, found := r.Find(id)
	return found || r.opener(id) != nil
}

// Wanted are the ids that r is to seal for. It asks nobody.
func (r Ring) Wanted() []KeyID { return r.ids(func(*Root) bool { return true }) }

// Answering are the ids that r seals for now: Wanted without the roots that have never answered.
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

// Openers are the ids of all that r opens with.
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

// SameKeys reports whether two lists have the same ids, in any order.
func SameKeys(a, b []KeyID) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id KeyID) bool { return !slices.Contains(b, id) })
}

// NewRing is the ring of one file with these keys.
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

// LoadRing reads key files, in the order of their importance: the first is the
// one for small values. All mistakes are reported at once.
func LoadRing(paths ...string) (Ring, error) {
	if len(paths) > MaxRecipients {
		return Ring{}, fault.New(fault.Invalid, "%d key files were given, the limit is %d", len(paths), MaxRecipients)
	}
	var r Ring
	var errs []error
	for _, path := range paths {
		keys, err := ReadKeyFile(path)
		if errors.Is(err, os.ErrNotExist) {
			err = fault.New(fault.NotFound, "key file %s does not exist", path).WithHint("make one with `mcpraft keys generate`, or restore your copy of it")
		}
		errs = append(errs, err)
		r = r.with(keys)
	}
	return r, errors.Join(errs...)
}

// Empty reports whether r has no keys to seal for; a kit alone is none.
func (r Ring) Empty() bool { return len(r.files) == 0 && len(r.roots) == 0 }

// Newest is the key that small values are sealed by: the newest of the first file.
func (r Ring) Newest() (Key, error) {
	if len(r.files) == 0 {
		return Key{}, fault.New(fault.Invalid, "there is no key to encrypt with").WithHint("name a key file in the configuration")
	}
	return r.files[0][0], nil
}

// Recipients is the newest key of each file, without repetition: the keys that
// objects are written for.
func (r Ring) Recipients() []Key {
	var list []Key
	for _, file := range r.files {
		if !slices.ContainsFunc(list, func(k Key) bool { return k.id == file[0].id }) {
			list = append(list, file[0])
		}
	}
	return list
}

// Find is the key of that id.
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

// Keys is every key, file by file, the newest first.
func (r Ring) Keys() []Key { return slices.Concat(r.files...) }

// noKey says that none of ids is in r.
func (r Ring) noKey(ids ...KeyID) error {
	return fault.New(fault.Forbidden, "none of the given keys %v opens this; it was sealed for %v", r.Openers(), ids).
		WithHint("give the key file that holds one of these ids; a restore also takes the recovery kit, by --kit").WithDetail("keys", joinIDs(ids))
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
