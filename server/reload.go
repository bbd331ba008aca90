package server

import (
	"context"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/server/operations/configdiff"
)

// Peer operations (docs/format/peer.md).
var (
	opSettings = peer.Op[struct{}, configdiff.Report](peerop.Settings)
	opReload   = peer.Op[struct{}, adminapi.NodeReload](peerop.Reload)
)

const (
	// The alarm for differing settings waits for longer than a rolling restart takes.
	mismatchAlarmAfter = 10 * time.Minute
	mismatchInterval   = time.Minute
)

// A ConfigSource is the origin of a Config, such as a set of files. It must be safe for concurrent use.
type ConfigSource interface {
	// Reload reads the source again. After an error, nothing has changed.
	Reload() (Reloaded, error)
	// Report returns the settings in effect that should be the same on all nodes.
	Report() configdiff.Report
	// Text returns the replacement for Config.Settings.
	Text() string
}

// Reloaded holds the parts of a Config that can change while the server runs.
type Reloaded struct {
	Changed, RestartNeeded, Ignored []string // configuration keys

	AllowPrivate bool
	Origins      []string
	Proxies      auth.Proxies
	Backup       archive.Rules
}

// Reload applies the current content of Config.Source, as after a signal. The audit log names this node
// as the actor.
func (s *Server) Reload() error {
	began := time.Now()
	_, err := s.reload()
	s.auditReload(began, err)
	return err
}

func (s *Server) auditReload(began time.Time, err error) {
	s.audit.Operation(&audit.Operation{
		Caller: &exchange.Caller{Principal: s.principal()}, Name: adminapi.OpReloadConfig.String(),
		On: record.Pattern{What: record.PatternCluster}, Began: began, Err: err,
	})
}

func (s *Server) reload() (Reloaded, error) {
	if s.c.Source == nil {
		return Reloaded{}, fault.New(fault.Invalid, "this node has no configuration files")
	}
	s.reloading.Lock()
	defer s.reloading.Unlock()
	r, err := s.c.Source.Reload()
	if err != nil {
		// The error can quote a secret, and auditors can read the log.
		s.log.Error("cannot reload an invalid configuration; nothing has changed; to see the errors, run: mcpraft config validate FILE")
		return r, err
	}
	s.private.Set(r.AllowPrivate)
	s.proxied.Store(len(r.Proxies) > 0)
	s.front.SetTrust(r.Origins, r.Proxies)
	s.api.SetProxies(r.Proxies)
	s.archiver.SetRules(r.Backup)
	if s.commands.Poll() {
		s.node.Announce()
	}
	s.upstreams.RestartChanged()
	s.log.Info("configuration reloaded", "changed", strings.Join(r.Changed, " "))
	if len(r.RestartNeeded) > 0 {
		s.log.Warn("restart needed", "keys", strings.Join(r.RestartNeeded, " "))
	}
	if len(r.Ignored) > 0 {
		s.log.Warn("ignoring keys that apply only to a new cluster", "keys", strings.Join(r.Ignored, " "))
	}
	return r, nil
}

// nodeConfigs reaches the configuration of any member.
type nodeConfigs struct {
	reload   nodeQuery[adminapi.NodeReload]
	settings nodeQuery[configdiff.Report]
}

func (n nodeConfigs) Reload(ctx context.Context, node string) (adminapi.NodeReload, error) {
	return n.reload(ctx, node)
}

func (n nodeConfigs) Settings(ctx context.Context, node string) (configdiff.Report, error) {
	return n.settings(ctx, node)
}

func (s *Server) nodeConfigs() nodeConfigs {
	return nodeConfigs{
		reload: serveQuery(s, opReload, func(context.Context) adminapi.NodeReload {
			r, err := s.reload()
			if err != nil {
				s.auditReload(time.Now(), err) // the administrator's request as a whole succeeds
				return adminapi.NodeReload{Node: s.c.Node.Node, Error: strings.ToValidUTF8(err.Error(), "?"), Invalid: true}
			}
			return adminapi.NodeReload{Node: s.c.Node.Node, Changed: r.Changed, RestartNeeded: r.RestartNeeded, Ignored: r.Ignored}
		}),
		settings: serveQuery(s, opSettings, func(context.Context) (r configdiff.Report) {
			if s.c.Source != nil {
				r = s.c.Source.Report()
			}
			return r
		}),
	}
}

func (s *Server) SettingsText() string {
	if s.c.Source == nil {
		return s.c.Settings
	}
	return s.c.Source.Text()
}

// watchSettings is the leader task that raises an alarm if settings keep differing between nodes.
func (s *Server) watchSettings(ctx context.Context, _ raftnode.Term) error {
	watchMismatch(ctx, s.node, s.api.SettingsMismatch)
	return nil
}

func watchMismatch(ctx context.Context, alarms archive.Alarms, mismatch func(context.Context) string) {
	defer alarms.Clear(raftnode.AlarmSettings)
	tick := time.NewTicker(mismatchInterval)
	defer tick.Stop()
	for agreed := time.Now(); ; {
		if wait.For(ctx, tick.C) != nil {
			return
		}
		if message := mismatch(ctx); message == "" {
			agreed = time.Now()
			alarms.Clear(raftnode.AlarmSettings)
		} else if time.Since(agreed) >= mismatchAlarmAfter {
			alarms.Raise(raftnode.AlarmSettings, message)
		}
	}
}
