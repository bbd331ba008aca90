package useraccount

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// MaxIdle is how long an unused connection is retained.
	MaxIdle = 90 * 24 * time.Hour

	// The first scan waits, because after a recovery operators check that the records are unchanged.
	firstScan    = 5 * time.Minute
	scanInterval = time.Hour

	maxBatchBytes = 256 << 10              // of resealed tokens in one command
	batchPause    = 100 * time.Millisecond // between commands, to leave room for other writes
)

// Maintain is the leader task for term (see raftnode.Node.LeaderTask). It raises the alarms about logins,
// removes invalid and idle connections, and reseals tokens so that the key ring can drop old keys.
func (m *Manager) Maintain(ctx context.Context, term raftnode.Term) error {
	defer m.setRejectedRefreshes(nil)
	defer m.node.Clear(raftnode.AlarmLoginCatalog)
	if m.keys.Ready(ctx) != nil {
		return nil //nolint:nilerr // ctx is done
	}
	nextScan := time.Now().Add(firstScan)
	var generations map[string]uint64
	for {
		now, err := m.checkCredentials(ctx)
		if err != nil {
			return err
		}
		invalidated := false
		for name, generation := range generations {
			invalidated = invalidated || now[name] != generation
		}
		generations = now
		if invalidated || time.Now().After(nextScan) {
			if err := m.scan(ctx, term); err != nil {
				return err
			}
			nextScan = time.Now().Add(scanInterval)
		}
		_ = wait.SleepOr(ctx, upkeepInterval, m.sweep)
		if wait.Sleep(ctx, batchPause) != nil {
			return nil //nolint:nilerr // ctx is done
		}
	}
}

// checkCredentials updates the alarms, and returns the generation of each credential that has
// connections.
func (m *Manager) checkCredentials(ctx context.Context) (generations map[string]uint64, err error) {
	generations = make(map[string]uint64)
	var clients, catalogs []string
	err = m.read(ctx, raftnode.Any, func(view *fsm.View) error {
		for c, err := range view.Credentials(0, "") {
			if err != nil {
				return err
			}
			if c.HasConnections() {
				generations[c.Name] = c.Login.Generation
			}
		}
		if len(generations) == 0 {
			return nil
		}
		for u, err := range view.Upstreams(0, "") {
			if err != nil {
				return err
			}
			if generations[u.Credential] == 0 || u.Disabled {
				continue
			}
			t, err := TargetOf(view, u.Alias, record.Catalog)
			if err != nil {
				return err
			}
			if t.Credential.Login.ClientRejected != 0 {
				clients = append(clients, fmt.Sprintf("the provider of upstream %s rejects the gateway's OAuth client, so tokens cannot be refreshed; run: %s", u.Alias, clientHint(u.Alias, &t.Credential)))
			}
			if _, lost, err := CatalogState(view, &t.Credential); err != nil {
				return err
			} else if lost {
				catalogs = append(catalogs, fmt.Sprintf("the account that lists upstream %s needs a login; run: mcpraft upstreams login %[1]s --catalog", u.Alias))
			}
		}
		return nil
	})
	m.setRejectedRefreshes(clients)
	m.setAlarm(raftnode.AlarmLoginCatalog, catalogs)
	return generations, err
}

// CatalogState reports whether the upstreams of a credential can be listed with a connection, and
// if not, whether they could before.
func CatalogState(view *fsm.View, of *record.Credential) (connected, lost bool, err error) {
	key, named := of.ConnectionOf(record.Catalog)
	if !named {
		return false, false, nil
	}
	c, err := view.Connection(0, key)
	if fault.Of(err) == fault.NotFound || err == nil && !c.ValidFor(of) {
		return false, of.Login.Personal, nil // a shared account that was removed is not a failure
	}
	return err == nil && !Unusable(&c), err == nil && Unusable(&c), err
}

// Unusable reports whether the user of c has to log in again.
func Unusable(c *record.Connection) bool {
	t := &c.Tokens
	return c.NeedsLogin || !t.Refreshable && t.Expires != 0 && time.Now().After(t.Expires.Time())
}

// scan visits all connections, in batches.
func (m *Manager) scan(ctx context.Context, term raftnode.Term) error {
	for behind := new(record.ConnectionKey); behind != nil; {
		var commands []fsm.Command
		err := m.read(ctx, raftnode.Any, func(view *fsm.View) (err error) {
			commands, behind, err = m.nextBatch(view, behind)
			return err
		})
		if err != nil {
			return err
		}
		for _, c := range commands {
			if _, err := m.node.Propose(ctx, raftnode.Request{Actor: m.c.Actor, Command: c, Term: uint64(term)}); err != nil {
				return err
			}
			if err := wait.Sleep(ctx, batchPause); err != nil {
				return err
			}
		}
	}
	return nil
}

// nextBatch returns the commands for the next connections after behind that need a change. last is
// nil at the end of the table.
func (m *Manager) nextBatch(view *fsm.View, behind *record.ConnectionKey) (commands []fsm.Command, last *record.ConnectionKey, err error) {
	var removed []record.Connection
	var resealed []fsm.ConnectionUpdate
	var of record.Credential
	size := 0
	for c, err := range view.Connections(0, "", behind) {
		if err == nil && of.Name != c.Key.Credential {
			if of, err = view.Credential(0, c.Key.Credential); fault.Of(err) == fault.NotFound {
				of, err = record.Credential{Name: c.Key.Credential}, nil
			}
		}
		switch {
		case err != nil:
			return nil, nil, err
		case !c.ValidFor(&of) || time.Since(view.Date(c.Used).Time()) > MaxIdle:
			removed = append(removed, c)
		case !m.keys.Current(c.Tokens.Sealed):
			if sealed := m.reseal(&c); sealed != nil {
				resealed, size = append(resealed, fsm.ConnectionUpdate{Key: c.Key, Version: c.Version, Resealed: sealed}), size+len(sealed)
			}
		}
		if len(removed)+len(resealed) == fsm.MaxConnectionBatch || size > maxBatchBytes {
			last = &c.Key
			break
		}
	}
	if len(removed) > 0 {
		commands = append(commands, removalOf(removed))
	}
	if len(resealed) > 0 {
		commands = append(commands, &fsm.UpdateConnections{Updates: resealed})
	}
	return commands, last, nil
}

// reseal returns the tokens of c under the current key, or nil if they cannot be decrypted.
func (m *Manager) reseal(c *record.Connection) (sealed []byte) {
	s, err := m.open(c)
	if err == nil {
		sealed, err = m.seal(c.Key, s)
	}
	if err != nil {
		m.c.Logger.Error("cannot reseal a connection with the latest key", "credential", c.Key.Credential, "error", err)
	}
	return sealed
}
