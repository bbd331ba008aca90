package keyring

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A Report describes the key ring for display. It contains no secrets.
type Report struct {
	Keys      []KeyReport  // oldest first; empty until the keys are loaded
	SealedFor []seal.KeyID // root keys
	Head      []byte       // for seal.Ring.OpensHead; nil if sealed for a single key file
	Kit       seal.KeyID   // most recently verified recovery kit
	Verified  record.LogTime

	// Replaced is closed when a newer report is available.
	Replaced <-chan struct{}
}

// A KeyReport describes one key generation in the ring.
type KeyReport struct {
	ID                     uint32
	Created, Used, Retired record.LogTime // 0 if it has not happened yet
}

// Report describes the key ring that this node loaded most recently.
func (k *KeyRing) Report() Report {
	known := k.keys.Load()
	if known == nil {
		return Report{Replaced: k.loaded}
	}
	return known.report
}

// Openers returns the IDs of the root keys that this node can open the key ring with.
func (k *KeyRing) Openers() []seal.KeyID { return k.root.Load().Openers() }

func reportOf(r ring, sealed []byte, replaced <-chan struct{}) Report {
	report := Report{Head: seal.ValueHead(sealed), Replaced: replaced}
	report.SealedFor, _ = seal.SealedFor(sealed) // cannot fail: the ring was already opened
	for _, key := range r.Keys {
		report.Keys = append(report.Keys, KeyReport{key.ID, key.Created, key.Used, key.Retired})
	}
	if len(r.Kit) == len(report.Kit) {
		report.Kit, report.Verified = seal.KeyID(r.Kit), r.Verified
	}
	return report
}

// NoteKit records that actor verified that the given recovery kit opens the cluster's data. It can
// be called on any node.
func (r *Rotation) NoteKit(ctx context.Context, actor record.Principal, kit seal.KeyID) (raftnode.Receipt, error) {
	return r.change(ctx, actor, "kit verified", func(opened *ring, stored record.KeyRing, now record.LogTime) error {
		if ids, _ := seal.SealedFor(stored.Sealed); !seal.IsForAll(stored.Sealed) || !slices.Contains(ids, kit) {
			return fault.New(fault.Precondition, "the key ring is not sealed for kit %v", kit).
				WithStep(fault.StepConfigure).
				WithHint("set keys.recovery_file to the kit's public key on every node, and do a rolling restart")
		}
		opened.Kit, opened.Verified = kit[:], now
		return nil
	})
}
