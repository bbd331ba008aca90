package awsauth

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	minInterval = time.Second            // between fetches; key files are read at this interval
	maxInterval = 10 * time.Second       // between failed fetches, and between fetches of other keys that do not expire
	settleDelay = 250 * time.Millisecond // after one key file has changed, for the other files
	maxSent     = 8                      // values that Sent returns
)

// A Signer signs requests with Signature Version 4. It is safe for concurrent use.
type Signer struct {
	Config  // read-only
	state   atomic.Pointer[keyState]
	wake    chan struct{}
	reload  rate.Sometimes // see Rejected
	fetched chan *keyState // for the fetch in progress, if any; only Run uses it
}

// A keyState holds the outcome of a fetch. It is immutable once it is stored.
type keyState struct {
	value    aws.Credentials // of the latest successful fetch
	signer   *v4.Signer      // nil before that fetch
	err      error
	sent     []string      // see Signer.Sent
	replaced chan struct{} // closed when the next fetch has ended
}

// NewSigner returns a signer that has no keys until Run has loaded them.
func NewSigner(c Config) *Signer {
	s := &Signer{Config: c, wake: make(chan struct{}, 1), reload: rate.Sometimes{Interval: time.Minute}}
	s.state.Store(&keyState{replaced: make(chan struct{})})
	return s
}

func (k *keyState) check() error {
	if k.signer == nil || k.value.Expired() {
		return cmp.Or(k.err, errors.New("the keys are still loading"))
	}
	return nil
}

// Ready returns an error if s has no valid keys. Unless the latest fetch has failed, it first waits for
// another. That happens at startup, and after the machine has slept.
func (s *Signer) Ready(ctx context.Context) error {
	if keys := s.state.Load(); keys.err == nil && keys.check() != nil {
		wait.Wake(s.wake)
		_ = wait.SleepOr(ctx, keysTimeout, keys.replaced) // check reports that the keys are missing
	}
	return s.state.Load().check()
}

// Rejected reports that a server has rejected a signature. The keys are then loaded again, at most once per
// minute. s can be nil.
func (s *Signer) Rejected() {
	if s != nil {
		s.reload.Do(func() { wait.Wake(s.wake) })
	}
}

// Err returns the reason if a fetch has failed and no valid keys remain. s can be nil.
func (s *Signer) Err() error {
	if s == nil || s.state.Load().check() == nil {
		return nil
	}
	return s.state.Load().err
}

// Sent returns the latest access key IDs and session tokens, which a server can echo. s can be nil.
func (s *Signer) Sent() []string {
	if s == nil {
		return nil
	}
	return slices.Clip(s.state.Load().sent)
}

// Run loads the keys until ctx ends. It renews keys that expire after half of their remaining time, and
// at least hourly. If a fetch fails, the previous keys remain in use.
func (s *Signer) Run(ctx context.Context, log *slog.Logger) {
	for backoff := (wait.Backoff{Min: minInterval, Max: maxInterval}); ; {
		old, next, delay := s.state.Load(), s.fetch(ctx), maxInterval
		if s.AccessKeyFile != "" {
			if delay = minInterval; old.signer != nil && next.value != old.value && wait.Sleep(ctx, settleDelay) == nil {
				next = s.fetch(ctx)
			}
		}
		if ctx.Err() != nil {
			return
		}
		s.publish(old, next, log)
		if next.err != nil {
			delay = backoff.Next()
		} else if backoff.Reset(); next.value.CanExpire || s.AccessKeyFile == "" && mayRunProcess() {
			delay = time.Hour
		}
		if left := time.Until(next.value.Expires); left > 0 {
			delay = min(delay, max(minInterval, left/2))
		}
		_ = wait.SleepOr(ctx, delay, s.wake) // fetch checks ctx
	}
}

// fetch returns the keys of the source within keysTimeout. The library cannot interrupt a hung
// credential_process, so the next fetch waits for the same goroutine, and shutdown abandons it.
func (s *Signer) fetch(ctx context.Context) *keyState {
	if s.fetched == nil && ctx.Err() == nil {
		s.fetched = make(chan *keyState, 1)
		go func(done chan<- *keyState) { done <- s.retrieve(ctx) }(s.fetched)
	}
	select {
	case keys := <-s.fetched:
		s.fetched = nil
		return keys
	case <-time.After(keysTimeout):
	case <-ctx.Done():
	}
	return &keyState{err: errors.New("the source of the keys did not respond in time")}
}

func (s *Signer) retrieve(ctx context.Context) *keyState {
	provider, err := s.Provider("AWS")
	if err != nil {
		return &keyState{err: err}
	}
	v, err := provider.RetrieveWithCredContext(&credentials.CredContext{Client: awsClient(http.ProxyFromEnvironment), Context: ctx})
	value := aws.Credentials{AccessKeyID: v.AccessKeyID, SecretAccessKey: v.SecretAccessKey, SessionToken: v.SessionToken, CanExpire: !v.Expiration.IsZero(), Expires: v.Expiration}
	if err == nil && value.Expired() {
		err = errors.New("the source provides expired keys; check it and the node's clock")
	}
	return &keyState{value: value, err: err, signer: v4.NewSigner()} // a signer's cache would outlive a new secret key for the same ID
}

// publish completes next and stores it in place of old. It logs the first of consecutive failures.
func (s *Signer) publish(old, next *keyState, log *slog.Logger) {
	if next.err != nil {
		next.value, next.signer = old.value, old.signer
	}
	if next.sent, next.replaced = old.sent, make(chan struct{}); next.value != old.value {
		next.sent = slices.Concat(old.sent[max(0, len(old.sent)+2-maxSent):], strings.Fields(next.value.AccessKeyID+" "+next.value.SessionToken))
	}
	s.state.Store(next)
	if close(old.replaced); next.err != nil && old.err == nil {
		log.Warn("cannot load AWS keys", "error", next.err)
	}
}
