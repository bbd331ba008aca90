package scim

import (
	"bytes"
	"context"
	"hash/maphash"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// maxPending is the number of changed users at which an addressIndex stops following changes.
const maxPending = 10_000

// An addressIndex finds the users of one directory by email address. The first lookup builds it, so it uses no
// memory for a provider that matches users in another way. It can also list a user's former addresses, until it
// has doubled in size and is built again.
type addressIndex struct {
	mu             sync.Mutex // held during a lookup
	seed           maphash.Seed
	users          map[uint64][]record.ID // by the hash of an address in lowercase
	entries, limit int

	pendingMu sync.Mutex
	pending   map[string]bool // the users that changed since the last lookup; nil if the index must be built
}

// changed records a change to the directory of issuer. It does not wait for a lookup.
func (x *addressIndex) changed(issuer string, changes []fsm.Change) {
	x.pendingMu.Lock()
	defer x.pendingMu.Unlock()
	for _, c := range changes {
		if x.pending == nil || c.Kind == fsm.ChangedAll || len(x.pending) == maxPending {
			x.pending = nil
			return
		}
		if of, subject, _ := strings.Cut(c.Key, "\x00"); c.Kind == fsm.ChangedDirectoryUser && of == issuer {
			x.pending[subject] = true
		}
	}
}

// find returns the IDs of the users who can have an address, in order. It reflects every change that this
// replica has applied.
func (x *addressIndex) find(ctx context.Context, d *directory, address string) ([]record.ID, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.pendingMu.Lock()
	pending := x.pending
	x.pending = make(map[string]bool)
	x.pendingMu.Unlock()
	if err := x.update(ctx, d, pending); err != nil {
		x.users = nil
		return nil, err
	}
	ids := slices.Clone(x.users[maphash.String(x.seed, strings.ToLower(address))])
	slices.SortFunc(ids, func(a, b record.ID) int { return bytes.Compare(a[:], b[:]) })
	return ids, nil
}

// update adds the pending users, or builds the index. It opens a view, because that of the request can be older
// than the changes.
func (x *addressIndex) update(ctx context.Context, d *directory, pending map[string]bool) error {
	v, _, err := d.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer v.Close()
	if pending != nil && x.users != nil && x.entries <= x.limit {
		for subject := range pending {
			u, err := v.DirectoryUser(0, record.Principal{Issuer: d.ID, Subject: subject})
			if err != nil {
				return err
			}
			x.add(&u)
		}
		return nil
	}
	x.seed, x.users, x.entries = maphash.MakeSeed(), make(map[uint64][]record.ID), 0
	for u, err := range v.DirectoryUsers(0, d.ID, 0) {
		if err != nil {
			return err
		}
		x.add(&u)
	}
	x.limit = 2*x.entries + maxPending
	return nil
}

func (x *addressIndex) add(u *record.DirectoryUser) {
	for _, e := range u.Names.Emails {
		if key := maphash.String(x.seed, strings.ToLower(e.Value)); !slices.Contains(x.users[key], u.ID) {
			x.users[key], x.entries = append(x.users[key], u.ID), x.entries+1
		}
	}
}

// usersByAddress lists the users who can have an address.
func (q *request) usersByAddress(v *fsm.View, address string) iter.Seq2[record.DirectoryUser, error] {
	ids, err := q.addresses.find(q.ctx, q.directory, address)
	if err != nil {
		return only(record.DirectoryUser{}, err)
	}
	return func(yield func(record.DirectoryUser, error) bool) {
		for _, id := range ids {
			if !yield(v.DirectoryUserByID(0, q.ID, id)) {
				return
			}
		}
	}
}
