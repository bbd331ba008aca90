package rootkey

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// An Entry is one root key of a node.
type Entry struct {
	Name  string // name in the configuration
	Kind  string // file, pkcs11, vault or program
	Where string // human-readable location

	keys []seal.Key // for a key file, latest first
	root *seal.Root // for all other kinds
}

// File returns an Entry for the key file at path.
func File(name, path string) (Entry, error) {
	ring, err := seal.LoadRing(path)
	return Entry{Name: name, Kind: "file", Where: path, keys: ring.Keys()}, err
}

// Outside returns an Entry for a key accessed through w. The key's ID is derived from kind and
// which, so which must identify the key the same way on every node.
func Outside(name, kind, which string, w seal.Wrapper) Entry {
	return Entry{Name: name, Kind: kind, Where: which, root: seal.NewRoot(kind+":"+which, w)}
}

// ID returns the key ID under which new data is sealed.
func (e Entry) ID() seal.KeyID {
	if e.root != nil {
		return e.root.ID()
	}
	return e.keys[0].ID()
}

// Keys returns the keys of a key file, latest first.
func (e Entry) Keys() []seal.Key { return e.keys }

// Root returns the key in a hardware token or a KMS, or nil for a key file.
func (e Entry) Root() *seal.Root { return e.root }

// Probe returns an error if the node could not use e at its next start.
func (e Entry) Probe(ctx context.Context) error {
	if e.root != nil {
		return e.root.Probe(ctx)
	}
	now, err := seal.LoadRing(e.Where)
	if fault.Of(err) == fault.NotFound || err == nil && !now.Has(e.ID()) {
		return fault.New(fault.NotFound, "key file %s no longer contains key %v", e.Where, e.ID()).
			WithHint("restore the key from your copy before this node restarts")
	}
	return err
}

// A Set holds the root keys of a node and the public half of its recovery kit.
type Set struct {
	Entries []Entry
	Kit     *seal.PublicKit // nil if no kit is configured
}

// Ring returns a ring that seals for all keys in s and opens with any entry.
func (s Set) Ring() (r seal.Ring) {
	for _, e := range s.Entries {
		if e.root != nil {
			r = r.WithRoot(e.root)
		} else {
			r = r.WithFile(e.keys...)
		}
	}
	if s.Kit != nil {
		r = r.WithKit(*s.Kit)
	}
	return r
}

// Reread returns a copy of s with its key files reloaded. A missing file retains its keys, so that it
// does not hide a new key in another file.
func (s Set) Reread() (Set, error) {
	s.Entries = slices.Clone(s.Entries)
	for i, e := range s.Entries {
		if e.root != nil {
			continue
		}
		switch now, err := File(e.Name, e.Where); {
		case err == nil:
			s.Entries[i] = now
		case fault.Of(err) != fault.NotFound:
			return Set{}, err
		}
	}
	return s, nil
}
