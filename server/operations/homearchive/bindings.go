package homearchive

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
)

// bindingsPage is the number of bindings that a pass holds in memory.
const bindingsPage = 1000

func keyOf(id record.FilesID) string { return fsm.FilesKey(id.Alias, id.Owner()) }

// canArchive reports whether the cluster's version can record archives.
func (a *Archiver) canArchive() bool { return a.node.Meta().ClusterVersion >= fsm.HomeArchivesSince }

// binding returns the binding of a home from the local replica. The result has the ID also after an error.
func (a *Archiver) binding(ctx context.Context, id record.FilesID) (record.Files, error) {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.Files{ID: id}, err
	}
	defer view.Close()
	f, err := view.Files(0, id.Alias, id.Owner())
	f.ID = id
	return f, err
}

// forEachHome calls visit for each home on this node, in the given number of goroutines. mode applies to the first
// read. It holds no view during a visit.
func (a *Archiver) forEachHome(ctx context.Context, mode raftnode.ReadMode, workers int, visit func(record.Files)) error {
	behind := ""
	for ctx.Err() == nil {
		page, err := a.homesBehind(ctx, mode, behind)
		if err != nil {
			return err
		}
		forEach(page, workers, visit)
		if len(page) < bindingsPage {
			break
		}
		behind = keyOf(page[len(page)-1].ID)
		mode = raftnode.Any
	}
	return ctx.Err()
}

// homesBehind returns the next page of the homes on this node. behind is a fsm.FilesKey.
func (a *Archiver) homesBehind(ctx context.Context, mode raftnode.ReadMode, behind string) ([]record.Files, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	var page []record.Files
	for f, err := range view.AllFiles(0, "", behind) {
		if err != nil {
			return nil, err
		}
		if f.Home && f.Node == a.c.Self {
			page = append(page, f)
		}
		if len(page) == bindingsPage {
			break
		}
	}
	return page, nil
}

// forEach calls visit for each item, in the given number of goroutines.
func forEach[T any](items []T, workers int, visit func(T)) {
	queue := make(chan T, len(items))
	for _, item := range items {
		queue <- item
	}
	close(queue)
	var crew supervise.Crew
	for range min(workers, len(items)) {
		crew.Go(func() {
			for item := range queue {
				visit(item)
			}
		})
	}
	crew.Wait()
}
