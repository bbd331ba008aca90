package fsm

import (
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// This file tracks who owns and who presents each verified email address.

// claimAddress makes u the owner of an address that has no owner. The caller must save u.
func (t *tx) claimAddress(u *record.User, h record.Hash) {
	if t.address(h) == nil && len(u.Addresses) < record.MaxUserAddresses {
		u.Addresses = append(u.Addresses, h)
		addresses.put(t, nil, &record.Address{Hash: h, Owner: u.Principal})
	}
}

// addHolder records that p presents an address, if another user owns it.
func (t *tx) addHolder(p record.Principal, h record.Hash) {
	a := t.address(h)
	if a == nil || a.Owner == p || slices.Contains(a.Others, p) && !slices.Contains(a.Renamed, p) {
		return
	}
	if dropHolders(a, p); len(a.Others) == record.MaxAddressHolders {
		dropHolders(a, a.Others[0])
	}
	a.Others = append(a.Others, p)
	addresses.put(t, nil, a)
}

func dropHolders(a *record.Address, holders ...record.Principal) {
	dropped := func(p record.Principal) bool { return slices.Contains(holders, p) }
	a.Others, a.Renamed = slices.DeleteFunc(a.Others, dropped), slices.DeleteFunc(slices.Clone(a.Renamed), dropped)
}

// markRenamed records that p no longer presents an address. p remains a holder, so that a rename does
// not lift a block that is in force.
func (t *tx) markRenamed(p record.Principal, h record.Hash) {
	if a := t.address(h); a != nil && slices.Contains(a.Others, p) && !slices.Contains(a.Renamed, p) {
		a.Renamed = append(a.Renamed, p)
		addresses.put(t, nil, a)
	}
}

// removeHolder reverses addHolder. email can be empty.
func (t *tx) removeHolder(p record.Principal, email string) {
	if a := t.address(record.AddressOf(p.Issuer, email)); a != nil && slices.Contains(a.Others, p) {
		dropHolders(a, p)
		addresses.put(t, nil, a)
	}
}

// removeRenamedHolders prepares a block of subject, unless its address is already blocked. others
// includes the subject under the other IDs of its issuer.
func (t *tx) removeRenamedHolders(subject string, others []string) {
	blocked, _ := record.ParseSubject(subject)
	if blocked.Kind != record.SubjectEmail {
		return
	}
	var hashes []record.Hash
	for _, text := range append([]string{subject}, others...) {
		if s, _ := record.ParseSubject(text); s.Kind == blocked.Kind && s.Name == blocked.Name {
			if b := blocks.get(t, tableBlock.textKey(t.scope, text)); b != nil && (b.Until == 0 || b.Until > t.date()) {
				return
			}
			hashes = append(hashes, s.Address())
		}
	}
	for _, h := range hashes {
		if a := t.address(h); a != nil && len(a.Renamed) > 0 {
			dropHolders(a, a.Renamed...)
			addresses.put(t, nil, a)
		}
	}
}

// moveAddress gives an address to another owner, or to nobody if to is the zero Principal. The
// tokens that the former owner already has do not claim it again.
func (t *tx) moveAddress(h record.Hash, to record.Principal) {
	old := t.address(h)
	if old != nil {
		addresses.remove(t, old)
		u := t.userOrNew(old.Owner)
		u.Addresses, u.Released = slices.DeleteFunc(u.Addresses, func(own record.Hash) bool { return own == h }), true
		if record.AddressOf(u.Principal.Issuer, u.Identity.Email) == h {
			u.Identity.Status, u.Identity.Issued = record.EmailUnverified, max(u.Identity.Issued, t.now)
		}
		t.saveUser(u)
	}
	if to != (record.Principal{}) {
		u := t.userOrNew(to)
		t.claimAddress(u, h)
		t.saveUser(u)
	}
	t.copyHolders(cmp.Or(old, new(record.Address)))
}

// copyHolders adds the holders in from to the stored record of its address.
func (t *tx) copyHolders(from *record.Address) {
	for _, p := range from.Others {
		if t.addHolder(p, from.Hash); slices.Contains(from.Renamed, p) {
			t.markRenamed(p, from.Hash)
		}
	}
}
