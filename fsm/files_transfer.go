package fsm

import (
	"reflect"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// HomeArchivesSince is the cluster version from which nodes move, archive and restore homes.
const HomeArchivesSince = 9

// BeginTransfer records that a home is being copied to another node. No process starts in it until EndTransfer, so a
// node that restarts during the copy cannot add a write that the copy lacks. It replaces an earlier transfer.
type BeginTransfer struct {
	ID       record.FilesID      `cbor:"1,keyasint"`
	From     string              `cbor:"2,keyasint"`
	Transfer record.HomeTransfer `cbor:"3,keyasint"`
}

func (*BeginTransfer) kind() kind { return kindBeginTransfer }

func (c *BeginTransfer) validate() error {
	movesNowhere := c.Transfer.Archive.IsZero() && c.From == c.Transfer.To
	if c.Transfer.ID.IsZero() || movesNowhere {
		return fault.New(fault.Invalid, "invalid transfer: must have an ID, and an archive or another node")
	}
	if err := record.ValidNode(c.From); err != nil {
		return err
	}
	return c.ID.Validate()
}

func (c *BeginTransfer) apply(t *tx) Outcome {
	f := t.files(c.ID)
	if f.Node != c.From || !f.Home {
		return reject(fault.Precondition, "the home at upstream %s is no longer on node %s", quote(c.ID.Alias), c.From)
	}
	if !c.Transfer.Archive.IsZero() && c.Transfer.Archive != f.Archive.ID {
		return reject(fault.Precondition, "the home at upstream %s has a later archive", quote(c.ID.Alias))
	}
	if t.member(c.Transfer.To) == nil {
		return reject(fault.NotFound, "node %s is not a member", quote(c.Transfer.To))
	}
	f.Transfer = c.Transfer
	t.saveFiles(f.Node, &f)
	return accept()
}

func (*BeginTransfer) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "the home is not on From, or has another archive"},
		{fault.NotFound, "the target is not a member"},
	}
}

// EndTransfer binds a home to the node that has its complete copy, or cancels the transfer. After a move, the former
// node deletes the home. After a restore from an archive, that node retains the home, which can be newer.
type EndTransfer struct {
	ID       record.FilesID `cbor:"1,keyasint"`
	Transfer record.ID      `cbor:"2,keyasint"`
	Cancel   bool           `cbor:"3,keyasint,omitempty"`
}

func (*EndTransfer) kind() kind { return kindEndTransfer }

func (c *EndTransfer) validate() error {
	if c.Transfer.IsZero() {
		return fault.New(fault.Invalid, "invalid transfer: must have an ID")
	}
	return c.ID.Validate()
}

func (c *EndTransfer) apply(t *tx) Outcome {
	f := t.files(c.ID)
	transfer := f.Transfer
	if transfer.ID != c.Transfer {
		return reject(fault.Precondition, "the transfer of the home at upstream %s has ended", quote(c.ID.Alias))
	}
	f.Transfer = record.HomeTransfer{}
	if c.Cancel {
		t.action = ""
		t.saveFiles(f.Node, &f)
		return accept()
	}
	if t.member(transfer.To) == nil {
		return reject(fault.NotFound, "node %s is not a member", quote(transfer.To))
	}
	from := f.Node
	isMove := transfer.Archive.IsZero()
	f.Former = withFormer(f.Former, record.FormerFiles{Node: from, At: t.now, Sent: isMove, Retained: !isMove})
	f.Former = withoutFormer(f.Former, transfer.To)
	f.Node = transfer.To
	f.Since = t.now
	f.Recovered = record.HomeRecovery{}
	t.saveFiles(from, &f)
	return accept()
}

func (*EndTransfer) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "the transfer has ended, or another transfer has replaced it"},
		{fault.NotFound, "the target is not a member"},
	}
}

// DiscardCopy makes a node delete a copy of files that it does not serve.
type DiscardCopy struct {
	ID   record.FilesID `cbor:"1,keyasint"`
	Node string         `cbor:"2,keyasint"`
}

func (*DiscardCopy) kind() kind { return kindDiscardCopy }

func (c *DiscardCopy) validate() error {
	if err := record.ValidNode(c.Node); err != nil {
		return err
	}
	return c.ID.Validate()
}

func (c *DiscardCopy) apply(t *tx) Outcome {
	f := t.files(c.ID)
	if f.Node == c.Node || f.Transfer.To == c.Node {
		return reject(fault.Precondition, "node %s now serves the files of upstream %s", c.Node, quote(c.ID.Alias))
	}
	f.Former = withFormer(f.Former, record.FormerFiles{Node: c.Node, At: t.now})
	t.saveFiles(f.Node, &f)
	return accept()
}

func (*DiscardCopy) rejections() []rejection {
	return []rejection{{fault.Precondition, "the node serves the files, or is receiving them"}}
}

// namesArchiveOrTransfer reports whether an older command has a field that needs HomeArchivesSince.
func namesArchiveOrTransfer(p *Proposal) bool {
	switch c := p.Command.(type) {
	case *ClearFiles:
		return c.Former.FollowsTransfer()
	case *BindFiles:
		f := &c.Files
		hasState := f.Created != 0 || f.Discarded != 0 || !f.Recovered.IsZero() || f.Transfer != record.HomeTransfer{}
		wasTransferred := slices.ContainsFunc(f.Former, record.FormerFiles.FollowsTransfer)
		return hasState || wasTransferred || !reflect.ValueOf(f.Archive).IsZero()
	}
	return false
}
