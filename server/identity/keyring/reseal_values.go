package keyring

import (
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// ValueResealer returns a function for fsm.Merge.Reseal that opens key rings with the root keys. The
// function is not safe for concurrent use.
func ValueResealer(root seal.Ring) func(from, to record.KeyRing, purpose, boundTo string, sealed []byte) ([]byte, error) {
	opened := make(map[string]func() (*keys, error)) // opening a ring can take a request to a key service
	open := func(stored record.KeyRing) (*keys, error) {
		if opened[string(stored.Sealed)] == nil {
			opened[string(stored.Sealed)] = sync.OnceValues(func() (*keys, error) {
				content, err := openRing(root, stored)
				if err != nil {
					return nil, err
				}
				return newKeys(content, stored.Revision)
			})
		}
		return opened[string(stored.Sealed)]()
	}
	return func(from, to record.KeyRing, purpose, boundTo string, sealed []byte) ([]byte, error) {
		target, err := open(to)
		if err != nil {
			return nil, err
		}
		if _, err := target.opening.Open(purpose, []byte(boundTo), sealed); err == nil {
			return sealed, nil
		}
		source, err := open(from)
		if err != nil {
			return nil, err
		}
		plain, err := source.opening.Open(purpose, []byte(boundTo), sealed)
		if err != nil {
			return nil, err
		}
		return target.sealing.Seal(purpose, []byte(boundTo), plain)
	}
}
