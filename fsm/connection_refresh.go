package fsm

import (
	"cmp"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A provider that rotates refresh tokens revokes the whole grant if it receives one twice. A node
// therefore sends a refresh token only after BeginRefresh has committed, and BeginRefresh admits one
// process at a time.
//
// A fencing token would be wrong here. The response to a refresh holds the only valid token, so
// FinishRefresh accepts it from any process, however late, while the record holds the token that
// was spent.

const (
	// RefreshTakeover is how long, in log time, a refresh keeps other processes from starting one.
	RefreshTakeover = 40 * time.Second

	maxRefreshBackoff = 30 * time.Second
)

// RefreshDue returns the log time from which another refresh can begin, unless the process that
// began r ends earlier.
func RefreshDue(r *record.Refresh) record.LogTime {
	switch {
	case r.Node != "":
		return r.At.Add(RefreshTakeover)
	case r.Failures > 0:
		return r.At.Add(min(time.Second<<min(r.Failures-1, 5), maxRefreshBackoff))
	}
	return 0
}

// BeginRefresh gives one process the right to send a connection's refresh token once.
type BeginRefresh struct {
	Key     record.ConnectionKey `cbor:"1,keyasint"`
	Version uint64               `cbor:"2,keyasint"`
	Node    string               `cbor:"3,keyasint"`
	Process record.ID            `cbor:"4,keyasint"`
	Forced  bool                 `cbor:"5,keyasint,omitempty"` // the upstream rejected an unexpired token
}

func (*BeginRefresh) kind() kind { return kindBeginRefresh }

func (c *BeginRefresh) validate() error { return cmp.Or(c.Key.Validate(), record.ValidNode(c.Node)) }

func (c *BeginRefresh) apply(t *tx) Outcome {
	old, o, ok := t.connectionAt(c.Key, c.Version)
	switch {
	case !ok:
		return o
	case old.NeedsLogin:
		return reject(fault.Precondition, "the connection needs a login")
	case !t.isRunning(c.Node, c.Process): // other nodes would take over its refresh at once
		return reject(fault.Conflict, "node %s has not registered its process yet", quote(c.Node))
	}
	r := &old.Refresh
	abandoned := r.Node != "" && (r.Process == c.Process || !t.isRunning(r.Node, r.Process))
	if t.now < RefreshDue(r) && !abandoned {
		return reject(fault.Conflict, "another refresh is in progress or has just failed")
	}
	now := *old
	now.Refresh.Node, now.Refresh.Process, now.Refresh.At = c.Node, c.Process, t.now
	if c.Forced {
		now.Refresh.Forced = t.now
	}
	connections.put(t, old, &now)
	return accept()
}

func (*BeginRefresh) rejections() []rejection {
	return []rejection{
		{fault.NotFound, "it does not exist"},
		{fault.Precondition, "it has other tokens, or needs a login"},
		{fault.Conflict, "another refresh is in progress or has just failed, or the process is not a member"},
	}
}

func (t *tx) isRunning(node string, process record.ID) bool {
	m := members.get(t, tableMember.textKey(0, node))
	return m != nil && m.Process == process
}

// connectionAt returns a connection if its tokens are at version.
func (t *tx) connectionAt(k record.ConnectionKey, version uint64) (*record.Connection, Outcome, bool) {
	switch c := t.connection(k); {
	case c == nil:
		return nil, reject(fault.NotFound, "the connection does not exist"), false
	case c.Version != version:
		return nil, reject(fault.Precondition, "the connection has other tokens"), false
	default:
		return c, Outcome{}, true
	}
}

// FinishRefresh stores the result of sending the refresh token of Version. A response can have both
// new tokens and a failure, if only its refresh token is usable.
type FinishRefresh struct {
	Key     record.ConnectionKey `cbor:"1,keyasint"`
	Version uint64               `cbor:"2,keyasint"`
	Process record.ID            `cbor:"3,keyasint"`
	Tokens  record.Tokens        `cbor:"4,keyasint,omitzero"`

	Failure        string `cbor:"5,keyasint,omitempty"` // why there is no usable access token
	NeedsLogin     bool   `cbor:"6,keyasint,omitempty"`
	ClientRejected bool   `cbor:"7,keyasint,omitempty"`

	Profile *record.Profile `cbor:"8,keyasint,omitempty"` // set if the identity provider has confirmed the user
}

func (*FinishRefresh) kind() kind { return kindFinishRefresh }

func (c *FinishRefresh) validate() error {
	if len(c.Tokens.Sealed) == 0 && c.Failure == "" {
		return fault.New(fault.Invalid, "invalid refresh result: must have tokens or a failure")
	}
	result := record.Connection{Key: c.Key, Tokens: record.Tokens{Sealed: orPlaceholder(c.Tokens.Sealed)}, Refresh: record.Refresh{Reason: c.Failure}}
	return cmp.Or(result.Validate(), c.Profile.Validate())
}

func (c *FinishRefresh) apply(t *tx) Outcome {
	old, o, ok := t.connectionAt(c.Key, c.Version)
	if !ok {
		return o
	}
	now, hasTokens := *old, len(c.Tokens.Sealed) > 0
	if !hasTokens && old.Refresh.Process != c.Process {
		return reject(fault.Fenced, "another process has taken over the refresh") // and may yet succeed
	}
	now.Refresh, now.NeedsLogin = record.Refresh{Forced: old.Refresh.Forced}, c.NeedsLogin
	if hasTokens {
		now.Tokens, now.Version, now.Used = c.Tokens, t.revision, t.now
	}
	if c.Failure != "" {
		now.Refresh.At, now.Refresh.Failures, now.Refresh.Reason = t.now, old.Refresh.Failures+1, c.Failure
	}
	if c.NeedsLogin && c.Key.Credential == record.IssuerCredential {
		t.signOut(c.Key.User, cutoffRejected) // a later sign-in must not make them valid again
	}
	t.applyProfile(&now, c.Profile)
	connections.put(t, old, &now)
	if of, _ := t.credential(c.Key.Credential); of != nil && old.ValidFor(of) && (hasTokens || c.ClientRejected) {
		updated := *of
		updated.Login.ClientRejected = 0
		if !hasTokens {
			updated.Login.ClientRejected = cmp.Or(of.Login.ClientRejected, t.now)
		}
		t.updateCredential(of, &updated)
	}
	return accept()
}

func (*FinishRefresh) rejections() []rejection {
	return []rejection{
		{fault.NotFound, "it does not exist"},
		{fault.Precondition, "it has other tokens"},
		{fault.Fenced, "the refresh failed, and another process has taken over"},
	}
}
