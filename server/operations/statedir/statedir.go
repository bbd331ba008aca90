// Package statedir applies the state directory when a majority of voters have the same content.
//
// Create a [Directory] with [New] on every node, and register [Directory.Lead] as a leader task.
//
// Files reach the nodes at different times. If each node's copy only moves forward, the content
// that a majority has also only moves forward, so a new leader with an old copy cannot undo a change.
package statedir

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// opHash requests the keyed hash of a node's copy (docs/format/peer.md).
var opHash = peer.Op[struct{}, []byte](peerop.StateDirHash)

const (
	hashPurpose = "state directory"
	askTimeout  = time.Second

	// settleTime is how long content must stay the same. It protects a single node from a file that
	// is being written.
	settleTime = 500 * time.Millisecond
)

// Node is the part of *raftnode.Node that a Directory uses.
type Node interface {
	raftnode.Replica
	Membership() ([]raftnode.MemberStatus, error)
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
	Watch(func([]fsm.Change))
	Raise(name, message string)
	Clear(name string)
}

// Keys computes and verifies keyed hashes, as keyring.KeyRing does.
type Keys interface {
	MAC(purpose string, parts ...[]byte) []byte
	MACs(purpose string, parts ...[]byte) [][]byte
	Verify(purpose string, mac []byte, parts ...[]byte) bool
}

// Config holds the options of a Directory.
type Config struct {
	Self   string
	Logger *slog.Logger
}

// A ReadFunc reads this node's copy of the directory. Its calls are serialized.
type ReadFunc func() ([]adminapi.Document, error)

// An ApplyFunc applies the result of Directory.Agreed in a term.
type ApplyFunc func(ctx context.Context, term uint64) (adminapi.Plan, error)

// A Directory is one node's view of the state directory.
type Directory struct {
	node          Node
	keys          Keys
	readFiles     ReadFunc
	ready         func() bool
	applyFiles    ApplyFunc
	c             Config
	ownersChanged atomic.Bool

	mu     sync.Mutex // serializes Read
	latest content
}

// content is the result of reading the directory.
type content struct {
	documents []adminapi.Document
	digest    []byte    // not keyed, so it must not leave the node
	since     time.Time // when this digest was first read
}

// New returns a Directory, and registers its peer operation and state watcher with c.Node.
// ready reports whether the cluster has its initial settings.
func New(node Node, keys Keys, read ReadFunc, ready func() bool, apply ApplyFunc, c Config) *Directory {
	d := &Directory{node: node, keys: keys, readFiles: read, ready: ready, applyFiles: apply, c: c}
	node.Handle(opHash.ServedBy(func(context.Context, peer.From, struct{}) ([]byte, error) {
		own, err := d.read()
		if err != nil {
			return nil, err
		}
		return keys.MAC(hashPurpose, own.digest), nil
	}))
	node.Watch(func(changes []fsm.Change) {
		if slices.ContainsFunc(changes, func(c fsm.Change) bool { return c.Kind == fsm.ChangedOwnership || c.Kind == fsm.ChangedAll }) {
			d.ownersChanged.Store(true)
		}
	})
	return d
}

// read returns this node's content. Comments, formatting and file names do not affect its digest.
func (d *Directory) read() (content, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	documents, err := d.readFiles()
	if err != nil {
		d.latest = content{}
		return d.latest, err
	}
	h := sha256.New()
	for _, doc := range documents {
		fmt.Fprintf(h, "%q %q %q %s\n", doc.Kind, doc.Name, doc.Secret, []byte(doc.Spec))
	}
	if digest := h.Sum(nil); !bytes.Equal(digest, d.latest.digest) {
		d.latest = content{digest: digest, since: time.Now()}
	}
	d.latest.documents = documents
	return d.latest, nil
}

// Agreed implements admin.Config.Directory.
func (d *Directory) Agreed(ctx context.Context) (documents []adminapi.Document, hash []byte, err error) {
	own, err := d.read()
	for ; err == nil && time.Since(own.since) < settleTime; own, err = d.read() {
		if wait.Sleep(ctx, settleTime-time.Since(own.since)) != nil {
			return nil, nil, fault.New(fault.Unavailable, "the state directory keeps changing")
		}
	}
	if err != nil {
		return nil, nil, err
	}
	if differing, majority := d.compare(ctx, own); !majority {
		return nil, nil, fault.New(fault.Unavailable, "cannot apply the state directory: node %s does not have the same files and secrets as a majority of voters (not the same: %s)", d.c.Self, strings.Join(differing, ", ")).
			WithHint("wait until the files have reached every node, and try again")
	}
	return own.documents, d.keys.MAC(hashPurpose, own.digest), nil
}

// compare asks the voters for their content. differing lists those that do not confirm own.
func (d *Directory) compare(ctx context.Context, own content) (differing []string, majority bool) {
	members, _ := d.node.Membership() // without members, there is no majority
	voters := slices.DeleteFunc(members, func(m raftnode.MemberStatus) bool { return !m.Voter })
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	same := supervise.Map(voters, func(m raftnode.MemberStatus) bool {
		if m.Node == d.c.Self {
			return true
		}
		mac, err := opHash.Call(ctx, d.node, m.Node, struct{}{})
		return err == nil && d.keys.Verify(hashPurpose, mac, own.digest)
	})
	for i, m := range voters {
		if !same[i] {
			differing = append(differing, m.Node)
		}
	}
	return differing, 2*len(differing) < len(voters)
}
