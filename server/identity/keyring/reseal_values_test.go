package keyring

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func TestAValueIsResealedForAnotherKeyRing(t *testing.T) {
	key, _ := seal.NewKey()
	root := seal.NewRing(key)
	create := func() (record.KeyRing, *keys) {
		stored, _ := NewRing(root, 1)
		content, _ := openRing(root, stored)
		known, err := newKeys(content, 1)
		if err != nil {
			t.Fatal(err)
		}
		return stored, known
	}
	from, source := create()
	to, target := create()
	sealed, _ := source.sealing.Seal(record.PurposeConnection, []byte("crm"), []byte("token"))
	resealed, err := ValueResealer(root)(from, to, record.PurposeConnection, "crm", sealed)
	if plain, _ := target.opening.Open(record.PurposeConnection, []byte("crm"), resealed); err != nil || string(plain) != "token" {
		t.Errorf("got %q, %v", plain, err)
	}
	if _, err := ValueResealer(seal.Ring{})(from, to, record.PurposeConnection, "crm", sealed); err == nil {
		t.Error("a value was resealed without a root key")
	}
}
