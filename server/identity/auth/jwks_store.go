package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// opIssuerKeys exchanges the keyRecords of two nodes (docs/format/peer.md).
var opIssuerKeys = peer.Op[keyRecord, keyRecord](peerop.IssuerKeys)

const (
	loadTimeout      = time.Second            // how long the first fetch waits for the file
	firstFetchWait   = 2 * time.Second        // how long stored keys wait for the first fetch
	exchangeTimeout  = time.Second            // for all nodes together
	confirmRetry     = 200 * time.Millisecond // between exchanges until a majority has responded
	exchangeInterval = 2 * time.Second        // between exchanges while fetches fail
	saveRetry        = 10 * time.Second
)

// Peers connects a node to the other nodes. *raftnode.Node implements it.
type Peers interface {
	Status() raftnode.Status
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
}

// A keyStore lets an issuer's keys survive a restart during an outage of the issuer. Requests never
// wait for a write, and wait for the file and the other nodes only briefly at startup.
type keyStore struct {
	keys  *remoteKeys
	peers Peers
	file  interface {
		read() (*keyRecord, error)
		write(k *keyRecord, outdated bool) error
	}
}

func newKeyStore(keys *remoteKeys, peers Peers, file keyFile) *keyStore {
	keys.loaded, keys.confirmed = newLatch(), newLatch()
	return &keyStore{keys: keys, peers: peers, file: file}
}

// load reads the file, and returns its record or nil.
func (s *keyStore) load() *keyRecord {
	r := s.keys
	defer r.loaded.open()
	saved, err := s.file.read()
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			r.log.Warn("ignoring stored issuer keys; the next fetch replaces them", "issuer", r.issuer, "err", err)
		}
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest.Fetched == 0 && saved.Source == r.latest.Source {
		r.install(saved)
		r.stored = true
	}
	return saved
}

// save loads the file and then keeps it up to date until ctx is done.
func (s *keyStore) save(ctx context.Context) {
	r, saved := s.keys, s.load()
	var retry <-chan time.Time
	for done := false; !done; {
		select {
		case <-r.unsaved:
		case <-retry:
		case <-ctx.Done():
			done = true
		}
		next := r.record()
		if next == saved || next.Fetched == 0 {
			continue
		}
		problem := ""
		if err := s.file.write(next, saved == nil || len(saved.missingFrom(next)) > 0); err != nil {
			problem = fmt.Sprintf("cannot store the keys of issuer %s for a restart: %v; check the free space and permissions of the data directory", r.issuer, err)
			retry = time.After(saveRetry)
		} else {
			saved = next
		}
		r.alarm.set(r.issuer+"/file", problem)
	}
}

// share exchanges records with the other nodes until ctx is done: at startup, because this node can have
// missed a withdrawal; after each fetch, so that a withdrawal outlives this node; and while fetches fail.
func (s *keyStore) share(ctx context.Context) {
	r := s.keys
	r.loaded.wait(ctx, loadTimeout)
	r.attempted.wait(ctx, firstFetchWait)
	for ctx.Err() == nil {
		if s.exchange(ctx) {
			r.confirmed.open()
		}
		var again <-chan time.Time
		if !r.confirmed.isOpen() {
			again = time.After(confirmRetry)
		} else if r.failures.Load() > 0 || !r.attempted.isOpen() {
			again = time.After(exchangeInterval)
		}
		select {
		case <-again:
		case <-r.updated:
		case <-ctx.Done():
		}
	}
}

// exchange exchanges records with all other nodes, and reports whether a majority of the voters took
// part.
func (s *keyStore) exchange(ctx context.Context) bool {
	status, own := s.peers.Status(), s.keys.record()
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	var votes atomic.Int64
	var crew supervise.Crew
	for i, node := range slices.Concat(status.Voters, status.Replicas) {
		crew.Go(func() {
			if node != status.Node {
				other, err := opIssuerKeys.Call(ctx, s.peers, node, *own)
				if err != nil {
					return
				}
				s.receive(&other)
			}
			if i < len(status.Voters) {
				votes.Add(1)
			}
		})
	}
	crew.Wait()
	return int(votes.Load()) > len(status.Voters)/2
}

// receive merges the record of another node. While its own fetches succeed, a node removes a key only after it
// has asked the issuer, because the other node can have received an outdated response from a cache.
func (s *keyStore) receive(other *keyRecord) {
	if other.parse() != nil {
		return
	}
	r := s.keys
	r.update(func(own *keyRecord) *keyRecord {
		next := own.merge(other, r.stored)
		if next == nil || !r.hasFetched || r.failures.Load() > 0 || len(own.missingFrom(next)) == 0 {
			return next
		}
		if other.withdraws(own) { // otherwise other can predate a new key, and the next periodic fetch decides
			r.announced = other.without(cmp.Or(r.announced, other).Withdrawn)
			r.retry.send()
		}
		return nil
	})
}

// exchangeKeys serves opIssuerKeys from memory.
func (a *Auth) exchangeKeys(_ context.Context, _ peer.From, other keyRecord) (keyRecord, error) {
	for _, s := range a.stores {
		if s.keys.record().Source != other.Source {
			continue
		}
		if !s.keys.loaded.isOpen() {
			return keyRecord{}, fault.New(fault.Unavailable, "this node has not read its issuer keys yet").WithHint("try again")
		}
		s.receive(&other)
		return *s.keys.record(), nil
	}
	return keyRecord{Source: other.Source}, nil
}
