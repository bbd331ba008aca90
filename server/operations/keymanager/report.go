package keymanager

import (
	"cmp"
	"context"
	"crypto/fips140"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// opKeys is the peer operation that requests a node's key status (docs/format/peer.md).
var opKeys = peer.Op[keysRequest, adminapi.NodeKeys](peerop.Keys)

// Timeouts for requests to other nodes.
const (
	peerTimeout  = 3 * time.Second
	trialTimeout = peerTimeout + 2*seal.RootTimeout // allows for one request, and one that is already running
	testTimeout  = peerTimeout + 8*seal.RootTimeout // allows for two probes of four requests
)

// Key and nonce lengths in bits.
const keyLength, ivLength = 256, 96

type keysRequest struct {
	Test     bool   `cbor:"1,keyasint,omitempty"` // probe the root keys first
	Measure  bool   `cbor:"2,keyasint,omitempty"` // count the bytes under each data key
	Head     []byte `cbor:"3,keyasint,omitempty"` // decrypt this header of a key ring
	Uncached bool   `cbor:"4,keyasint,omitempty"` // decrypt Head as after a restart
}

func (k *Manager) serve(ctx context.Context, _ peer.From, q keysRequest) (adminapi.NodeKeys, error) {
	if q.Test {
		k.latestHead(ctx)
		k.probe(ctx, true)
	}
	n := k.localReport(q.Measure)
	files := k.reportKeyFiles(ctx, &n)
	if q.Test && len(files.Entries) > 0 && slices.ContainsFunc(n.Roots, func(r adminapi.RootKey) bool { return r.Problem == "" }) {
		problem := k.missingRootKey(ctx, files.Ring()) // not a probe result, because a reseal can use these keys
		for i, root := range n.Roots {
			n.Roots[i].Problem = cmp.Or(root.Problem, problem)
		}
	}
	if q.Head != nil && ctx.Err() == nil {
		n.Tried = true
		if err := k.ring.TryHead(ctx, q.Head, q.Uncached); err != nil {
			n.Locked = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
	}
	return n, ctx.Err()
}

// Protection returns the encryption summary for this node's status. It returns nil if the node has
// at most one key file and no other encryption settings.
func (k *Manager) Protection() *adminapi.Protection {
	p, roots := k.protection(), k.c.Roots.Entries
	if p.Mode == "" && p.Kit == "" && p.FIPS == "" && (len(roots) == 0 || len(roots) == 1 && len(roots[0].Keys()) > 0) {
		return nil
	}
	return &p
}

func (k *Manager) protection() adminapi.Protection {
	p := adminapi.Protection{Mode: string(k.c.Mode), Percent: 100, FIPS: fipsMode(), PlainBackups: k.c.PlainBackups}
	if keys := k.node.DataKeys(); keys != nil {
		r := keys.Report()
		p.Encrypted, p.Percent = !r.Plain, uint32(r.Percent)
		if keys.Sealing() {
			p.Algorithm = r.Keys[len(r.Keys)-1].Cipher().String()
		}
	}
	for _, e := range k.c.Roots.Entries {
		p.Roots = append(p.Roots, e.Name+" ("+e.Kind+")")
	}
	if kit := k.c.Roots.Kit; kit != nil {
		p.Kit = kit.ID().String()
		if ring := k.ring.Report(); ring.Kit == kit.ID() {
			p.KitVerified = adminapi.TimeOf(ring.Verified.Time())
		}
	}
	return p
}

// fipsMode returns the version and mode of the Go Cryptographic Module, or "" if FIPS mode is off.
func fipsMode() string {
	switch {
	case fips140.Enforced():
		return "module " + fips140.Version() + " enforced"
	case fips140.Enabled():
		return "module " + fips140.Version() + " on"
	}
	return ""
}

func (k *Manager) localReport(measure bool) adminapi.NodeKeys {
	n := adminapi.NodeKeys{Node: k.c.Self, Protection: k.protection(), Opens: texts(k.ring.Openers()), BackupKeys: texts(k.c.BackupKeys)}
	if err := k.rotation.Waiting(); err != nil {
		n.Waiting = formatError(err, "the node will retry")
	}
	k.mu.Lock()
	for i, e := range k.c.Roots.Entries {
		root := adminapi.RootKey{ID: e.ID().String(), Name: e.Name, Kind: e.Kind, Where: e.Where, Probed: adminapi.TimeOf(k.probed)}
		if k.probeErrs[i] != nil {
			root.Problem = formatError(k.probeErrs[i], "to retry, run: mcpraft keys test")
			root.Usable, root.Recreated = opensAfterRestart(k.probeErrs[i]), needsReseal(k.probeErrs[i])
		}
		n.Roots = append(n.Roots, root)
	}
	if k.preventsRevocation() {
		n.Unsafe = "a root key works, but cannot decrypt the key ring; mcpraft keys test must pass on this node first"
	}
	k.mu.Unlock()
	keys := k.node.DataKeys()
	if keys == nil {
		return n
	}
	r := keys.Report()
	var under map[seal.KeyID]int64
	if measure {
		under = atrest.Measure(append(k.node.SealedParts(), k.otherParts...)...)
	}
	n.SealedFor, n.Head, n.PlainBytes = texts(r.SealedFor), r.Head, under[seal.KeyID{}]
	for i, key := range r.Keys {
		mode := "decrypt"
		if i == len(r.Keys)-1 && keys.Sealing() {
			mode = "encrypt"
		}
		n.DataKeys = append(n.DataKeys, keyOf(key.ID().String(), key.Cipher(), mode, key.Created()))
		n.DataKeys[i].Bytes = under[key.ID()]
	}
	return n
}

func keyOf(id string, c seal.Cipher, mode string, created time.Time) adminapi.Key {
	return adminapi.Key{ID: id, Algorithm: c.String(), KeyLength: keyLength, IVLength: ivLength, Mode: mode, Created: adminapi.TimeOf(created)}
}

func texts(ids []seal.KeyID) (list []string) {
	for _, id := range ids {
		list = append(list, id.String())
	}
	return list
}

// nodes queries all members concurrently and returns the results sorted by node name.
func (k *Manager) nodes(ctx context.Context, q keysRequest) []adminapi.NodeKeys {
	status := k.node.Status()
	return k.query(ctx, slices.Compact(slices.Sorted(slices.Values(slices.Concat(status.Voters, status.Replicas, []string{k.c.Self})))), q)
}

// queryResponding is like nodes, for a request that uses the root keys. It first finds the members that respond,
// so that a hung member neither delays the result for long nor is confused with a member whose KMS hangs. It also
// returns their names.
func (k *Manager) queryResponding(ctx context.Context, q keysRequest) (list []adminapi.NodeKeys, responding []string) {
	list = k.nodes(ctx, keysRequest{})
	for _, n := range list {
		if n.Problem == "" {
			responding = append(responding, n.Node)
		}
	}
	for _, result := range k.query(ctx, responding, q) {
		list[slices.IndexFunc(list, func(n adminapi.NodeKeys) bool { return n.Node == result.Node })] = result
	}
	return list, responding
}

// query queries the named members concurrently and returns the results in the same order.
func (k *Manager) query(ctx context.Context, names []string, q keysRequest) []adminapi.NodeKeys {
	limit := peerTimeout
	if q.Test {
		limit = testTimeout
	} else if q.Head != nil {
		limit = trialTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return supervise.Map(names, func(name string) (keys adminapi.NodeKeys) {
		var err error
		if name == k.c.Self {
			keys, err = k.serve(ctx, peer.From{}, q)
		} else {
			keys, err = opKeys.Call(ctx, k.node, name, q)
		}
		if err != nil {
			return adminapi.NodeKeys{Node: name, Problem: err.Error()}
		}
		return keys
	})
}

// Keys returns the keys of the key ring and of every node. If test is set, each node first probes
// its root keys.
func (k *Manager) Keys(ctx context.Context, test bool) (adminapi.Keys, error) {
	keys := adminapi.Keys{Ring: []adminapi.Key{}}
	if test {
		keys.Nodes = k.testNodes(ctx)
	} else {
		keys.Nodes = k.nodes(ctx, keysRequest{Measure: true})
	}
	ring := k.ring.Report()
	keys.SealedFor = texts(ring.SealedFor)
	for _, key := range ring.Keys {
		mode := "encrypt"
		if key.Used == 0 {
			mode = "upcoming"
		} else if key.Retired != 0 {
			mode = "decrypt"
		}
		keys.Ring = append(keys.Ring, keyOf(strconv.FormatUint(uint64(key.ID), 10), seal.AESGCM, mode, key.Created.Time()))
	}
	return keys, ctx.Err()
}

// Sealed lists the data protected by the root keys and the backup keys: the key ring, the data keys
// of each node, and then backups and samples of the archived log, oldest first.
func (k *Manager) Sealed(ctx context.Context) ([]adminapi.Sealed, error) {
	if err := k.ring.Err(); err != nil {
		return nil, err
	}
	ring := k.ring.Report()
	list := []adminapi.Sealed{{Kind: adminapi.SealedRing, Keys: texts(ring.SealedFor), Head: ring.Head}}
	for _, n := range k.nodes(ctx, keysRequest{}) {
		list = append(list, adminapi.Sealed{Kind: adminapi.SealedNode, Name: n.Node, Keys: n.SealedFor, Head: n.Head, Problem: n.Problem})
	}
	if k.c.Backups == nil {
		return list, nil
	}
	archived, err := k.c.Backups.Sealed(ctx)
	for _, a := range archived {
		s := adminapi.Sealed{Kind: adminapi.SealedBackup, Name: a.Name, At: adminapi.TimeOf(a.At), Keys: texts(a.Keys), RingKeys: texts(a.RingKeys), Head: a.Head}
		if a.Segment {
			s.Kind = adminapi.SealedSegment
		}
		if a.Err != nil {
			s.Problem = a.Err.Error()
		}
		list = append(list, s)
	}
	return list, err
}

// NoteKit records in the key ring that actor has verified a recovery kit.
func (k *Manager) NoteKit(ctx context.Context, actor record.Principal, kit seal.KeyID) error {
	_, err := k.rotation.NoteKit(ctx, actor, kit)
	return err
}
