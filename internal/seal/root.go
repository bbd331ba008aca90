package seal

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Wrapper uses a key that this process never sees, such as a key in a hardware token or KMS. An
// error of kind Unavailable means that the wrapper did not respond. Any other error means that it
// rejected the request.
type Wrapper interface {
	Wrap(ctx context.Context, secret []byte) (wrapped []byte, err error)
	Unwrap(ctx context.Context, wrapped []byte) (secret []byte, err error)
}

// Limits on requests to a Wrapper.
const (
	RootTimeout = 10 * time.Second // per request
	MaxEnvelope = 4000             // maximum size of a wrapped secret, in bytes

	secretLifetime = 24 * time.Hour // how long one wrapped secret is used for new objects
	rootPause      = time.Minute    // delay after a failure before sealing tries again
	maxOpened      = 1024           // maximum number of cached unwrapped secrets
)

// A Root is a root key accessed through a Wrapper. It wraps one new secret per day and seals object
// keys with that secret. It also caches unwrapped secrets, so frequent objects, such as a segment
// every ten seconds, need no requests. It is safe for concurrent use.
type Root struct {
	id      KeyID
	name    string
	wrapper Wrapper

	requests chan struct{} // semaphore that allows one request at a time, so that a wrong PIN is tried once

	// mu is held during the requests that sealing and opening need, so that concurrent callers share one
	// request. It is not held during tests, so that a hung test does not block the cache.
	mu        sync.Mutex
	current   envelope
	createdAt time.Time
	failure   error // error from the last attempt to wrap
	failedAt  time.Time
	opened    map[[sha256.Size]byte]Key
}

// An envelope pairs a secret, as a Key, with the wrapped bytes from which the recipient can recover
// it.
type envelope struct {
	key     Key
	wrapped []byte
}

// NewRoot returns a Root. The key's ID is derived from name, so name must be the same on every node
// and must never change.
func NewRoot(name string, w Wrapper) *Root {
	sum := sha256.Sum256([]byte("mcpraft root 1 " + name))
	return &Root{id: KeyID(sum[:8]), name: name, wrapper: w, requests: make(chan struct{}, 1), opened: make(map[[sha256.Size]byte]Key)}
}

// ID returns the ID that identifies r in object headers.
func (r *Root) ID() KeyID { return r.id }

// String returns the name of r.
func (r *Root) String() string { return r.name }

// Probe tests the Wrapper, bypassing the cache. It returns nil if the Wrapper can open data sealed
// from now on. To check data sealed earlier, use Ring.Outdated.
func (r *Root) Probe(ctx context.Context) error {
	old := r.inUse()
	var confirmErr error
	if old.wrapped != nil {
		if confirmErr = r.confirm(ctx, old); confirmErr == nil {
			return nil
		}
	}
	e, err := r.newEnvelope(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if bytes.Equal(old.wrapped, r.current.wrapped) { // otherwise, another caller has renewed it
		r.use(e, err)
	}
	if err != nil {
		return cmp.Or(confirmErr, err)
	}
	return nil
}

// inUse returns the envelope for new objects without renewing it. It is empty if the Wrapper has never
// produced an envelope.
func (r *Root) inUse() envelope {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current
}

// envelope returns the envelope for new objects, renewing it when due. While the Wrapper is
// unavailable, it returns the previous envelope. After a failure, it does not call the Wrapper
// again until pause has elapsed.
func (r *Root) envelope(pause time.Duration) (envelope, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	due := r.current.wrapped == nil || time.Since(r.createdAt) > secretLifetime
	if due && (r.failure == nil || time.Since(r.failedAt) >= pause) {
		r.use(r.newEnvelope(context.Background()))
	}
	if r.current.wrapped == nil {
		return envelope{}, r.failure
	}
	return r.current, nil
}

// hasEnvelope reports whether the Wrapper has ever produced an envelope for r.
func (r *Root) hasEnvelope() bool { return r.inUse().wrapped != nil }

// opensCurrent reports whether the Wrapper can currently unwrap the envelope in use.
func (r *Root) opensCurrent(ctx context.Context) bool { return r.confirm(ctx, r.inUse()) == nil }

// newEnvelope wraps a new secret.
func (r *Root) newEnvelope(ctx context.Context) (e envelope, err error) {
	var secret [keyBytes]byte
	rand.Read(secret[:])
	if e.key, err = newKey(AESGCM, time.Time{}, secret); err != nil {
		return e, err
	}
	if e.wrapped, err = r.call(ctx, r.wrapper.Wrap, secret[:]); err != nil {
		return e, err
	}
	if len(e.wrapped) == 0 || len(e.wrapped) > MaxEnvelope {
		return e, r.protocolError("it wrapped %d bytes into %d, expected 1 to %d", keyBytes, len(e.wrapped), MaxEnvelope)
	}
	if bytes.Contains(e.wrapped, secret[:]) {
		return e, r.protocolError("the wrapped data contains the unencrypted secret")
	}
	return e, r.confirm(ctx, e) // never seal for a key that cannot unwrap
}

// use records the result of newEnvelope. r.mu must be held.
func (r *Root) use(e envelope, err error) {
	if r.failure, r.failedAt = err, time.Now(); err == nil {
		r.current, r.createdAt = e, time.Now()
		r.remember(e)
	}
}

func (r *Root) confirm(ctx context.Context, e envelope) error {
	secret, err := r.call(ctx, r.wrapper.Unwrap, e.wrapped)
	if err == nil && subtle.ConstantTimeCompare(secret, e.key.secret()) != 1 {
		return r.protocolError("the unwrapped data differs from the original")
	}
	return err
}

// open returns the key in a wrapped secret, from the cache if possible.
func (r *Root) open(wrapped []byte) (Key, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if k, ok := r.opened[sha256.Sum256(wrapped)]; ok {
		return k, nil
	}
	k, err := r.unwrap(context.Background(), wrapped)
	if err == nil {
		r.remember(envelope{k, wrapped})
	}
	return k, err
}

// cached returns the key in a wrapped secret if that needs no request.
func (r *Root) cached(wrapped []byte) (Key, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k, ok := r.opened[sha256.Sum256(wrapped)]
	return k, ok
}

func (r *Root) unwrap(ctx context.Context, wrapped []byte) (Key, error) {
	secret, err := r.call(ctx, r.wrapper.Unwrap, wrapped)
	if err != nil {
		return Key{}, err
	}
	if len(secret) != keyBytes {
		return Key{}, r.protocolError("it unwrapped %d bytes, expected %d", len(secret), keyBytes)
	}
	return newKey(AESGCM, time.Time{}, [keyBytes]byte(secret))
}

func (r *Root) remember(e envelope) {
	if len(r.opened) == maxOpened {
		clear(r.opened)
	}
	r.opened[sha256.Sum256(e.wrapped)] = e.key
}

// call sends one request to the Wrapper. Its errors name r and have kind Unavailable or Forbidden.
func (r *Root) call(ctx context.Context, request func(context.Context, []byte) ([]byte, error), data []byte) ([]byte, error) {
	select {
	case r.requests <- struct{}{}:
		defer func() { <-r.requests }()
	case <-ctx.Done():
		return nil, fault.New(fault.Unavailable, "root key %s: an earlier request has not finished: %v", r.name, ctx.Err())
	}
	ctx, cancel := context.WithTimeout(ctx, RootTimeout)
	defer cancel()
	answer, err := request(ctx, data)
	if err == nil {
		return answer, nil
	}
	kind, hint := fault.Forbidden, ""
	if fault.Of(err) == fault.Unavailable || ctx.Err() != nil {
		kind = fault.Unavailable
	}
	if e, ok := errors.AsType[*fault.Error](err); ok {
		hint = e.Hint
	}
	return nil, fault.New(kind, "root key %s: %v", r.name, err).WithHint("%s", hint)
}

func (r *Root) protocolError(format string, args ...any) error {
	return fault.New(fault.Forbidden, "cannot use root key %s: "+format, append([]any{r.name}, args...)...).
		WithHint("fix the program or its server; see docs/format/root-program.md for the required responses")
}
