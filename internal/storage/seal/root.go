package seal

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"sync"
	"time"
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

	// Both are semaphores.
	requests chan struct{} // held during each request, so that a wrong PIN is tried once
	sharing  chan struct{} // held while the cache is filled, so that concurrent callers share the result

	mu        sync.Mutex // never held during a request, so that a hung request does not block the cache
	current   envelope
	createdAt time.Time
	failure   error // error from the last attempt to wrap, unless a probe has passed since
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
	return &Root{
		id: KeyID(sum[:8]), name: name, wrapper: w, opened: make(map[[sha256.Size]byte]Key),
		requests: make(chan struct{}, 1), sharing: make(chan struct{}, 1),
	}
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
			r.mu.Lock()
			defer r.mu.Unlock()
			r.failure = nil
			return nil
		}
	}
	if err := r.acquire(ctx, r.sharing); err != nil {
		return cmp.Or(confirmErr, err)
	}
	defer func() { <-r.sharing }()
	if !bytes.Equal(old.wrapped, r.inUse().wrapped) {
		return nil // another caller has just renewed and confirmed the envelope
	}
	if err := r.renew(ctx); err != nil {
		return cmp.Or(confirmErr, err)
	}
	return nil
}

// Renew wraps a new secret for the data sealed from now on. A KMS uses the latest version of its key for that,
// whereas Probe accepts a secret under a version that is about to be retired. After an error, the previous secret
// stays in use.
func (r *Root) Renew(ctx context.Context) error {
	if err := r.acquire(ctx, r.sharing); err != nil {
		return err
	}
	defer func() { <-r.sharing }()
	return r.renew(ctx)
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
	state := func() (current envelope, due bool, err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.current.wrapped == nil {
			err = r.failure
		}
		due = r.current.wrapped == nil || time.Since(r.createdAt) > secretLifetime
		return r.current, due && (r.failure == nil || time.Since(r.failedAt) >= pause), err
	}
	if current, due, err := state(); !due {
		return current, err
	}
	r.sharing <- struct{}{}
	defer func() { <-r.sharing }()
	r.requests <- struct{}{} // waits for an abandoned request, which can record a failure
	<-r.requests
	current, due, err := state()
	if !due {
		return current, err
	}
	err = r.renew(context.Background())
	if current = r.inUse(); current.wrapped == nil {
		return current, err
	}
	return current, nil
}

// works reports whether the Wrapper has produced an envelope, and has not failed since its last success.
func (r *Root) works() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current.wrapped != nil && r.failure == nil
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

// renew replaces the envelope in use. r.sharing must be held.
func (r *Root) renew(ctx context.Context) error {
	e, err := r.newEnvelope(ctx)
	if err != nil && ctx.Err() != nil {
		return err // not a failure of the Wrapper
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure, r.failedAt = err, time.Now(); err == nil {
		r.current, r.createdAt = e, time.Now()
		r.remember(e)
	}
	return err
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
	r.sharing <- struct{}{}
	defer func() { <-r.sharing }()
	if k, ok := r.cached(wrapped); ok {
		return k, nil
	}
	k, err := r.unwrap(context.Background(), wrapped)
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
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
