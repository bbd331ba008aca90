package keyring

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func TestARestoreDetectsKeysThatALaterRingRejects(t *testing.T) {
	key, _ := seal.NewKey()
	root, now := seal.NewRing(key), record.LogTimeAt(time.Now())
	restored, _ := NewRing(root, now)
	rotate := func(r *ring) { _ = r.add(now); r.Keys[0].Retired, r.Keys[1].Used = now, now }
	for name, c := range map[string]struct {
		edit    func(*ring)
		revoked bool
	}{
		"resealed":            {func(*ring) {}, false},
		"rotated":             {rotate, false},
		"revoked":             {func(r *ring) { _ = r.revoke(now) }, true},
		"revoked and dropped": {func(r *ring) { _ = r.revoke(now); r.Keys = r.Keys[1:] }, true},
		"replaced":            {func(r *ring) { *r, _ = firstRing(now) }, true},
	} {
		content, _ := openRing(root, restored)
		c.edit(&content)
		sealed, _ := sealRing(root, content)
		if got, err := KeyRevoker(root).Revoked(restored, record.KeyRing{Sealed: sealed, Updated: now}); got != c.revoked || err != nil {
			t.Errorf("%s: got %t, %v", name, got, err)
		}
	}
	if _, err := KeyRevoker(seal.Ring{}.Opening(root)).Revoke(restored, now); err == nil {
		t.Error("a key ring was sealed without a root key")
	}
}
