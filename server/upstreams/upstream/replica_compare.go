package upstream

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// One replica supplies the catalog, and administrators review only its definitions. Each node therefore
// compares the other replicas with it.

const (
	compareInterval = time.Minute
	comparePause    = 2 * time.Second  // minimum between comparisons
	compareTimeout  = 10 * time.Second // for all lists of a replica
)

// CatalogCapabilities holds the client capabilities that are declared when listing upstreams. Some
// upstreams list only the tools that the client's capabilities support.
const CatalogCapabilities = `{"elicitation":{"form":{},"url":{}},"roots":{},"sampling":{}}`

// A replicaListing summarizes the tools and prompts of a replica. Resources often differ by design.
type replicaListing struct {
	attempted bool
	digest    string // of the latest successful listing; "" if there was none
	conflicts bool   // with a definition in the catalog
}

func (b *balancer) compares(s *settings) bool {
	return s.Pin != record.PinOff && !b.up.localLists && !b.up.ups.config.trial
}

func (b *balancer) requestComparison() {
	wait.Wake(b.compareSoon)
}

func (b *balancer) compareLoop(ctx context.Context) {
	for ctx.Err() == nil {
		if wait.SleepOr(ctx, compareInterval, b.compareSoon) != nil {
			return
		}
		if b.compares(b.up.settings()) && !b.up.heldElsewhere() {
			b.compare(ctx)
			_ = wait.Sleep(ctx, comparePause)
		}
	}
}

// compare lists all replicas. It publishes the results together, so that a change to all of them does not
// appear as a difference.
func (b *balancer) compare(ctx context.Context) {
	c := &Caller{Principal: record.Catalog, Capabilities: []byte(CatalogCapabilities)}
	up, err := serving(b.up, c)
	if err == nil {
		_, err = withFailover(ctx, up, func() (*era, error) { return up.currentEra(ctx) })
	}
	members := slices.Clone(b.current.Load().members)
	var crew supervise.Crew
	for i := range members {
		m := &members[i]
		if m.listing.attempted = true; err != nil || m.failing() {
			continue
		}
		crew.Go(func() {
			if listing, err := up.listReplica(ctx, c.at(m.replica.id)); err == nil {
				m.listing = listing
			} else {
				up.log.DebugContext(ctx, "cannot list an upstream replica", "url", m.name(), "error", err)
			}
		})
	}
	crew.Wait()
	b.rebuild(func(set *replicaSet) {
		for _, listed := range members {
			if m := set.find(listed.replica.id); m != nil {
				m.listing = listed.listing
			}
		}
	})
}

func (up *upstream) listReplica(ctx context.Context, c *Caller) (replicaListing, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	listing := replicaListing{attempted: true}
	var hashes [][]byte
	for _, list := range []string{"tools", "prompts"} {
		method := list + "/list"
		page := func(cursor []byte) ([]byte, error) { return up.listPage(ctx, c, method, cursor) }
		err := mcp.Paginate(list, maxToolPages, page, func(item []byte, _ bool) bool {
			hash, conflicts := up.ups.catalog.Compare(up.rec.Alias, method, item)
			hashes, listing.conflicts = append(hashes, hash[:]), listing.conflicts || conflicts
			return len(hashes) < maxTools
		})
		// Servers without prompts reject the request in many ways.
		failure, rejected := errors.AsType[*mcp.Error](err)
		absent := errors.Is(err, mcp.ErrNoList) || rejected && (method != mcp.ToolsList || failure.Code == mcp.CodeMethodNotFound)
		if err != nil && !absent {
			return listing, err
		}
	}
	slices.SortFunc(hashes, bytes.Compare)
	sum := sha256.Sum256(slices.Concat(hashes...))
	listing.digest = string(sum[:])
	return listing, nil
}

func (up *upstream) listPage(ctx context.Context, c *Caller, method string, cursor []byte) ([]byte, error) {
	var params []byte
	if cursor != nil {
		params = mcp.WithField(nil, cursor, "cursor")
	}
	reply, err := up.sendUntilDelivered(ctx, newDelivery(*c, mcp.Request(mcp.NumberID(0), method, params)), nil)
	if err != nil {
		return nil, err
	}
	if reply.Kind() != mcp.KindResult {
		return nil, reply.Err()
	}
	return reply.Result(), nil
}

// primaryURL returns the index of the first URL that is not drained.
func (s *settings) primaryURL() int {
	return max(0, slices.IndexFunc(s.Weights, func(weight uint32) bool { return weight > 0 }))
}

// referenceDigest returns the digest of the definitions that belong in the catalog, or "" if they are
// unknown. Only the primary URL can change a definition, so its outage does not promote a canary.
func (s *replicaSet) referenceDigest(primary int) (digest string) {
	for _, m := range s.members {
		switch {
		case m.draining() || m.listing.digest == "":
		case m.position != primary && digest != "":
			return digest
		case !m.listing.conflicts:
			return m.listing.digest
		case m.position == primary && digest == "":
			digest = m.listing.digest
		}
	}
	return digest
}

// markDifferences applies the listings of the members of set. b.mu must be held.
func (b *balancer) markDifferences(set *replicaSet, s *settings) {
	compares, primary := b.compares(s), s.primaryURL()
	pinned := compares && (s.Pin == record.PinChanges || s.Pin == record.PinEverything)
	reference := set.referenceDigest(primary)
	for i := range set.members {
		m := &set.members[i]
		listed := m.listing.digest != ""
		m.differs = compares && listed && m.listing.digest != reference && (reference != "" || m.listing.conflicts)
		// If no replica can be listed, the primary URL works like an upstream without replicas.
		exempt := m.listing.attempted && reference == "" && m.position == primary
		m.held = pinned && (m.differs || !listed && !exempt)
		if compares && !m.listing.attempted {
			set.pending = set.pending || pinned
			b.requestComparison()
		}
	}
	if reference == "" {
		return
	}
	if b.reference != "" && b.reference != reference {
		b.up.ups.catalog.ListChanged(b.up.rec.Alias, mcp.ToolsListChanged)
	}
	b.reference = reference
}
