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

// Outdated returns the roots of r for which Check returns ErrOutdated. It skips the roots that have never responded.
func (r Ring) Outdated(ctx context.Context, head []byte) (ids []KeyID) {
	if head == nil {
		return nil
	}
	for _, root := range r.roots {
		if _, err := root.envelope(rootPause); err == nil && errors.Is(root.Check(ctx, head), ErrOutdated) {
			ids = append(ids, root.id)
		}
	}
	return ids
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
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(r.roots))
	var wg sync.WaitGroup
	for i, root := range r.roots {
		wg.Go(func() {
			if errs[i] = root.openEntries(ctx, &h, envelope{}); errs[i] == nil {
				cancel()
			}
		})
	}
	if wg.Wait(); slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}
