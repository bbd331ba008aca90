package admin

import (
	"context"
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A listing describes how to list records of type R as API values of type T.
type listing[R, T any] struct {
	kind record.PatternKind // the resource kind, for authorization
	size func(*R) int       // estimated size of the converted record, in bytes
	show func(*R) T
	key  func(*R) string         // the pagination cursor
	on   func(*R) record.Pattern // the resource to authorize; nil means kind with the key as its name
}

// filterVisible removes the items that the caller is not allowed to see from a short list.
func filterVisible[T any](c *call, kind record.PatternKind, list []T, name func(*T) string) []T {
	return slices.DeleteFunc(list, func(x T) bool { return !c.canSee(record.Pattern{What: kind, Name: name(&x)}) })
}

// list returns one page of the records that read yields. limit is the unvalidated value from the
// request.
func list[R, T any](ctx context.Context, a *API, c *call, o adminapi.ReadOptions, limit uint64, read func(*fsm.View) iter.Seq2[R, error], l listing[R, T]) (adminapi.Page[T], adminapi.Info, error) {
	most, err := pageLimit(limit)
	if err != nil {
		return adminapi.Page[T]{}, adminapi.Info{}, err
	}
	view, info, err := a.view(ctx, o, adminapi.Bounded)
	if err != nil {
		return adminapi.Page[T]{}, info, err
	}
	defer view.Close()
	page, err := collect(ctx, c, read(view), most, 0, l)
	return page, info, err
}

func pageLimit(n uint64) (int, error) {
	if n > adminapi.MaxListLimit {
		return 0, fault.New(fault.Invalid, "invalid limit %d: must be at most %d", n, adminapi.MaxListLimit)
	}
	if n == 0 {
		return adminapi.DefaultListLimit, nil
	}
	return int(n), nil
}

// collect builds a page from the records that the caller is allowed to see. It omits the first skip
// records and then returns at most limit, or fewer if they would exceed maxPageBytes.
func collect[R, T any](ctx context.Context, c *call, records iter.Seq2[R, error], limit, skip int, l listing[R, T]) (adminapi.Page[T], error) {
	page := adminapi.Page[T]{Items: []T{}}
	if l.on == nil {
		l.on = func(r *R) record.Pattern { return record.Pattern{What: l.kind, Name: l.key(r)} }
	}
	bytes, last, seen := 0, "", 0
	for r, err := range records {
		if seen++; err == nil && seen%scanStep == 0 {
			err = ctx.Err()
		}
		if err != nil {
			return adminapi.Page[T]{}, err
		}
		if !c.all && !c.canSee(l.on(&r)) {
			continue
		}
		if skip > 0 {
			skip--
			continue
		}
		bytes += l.size(&r)
		if len(page.Items) == limit || len(page.Items) > 0 && bytes > maxPageBytes {
			page.Next = last
			break
		}
		page.Items = append(page.Items, l.show(&r))
		last = l.key(&r)
	}
	return page, nil
}
