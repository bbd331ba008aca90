package auth

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	stepUpMinInterval = time.Minute // minimum time between challenges unless the caller gained scopes
	maxStepUpBytes    = 2 << 20     // of the tracked callers
	maxChallenge      = 4 << 10     // bytes of scopes per challenge; clients limit headers to 8-16 KiB
)

// detailScope is the key of the fault.Forbidden detail that lists the scopes the client should
// request.
const detailScope = "scope"

// StepUp returns the error for a request that requires scopes that c's token lacks.
//
// If a challenge can help, the error has the detail "scope". It lists every scope that the new
// token needs, because clients replace their scopes with this list. For an API token, or a caller
// that was challenged in the last minute and has gained no scopes, the error has only a hint.
// Another challenge would make the client repeat the same request.
func (a *Auth) StepUp(c *exchange.Caller, lacking []string) error {
	if c.Method != MethodJWT {
		return fault.New(fault.Forbidden, "permission denied: this requires scopes that an API token cannot have: %s", strings.Join(lacking, " ")).
			WithHint("sign in instead, or ask an administrator for a token with a role that allows it")
	}
	refused := fault.New(fault.Forbidden, "permission denied: the token lacks the required scope %s", strings.Join(lacking, " "))
	if c.SignedIn && len(a.Approvable(lacking)) < len(lacking) {
		return refused.
			WithStep(fault.StepConfigure).
			WithHint("users cannot approve that scope at this gateway; an administrator can add it to auth.sign_in.scopes")
	}
	wanted := slices.DeleteFunc(a.requestNames(c, lacking), func(s string) bool { return !record.IsScope(s) })
	scope := strings.Join(wanted, " ")
	who := Challenged{c.Principal, c.ClientID, c.Scopes}
	if (c.SignedIn || slices.Contains(a.servers.list, c.Principal.Issuer)) && len(scope) <= maxChallenge && a.stepUps.first(who, time.Now()) {
		a.users.Challenged(who)
		return refused.WithHint("sign in again and approve the access that the client requests").WithDetail(detailScope, scope)
	}
	return refused.WithHint("disconnect the client and sign in again with the scopes %.1000s; if the new token also lacks them, ask the administrator of %s to allow them for this client", scope, c.Principal.Issuer)
}

// A Challenged identifies a principal and client that received a step-up challenge.
type Challenged struct {
	Who    record.Principal `cbor:"1,keyasint"`
	Client string           `cbor:"2,keyasint,omitempty"`
	Scopes []string         `cbor:"3,keyasint,omitempty"` // scopes that the token had
}

// NoteChallenge records a challenge sent by another node as if this node had sent it.
func (a *Auth) NoteChallenge(who Challenged) { a.stepUps.first(who, time.Now()) }

// stepUps tracks recent step-up challenges.
type stepUps struct {
	mu    sync.Mutex
	last  bytecache.Cache[stepUpKey, stepUp]
	swept time.Time
}

// A stepUpKey identifies a principal using a particular client.
type stepUpKey struct {
	principal record.Principal
	client    string
}

type stepUp struct {
	at   time.Time
	with []string // all scopes that the caller's tokens have had so far
}

// first reports whether c should be challenged and, if so, records the challenge.
func (s *stepUps) first(c Challenged, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	expired := func(u stepUp) bool { return now.Sub(u.at) >= stepUpMinInterval }
	if now.Sub(s.swept) >= stepUpMinInterval {
		s.swept = now
		s.last.DeleteFunc(expired)
	}
	key, scopes := stepUpKey{c.Who, c.Client}, c.Scopes
	if last, ok := s.last.Get(key); ok && !expired(last) {
		more := slices.DeleteFunc(slices.Clone(c.Scopes), func(scope string) bool { return slices.Contains(last.with, scope) })
		if len(more) == 0 {
			return false
		}
		// Accumulate the scopes. Otherwise an issuer that grants one scope and drops another would make
		// the client loop forever.
		scopes = slices.Concat(last.with, more)
	}
	s.last.Replace(key, stepUp{now, scopes}, bytecache.Strings(c.Who.Issuer, c.Who.Subject, c.Client)+bytecache.Strings(scopes...))
	return true
}
