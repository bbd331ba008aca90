package raftnode

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// Alarm names. No other names are used.
const (
	AlarmDisk     = "disk"       // the file system of the data directory is almost full
	AlarmSlowDisk = "slow_disk"  // commits to the Raft log are persistently slow
	AlarmClock    = "clock"      // the wall clock disagrees with the voters, or is behind the log
	AlarmDigest   = "digest"     // the nodes' state digests differ
	AlarmDiverged = "diverged"   // this node's state is damaged or differs from the majority's
	AlarmRemoved  = "removed"    // this node is no longer a member
	AlarmArchive  = "archive"    // the log is not being archived
	AlarmBackup   = "backup"     // a scheduled backup cannot be taken
	AlarmVerify   = "verify"     // the latest backup failed verification or cannot be verified
	AlarmPrune    = "prune"      // data past its retention cannot be deleted
	AlarmAge      = "backup_age" // the latest backup is too old, for any reason
	AlarmKey      = "backup_key" // a backup encryption key is due for rotation
	AlarmHistory  = "history"    // part of the archived log is damaged or missing
	AlarmFormer   = "former"     // this node is empty, but backups of its cluster exist
	AlarmAudit    = "audit"      // audit events cannot be written
	AlarmFirewall = "firewall"   // this node does not enforce all firewall rules
	AlarmSessions = "sessions"   // the local session directory was damaged or cannot be opened
	AlarmGap      = "gap"        // entries were lost before archiving and no backup covers the gap yet
	AlarmSink     = "audit_sink" // an audit sink is not accepting events
	AlarmRootKey  = "root_key"   // a root key is unreachable or unusable
	AlarmKit      = "kit"        // the recovery kit has not been tested for a year
	AlarmSealing  = "sealing"    // files cannot be encrypted, decrypted or rekeyed
	AlarmTurn     = "turn"       // a node has not returned from a restart, or timed out waiting for the restart lock

	AlarmCertificate = "certificate"     // the peer certificate expires soon
	AlarmTLS         = "tls_certificate" // another certificate of the node expires soon or cannot be read
	AlarmSettings    = "settings"        // the nodes have had different settings for ten minutes

	AlarmHomeDamage  = "home_damage"  // the latest archive of a home is damaged or missing
	AlarmHomeDiscard = "home_discard" // the archives of a discarded home cannot be deleted

	AlarmCacheRedis = "cache_redis" // the Redis cache is failing or holds tampered values
	AlarmCacheDisk  = "cache_disk"  // the disk cache is failing or holds tampered values

	AlarmLoginClient  = "login_client"   // a provider rejects the gateway's OAuth client
	AlarmSignInClient = "sign_in_client" // an identity provider rejects the gateway's OAuth client
	AlarmLoginCatalog = "login_catalog"  // the account that lists an upstream needs a new login

	AlarmState         = "state"          // the state directory is invalid, was rejected, or is paused after a restore
	AlarmStateMismatch = "state_mismatch" // the voters have had different state directories for five minutes
	AlarmStateDrift    = "state_drift"    // a forced change overrides the state directory
)

// An Alarm is a condition that needs an operator's attention.
type Alarm struct {
	Name    string    `cbor:"1,keyasint" json:"name"`
	Message string    `cbor:"2,keyasint" json:"message"`
	Since   time.Time `cbor:"3,keyasint" json:"since"`
}

// alarms is the set of active alarms.
type alarms struct {
	log     *slog.Logger
	metrics *Metrics

	mu  sync.Mutex
	set map[string]Alarm
}

func newAlarms(log *slog.Logger, m *Metrics) *alarms {
	return &alarms{log: log, metrics: m, set: make(map[string]Alarm)}
}

// raise raises the named alarm, or updates its message if it is already active. Only a new alarm is
// logged.
func (a *alarms) raise(name, format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	alarm, old := a.set[name]
	if !old {
		alarm = Alarm{Name: name, Since: time.Now().UTC()}
	}
	alarm.Message = fmt.Sprintf(format, args...)
	a.set[name] = alarm
	a.metrics.alarms.WithLabelValues(name).Set(1)
	if !old {
		a.log.Error("alarm raised", "alarm", name, "message", alarm.Message)
	}
}

func (a *alarms) clear(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, ok := a.set[name]; !ok {
		return
	}
	delete(a.set, name)
	a.metrics.alarms.WithLabelValues(name).Set(0)
	a.log.Info("alarm cleared", "alarm", name)
}

// Raise raises an alarm on behalf of a higher-level package, or updates its message. name must be
// one of the Alarm constants.
func (n *Node) Raise(name, message string) { n.alarms.raise(name, "%s", message) }

// Clear clears the named alarm. It does nothing if the alarm is not active.
func (n *Node) Clear(name string) { n.alarms.clear(name) }

// raised reports whether list contains the named alarm.
func raised(list []Alarm, name string) bool {
	return slices.ContainsFunc(list, func(a Alarm) bool { return a.Name == name })
}

// list returns the active alarms, sorted by name.
func (a *alarms) list() []Alarm {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := make([]Alarm, 0, len(a.set))
	for _, alarm := range a.set {
		list = append(list, alarm)
	}
	slices.SortFunc(list, func(x, y Alarm) int { return strings.Compare(x.Name, y.Name) })
	return list
}
