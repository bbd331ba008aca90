package authserver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

const (
	requestTimeout = 15 * time.Second
	maxBody        = 16 << 10 // bytes
)

// A Node is the part of a raftnode.Node that the server uses.
type Node interface {
	raftnode.Replica
	// LeaderChanged returns when this node last lost or found a leader.
	LeaderChanged() time.Time
	// Now returns the time by which tokens and rules expire.
	Now() time.Time
}

// Config holds the options of a Server.
type Config struct {
	auth.SignIn
	PublicURL string
	Actor     record.Principal // this node
	AdminTLS  bool             // the admin port uses TLS
	MCPTLS    bool             // the MCP port uses TLS

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// A Server is one node's part of the authorization server. It is safe for concurrent use.
type Server struct {
	node      Node
	auth      *auth.Auth
	accounts  *useraccount.Manager
	exchanged func(*Exchange)

	c         Config
	newest    *raftnode.PacedReader
	documents *documents
	requests  *prometheus.CounterVec
}

// New returns a Server. It starts no goroutines.
//
// documents fetches client ID metadata documents. Anyone can choose their URLs, so it must connect only to
// public addresses. exchanged receives every request to redeem an ID-JAG, for the audit log. It must not block.
func New(node Node, a *auth.Auth, accounts *useraccount.Manager, documents http.RoundTripper, exchanged func(*Exchange), c Config) *Server {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.TokenLifetime, c.CheckInterval = cmp.Or(c.TokenLifetime, auth.DefaultTokenLifetime), cmp.Or(c.CheckInterval, auth.DefaultCheckInterval)
	s := &Server{
		node: node, auth: a, accounts: accounts, exchanged: exchanged,
		c: c, newest: raftnode.NewPacedReader(node), documents: newDocuments(documents, c.Logger),
	}
	s.requests = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_sign_in_requests_total",
		Help: "Requests to the gateway's OAuth endpoints, by endpoint (register, token or revoke) and outcome (ok or an OAuth error code).",
	}, []string{"endpoint", "outcome"})
	if c.Registerer != nil {
		c.Registerer.MustRegister(s.requests)
	}
	return s
}

// Issuers returns the names of the identity providers at which users can sign in.
func (s *Server) Issuers() []string { return s.c.Issuers }

// An Error is an OAuth error response (RFC 6749, sections 4.1.2.1 and 5.2).
type Error struct {
	Code        string
	Description string
}

func (e *Error) Error() string { return e.Description }

// Kind returns fault.Unavailable if a retry can succeed, and otherwise fault.Invalid.
func (e *Error) Kind() fault.Kind {
	if e.Code == unavailable {
		return fault.Unavailable
	}
	return fault.Invalid
}

// Error codes of RFC 6749, RFC 7591 and RFC 8707.
const (
	invalidRequest  = "invalid_request"
	invalidClient   = "invalid_client"
	invalidGrant    = "invalid_grant"
	invalidTarget   = "invalid_target"
	invalidRedirect = "invalid_redirect_uri"
	invalidMetadata = "invalid_client_metadata"
	unavailable     = "temporarily_unavailable"

	unauthorizedClient = "unauthorized_client"
	unsupportedGrant   = "unsupported_grant_type"
)

// oauthError returns an Error. The description is reduced to the characters that RFC 6749 allows.
func oauthError(code, format string, args ...any) *Error {
	return &Error{code, strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' || r == '"' || r == '\\' {
			return '\''
		}
		return r
	}, fmt.Sprintf(format, args...))}
}

// A call is one request to an endpoint.
type call struct {
	*Server
	ctx context.Context
	r   *http.Request
	q   *exchange.Request
}

// Serve serves /register, /token and /revoke. path has no prefix, and q has the request's ID and
// client address.
func (s *Server) Serve(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	c, endpoint := &call{s, ctx, r, q}, strings.Trim(path, "/")
	var result any
	var err error
	status, outcome := http.StatusOK, "ok"
	switch {
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", http.MethodPost)
		status, err = http.StatusMethodNotAllowed, oauthError(invalidRequest, "this endpoint accepts only POST")
	case endpoint == "register":
		status = http.StatusCreated
		result, err = c.register()
	case endpoint == "token":
		result, err = c.token()
	default:
		result, err = struct{}{}, c.revoke()
	}
	if err != nil {
		e, isOAuth := errors.AsType[*Error](err)
		switch {
		case !isOAuth: // clients discard their tokens after any other error
			s.c.Logger.Warn("cannot serve an OAuth request", "endpoint", endpoint, "request_id", q.ID, "error", err)
			w.Header().Set("Retry-After", "1")
			status, e = http.StatusServiceUnavailable, oauthError(unavailable, "%s; try again", fault.As(err).Message)
		case e.Code == invalidClient:
			w.Header().Set("WWW-Authenticate", `Basic realm="mcpraft"`)
			status = http.StatusUnauthorized
		case status != http.StatusMethodNotAllowed:
			status = http.StatusBadRequest
		}
		outcome, result = e.Code, map[string]string{"error": e.Code, "error_description": e.Description}
	}
	s.requests.WithLabelValues(endpoint, outcome).Inc()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(result) // fails only if the client is gone
}

// proposer returns a Proposer that acts for user. action names the change in the audit log, and can be
// "" for the command's default.
func (c *call) proposer(user record.Principal, action string) useraccount.Proposer {
	return func(ctx context.Context, command fsm.Command) error {
		origin := record.Origin{Address: c.q.Remote, Agent: c.q.Agent, Action: action}
		_, err := c.node.Propose(ctx, raftnode.Request{Actor: user, RequestID: c.q.ID, Origin: origin, Command: command})
		return err
	}
}

// signIn returns a sign-in, or the zero value if it is not live. The result reflects every change that
// was committed before the call. Without a leader, it fails sooner than a proposal.
func (s *Server) signIn(ctx context.Context, id record.ID) (none record.SignIn, err error) {
	view, err := s.newest.Read(ctx)
	if err != nil {
		return none, err
	}
	defer view.Close()
	in, err := view.SignIn(0, id)
	if fault.Of(err) == fault.NotFound || err == nil && !IsLive(view, s.node.Now(), &in) {
		return none, nil
	}
	return in, err
}

// IsLive reports whether a sign-in of view is valid now.
func IsLive(view *fsm.View, now time.Time, in *record.SignIn) bool {
	return in.Live(view.Meta().Timeline, view.Now(now))
}

// SignInsOf returns the live sign-ins of a user, oldest first.
func SignInsOf(view *fsm.View, now time.Time, user record.Principal) (live []record.SignIn, err error) {
	u, err := view.User(0, user)
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	}
	for _, id := range u.SignIns {
		in, err := view.SignIn(0, id)
		if err != nil {
			return nil, err
		}
		if IsLive(view, now, &in) {
			live = append(live, in)
		}
	}
	return live, err
}
