package seal

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// ErrOutdated reports that a root key works but cannot open an object that is sealed for it, because the key was
// recreated under the same name or has dropped old versions.
var ErrOutdated = errors.New("the root key works, but cannot decrypt data that was sealed for it")

// Check returns nil if the Wrapper opens the object with the given header, which is the result of ReadHead. It
// bypasses the cache, except for the envelope in use, which Probe checks. The error has kind NotFound if the object
// is not sealed for r.
//
// The kind of an error does not distinguish a changed key from an outage: a program may report both with an exit
// code. Check returns ErrOutdated only if it fails both before and after a successful request.
func (r *Root) Check(ctx context.Context, head []byte) error {
	h, _ := readHeader(bytes.NewReader(head)) // a nil header has no entries
	err := r.openEntries(ctx, &h, r.inUse())
	if err == nil || fault.Of(err) == fault.NotFound || !r.opensCurrent(ctx) {
		return err
	}
	if err = r.openEntries(ctx, &h, r.inUse()); err == nil || ctx.Err() != nil {
		return err
	}
	return ErrOutdated
}

// openEntries opens one of the entries for r in h, and caches its secret. It sends a request for every envelope
// except trusted.
func (r *Root) openEntries(ctx context.Context, h *header, trusted envelope) error {
	var last envelope
	_, err := h.unwrapEntries(r.id, func(wrapped []byte) (_ Key, err error) {
		if last = trusted; trusted.wrapped == nil || !bytes.Equal(wrapped, trusted.wrapped) {
			last.wrapped = wrapped
			last.key, err = r.unwrap(ctx, wrapped)
		}
		return last.key, err
	})
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.remember(last)
	}
	return err
}

// OpensAll reports whether the Wrapper opens each entry for r in head. The entries then belong to one key, and the
// key was not recreated after all.
func (r *Root) OpensAll(ctx context.Context, head []byte) bool {
	h, _ := readHeader(bytes.NewReader(head)) // a nil header has no entries
	return !slices.ContainsFunc(h.recipients, func(rec recipient) bool {
		return rec.id == r.id && r.openEntries(ctx, &header{salt: h.salt, recipients: []recipient{rec}}, r.inUse()) != nil
	})
}

// Outdated returns roots of r for which Check returns ErrOutdated. It returns as soon as it has found one, so that a
// hung root does not delay the result. It skips the roots that have never responded, or failed their last probe.
func (r Ring) Outdated(ctx context.Context, head []byte) (ids []KeyID) {
	if head == nil {
		return nil
	}
	roots := slices.DeleteFunc(r.Roots(), func(root *Root) bool { return !root.works() })
	for i, err := range untilOne(ctx, roots, ErrOutdated, func(ctx context.Context, root *Root) error { return root.Check(ctx, head) }) {
		if errors.Is(err, ErrOutdated) {
			ids = append(ids, roots[i].id)
		}
	}
	return ids
}

// untilOne calls try for all roots concurrently, and returns the results. When a result is wanted, it cancels the
// other calls.
func untilOne(ctx context.Context, roots []*Root, wanted error, try func(context.Context, *Root) error) []error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(roots))
	var wg sync.WaitGroup
	for i, root := range roots {
		wg.Go(func() {
			if errs[i] = try(ctx, root); errors.Is(errs[i], wanted) {
				cancel()
			}
		})
	}
	wg.Wait()
	return errs
}

// TryHead is like OpensHead, but sends its requests concurrently, so that a hung root does not delay the others.
// If uncached is set, it bypasses the cache.
func (r Ring) TryHead(ctx context.Context, head []byte, uncached bool) error {
	h, err := readHeader(bytes.NewReader(head))
	if err != nil {
		return err
	}
	local := r
	local.roots = nil
	if _, err = local.unwrap(&h); err == nil || !uncached && r.unwrapCached(&h) != nil {
		return nil
	}
	if len(r.roots) == 0 {
		return err
	}
	errs := untilOne(ctx, r.roots, nil, func(ctx context.Context, root *Root) error { return root.openEntries(ctx, &h, envelope{}) })
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}
