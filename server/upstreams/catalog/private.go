package catalog

import (
	"context"
	"slices"
)

// ListPrivately requests one list of a server that is not in the catalog, with the catalog's checks and
// limits. ask sends a request to the server and returns the result.
func ListPrivately(ctx context.Context, alias string, k Kind, modern bool, ask func(ctx context.Context, method string, params []byte) ([]byte, error)) (*Slice, error) {
	l := newListing(alias, Opened{Modern: modern})
	l.loops = newLoopDetector(nil, false)
	if err := l.walkList(ctx, lists[slices.IndexFunc(lists, func(l list) bool { return l.kind == k })], listTimeout, ask); err != nil {
		return nil, err
	}
	l.finish()
	return NewSlice(&l.slice, l.items), nil
}
