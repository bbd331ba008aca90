package rootkey

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
)

// An Entry is one root key of a node.
type Entry struct {
	Name  string // in the configuration
	Kind  string // file, pkcs11, vault or program
	Where string // for people

	keys []seal.Key // of a file, the newest first
	root *seal.Root // of the others
}

// File reads a key file.
func File(name, path string) (Entry, error) {
	ring, err := seal.LoadRing(path)
	return Entry{Name: name, Kind: "file", Where: path, keys: ring.Keys()}, err
}

// Outside is a key behind w. which says what key it is, alike on every node: its id is made of kind and which.
func Outside(name, kind, which string, w seal.Wrapper) Entry {
	return Entry{Name: name, Kind: kind, Where: which, root: seal.NewRoot(kind+":"+which, w)}
}

// ID is what new things name it by.
func (e Entry) ID() seal.KeyID {
	if e.root != nil {
		return e.root.ID()
	}
	return e.keys[0].ID()
}

// Keys are those of a file, the newest first.
func (e Entry) Keys() []seal.Key { return e.keys }

// Probe reports why the next start of the node could not use e, or nil.
func (e Entry) Probe(ctx context.Context) error {
	if e.root != nil {
		return e.root.Probe(ctx)
	}
	now, err := seal.LoadRing(e.Where)
	if fault.Of(err) == fault.NotFound || err == nil && !now.Has(e.ID()) {
		return fault.New(fault.NotFound, "key file %s no longer holds key %v", e.Where, e.ID()).
			WithHint("put it back from your copy before this node restarts")
	}
	return err
}

// A Set is the root keys of a node, and the public half of its recovery kit.
type Set struct {
	Entries []Entry
	Kit     *seal.PublicKit // nil: there is none
}

// Ring seals for all of s, and opens with any entry.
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

// Reread is s with its key files as they are by now.
func (s Set) Reread() (_ Set, err error) {
	s.Entries = slices.Clone(s.Entries)
	for i, e := range s.Entries {
		if e.root != nil {
			continue
		}
		if s.Entries[i], err = File(e.Name, e.Where); err != nil {
			return Set{}, err
		}
	}
	return s, nil
}
