package seal

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

// A keyVersion is a Wrapper that rejects the envelopes of other versions.
type keyVersion byte

func (v keyVersion) Wrap(ctx context.Context, secret []byte) ([]byte, error) {
	wrapped, err := new(inverter).Wrap(ctx, secret)
	return append(wrapped, byte(v)), err
}

func (v keyVersion) Unwrap(ctx context.Context, wrapped []byte) ([]byte, error) {
	wrapped, ok := bytes.CutSuffix(wrapped, []byte{byte(v)})
	if !ok {
		return nil, errors.New("wrong key")
	}
	return new(inverter).Unwrap(ctx, wrapped)
}

func withVersion(r Ring, v keyVersion) Ring { return r.WithRoot(NewRoot("kms", v)) }

func TestRewrapRetainsTheOtherRecipients(t *testing.T) {
	file, kit := NewRing(sure(NewKey())), sure(NewKit())
	first := withVersion(file.WithKit(kit.Public()), 0)
	sealed := sure(first.SealForAll("ring", nil, []byte("secret")))
	next := withVersion(Ring{}, 1).Granted(sure(first.Grant(sealed)))
	next.Answering()
	rewrapped := sure(next.Rewrap("ring", nil, sealed, next.Outdated(t.Context(), ValueHead(sealed))))
	for name, r := range map[string]Ring{
		"file": file, "kit": Ring{}.OpeningKit(kit), "new key": withVersion(Ring{}, 1), "earlier key": withVersion(Ring{}, 0),
	} {
		if got, err := r.Open("ring", nil, rewrapped); string(got) != "secret" {
			t.Errorf("the %s returned %q, %v", name, got, err)
		}
	}
	if ids := sure(SealedFor(rewrapped)); len(ids) != len(first.Wanted()) {
		t.Errorf("sealed for %v", ids)
	}
	if outdated, recreated := next.Outdated(t.Context(), ValueHead(rewrapped)), next.Recreated(ValueHead(rewrapped)); outdated != nil || recreated == nil {
		t.Errorf("%v are outdated, and %v are recreated", outdated, recreated)
	}
}

func TestRewrapRetainsTheFirstEntryOfAFullHeader(t *testing.T) {
	file := NewRing(sure(NewKey()))
	sealed := sure(withVersion(file, 0).SealForAll("ring", nil, nil))
	for v := range keyVersion(MaxRecipients - 1) {
		r := withVersion(file, v+1)
		sealed = sure(r.Rewrap("ring", nil, sealed, r.Wanted()[1:]))
	}
	sure(file.Open("ring", nil, sealed))
	for v := range keyVersion(MaxRecipients) {
		if _, err := withVersion(Ring{}, v).Open("ring", nil, sealed); (err == nil) != (v != MaxRecipients-2) {
			t.Errorf("version %d: %v", v, err)
		}
	}
}

func TestTwoRootsWithOneNameAreNotRecreated(t *testing.T) {
	r := withVersion(withVersion(Ring{}, 0), 1)
	sealed := sure(r.SealForAll("ring", nil, nil))
	if ids := slices.Concat(r.Recreated(ValueHead(sealed)), r.Outdated(t.Context(), ValueHead(sealed))); ids != nil {
		t.Errorf("got %v", ids)
	}
}

func TestGoldenValueOfARecreatedKey(t *testing.T) {
	value := golden(t, "value-recreated.hex", func() []byte {
		first := withVersion(Ring{}, 0)
		sealed := sure(first.SealForAll("golden", nil, []byte(goldenPlain)))
		return sure(withVersion(Ring{}, 1).Granted(sure(first.Grant(sealed))).Rewrap("golden", nil, sealed, first.Wanted()))
	})
	for v := range keyVersion(2) {
		if got, err := withVersion(Ring{}, v).Open("golden", nil, value); string(got) != goldenPlain {
			t.Errorf("version %d: %q, %v", v, got, err)
		}
	}
}

func TestHungProbeDoesNotBlockTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &failingUnwrap{fail: func([]byte) error { return nil }}
		root := NewRoot("kms", w)
		r := Ring{}.WithRoot(root)
		sealed := sure(r.SealObject("c", nil))
		release := make(chan struct{})
		defer close(release)
		w.fail = func([]byte) error { <-release; return nil }
		go root.Probe(t.Context())
		synctest.Wait()
		if !root.mu.TryLock() {
			t.Fatal("the probe holds the lock of the cache")
		}
		root.mu.Unlock()
		sure(r.OpenObject("c", sealed))
		ctx, cancel := context.WithTimeout(t.Context(), RootTimeout)
		defer cancel()
		if root.Probe(ctx) == nil {
			t.Error("a second probe passed")
		}
	})
}
