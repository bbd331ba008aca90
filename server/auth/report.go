package auth

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A Report is what may be shown of the key ring. It holds no secret.
type Report struct {
	Keys      []KeyReport  // the newest last; none before Ready
	SealedFor []seal.KeyID // root keys
	Head      []byte       // for seal.Ring.OpensHead; nil if it is sealed for one key file
	Kit       seal.KeyID   // that was verified last
	Verified  record.LogTime

	// Replaced is closed when there is a newer report.
	Replaced <-chan struct{}
}

// A KeyReport is one generation of the ring.
type KeyReport struct {
	ID                     uint32
	Created, Used, Retired record.LogTime // 0: not yet
}

// Report is of the ring that this node has read last.
func (k *KeyRing) Report() Report {
	known := k.keys.Load()
	if known == nil {
		return Report{Replaced: k.loaded}
	}
	return known.report
}

// Openers are the root keys that this node opens the ring with.
func (k *KeyRing) Openers() []seal.KeyID { return k.root.Load().Openers() }

func reportOf(r ring, sealed []byte, replaced <-chan struct{}) Report {
	report := Report{Head: seal.ValueHead(sealed), Replaced: replaced}
	report.SealedFor, _ = seal.SealedFor(sealed) // it has opened
	for _, key := range r.Keys {
		report.Keys = append(report.Keys, KeyReport{key.ID, key.Created, key.Used, key.Retired})
	}
	if len(r.Kit) == len(report.Kit) {
		report.Kit, report.Verified = seal.KeyID(r.Kit), r.Verified
	}
	return report
}

// NoteKit notes that actor has found the recovery kit of that id to open what the cluster holds. It works on
// every node.
func (r *Rotation) NoteKit(ctx context.Context, actor record.Principal, kit seal.KeyID) (raftnode.Receipt, error) {
	return r.change(ctx, actor, "kit verified", func(opened *ring, stored record.KeyRing, now record.LogTime) error {
		if ids, _ := seal.SealedFor(stored.Sealed); !seal.IsForAll(stored.Sealed) || !slices.Contains(ids, kit) {
			return fault.New(fault.Precondition, "the key ring is not sealed for kit %v", kit).
				WithHint("name its public half as keys.recovery_file on every node, and restart them one by one")
		}
		opened.Kit, opened.Verified = kit[:], now
		return nil
	})
}
