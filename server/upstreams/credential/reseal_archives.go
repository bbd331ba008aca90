package credential

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// resealBatch is the number of archive keys in one command.
const resealBatch = 100

// resealArchiveKeys seals the key of each home's latest archive with the current key. The archives do not change. A key
// that cannot be decrypted is left unchanged, and the next backup replaces its archive.
func (c *Credentials) resealArchiveKeys(ctx context.Context, term raftnode.Term, view *fsm.View) error {
	var batch []fsm.ResealedArchive
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return err
		}
		key, err := c.renewed(record.PurposeHomeArchive, f.ArchiveBinding(), f.Archive.Key)
		if err != nil {
			c.c.Logger.Error("cannot decrypt the key of a home's archive to reseal it", "upstream", f.ID.Alias, "home", f.ID.Owner(), "err", err)
			continue
		}
		if key == nil {
			continue
		}
		batch = append(batch, fsm.ResealedArchive{Home: f.ID, Archive: f.Archive.ID, Key: key})
		if len(batch) < resealBatch {
			continue
		}
		if err := c.proposeArchiveKeys(ctx, term, batch); err != nil {
			return err
		}
		batch = nil
	}
	return c.proposeArchiveKeys(ctx, term, batch)
}

func (c *Credentials) proposeArchiveKeys(ctx context.Context, term raftnode.Term, batch []fsm.ResealedArchive) error {
	if len(batch) == 0 {
		return nil
	}
	command := &fsm.ResealHomeArchives{Archives: batch}
	_, err := c.replica.Propose(ctx, raftnode.Request{Actor: c.c.Actor, Command: command, Term: uint64(term)})
	return err
}
