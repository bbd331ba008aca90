package auth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
)

// Authentication methods, as recorded in exchange.Caller.Method.
const (
	MethodJWT   = "jwt"
	MethodToken = "token"
	MethodDev   = "dev"
)

// TokenIssuer is the issuer of the principals that the cluster's own tokens represent, unless a
// token was created for a principal of another issuer.
const TokenIssuer = record.TokenIssuer

// Reserved reports whether issuer is reserved for the cluster's own principals. A JWT must not use
// a reserved issuer.
func Reserved(issuer string) bool { return issuer == TokenIssuer || issuer == record.NodeIssuer }

// MaxCredentials is the maximum size in bytes of the credentials that Authenticate accepts.
const MaxCredentials = 16 << 10

const maxIssuers = 16

// A Static is a token defined in the node's configuration. It grants full administrative access to
// the cluster.
type Static struct {
	Name   string // subject of the principal
	Secret string // at least MinSecret bytes
	Method string // MethodToken or MethodDev
}

// Options holds the authentication settings from the node's configuration.
type Options struct {
	Static    []Static
	Issuers   []Issuer      // at most 16, each with a distinct Issuer field
	PublicURL string        // scheme://host[:port][/prefix] at which clients reach MCP
	Root      seal.Ring     // root keys; every node needs a key that the others seal for
	Rotation  time.Duration // how long a ring key is used; 0 means DefaultRotation
	HTTP      *http.Client  // fetches issuer keys and metadata; the default follows no redirects

	SignIn SignIn

	// Reread reloads Root from the key files. If Reread is nil, the root keys never change.
	Reread func() (seal.Ring, error)
}

// Validate returns all errors in o.
func (o *Options) Validate() error {
	var errs []error
	if o.Root.Empty() {
		errs = append(errs, errors.New("auth: no root key for the cluster's key ring"))
	}
	if o.Rotation < 0 {
		errs = append(errs, fmt.Errorf("auth: rotation %v is negative", o.Rotation))
	}
	for _, s := range o.Static {
		if s.Name == "" || len(s.Secret) < MinSecret {
			errs = append(errs, fmt.Errorf("auth: token %q has %d bytes; it must have a name and at least %d bytes", s.Name, len(s.Secret), MinSecret))
		}
	}
	if len(o.Issuers) > maxIssuers {
		errs = append(errs, fmt.Errorf("auth: %d issuers, the limit is %d", len(o.Issuers), maxIssuers))
	}
	seen := map[string]string{}
	for _, i := range o.Issuers {
		errs = append(errs, i.Validate())
		if first, twice := seen[i.Issuer]; twice {
			errs = append(errs, fmt.Errorf("auth: issuers %s and %s are both %q", first, i.Name, i.Issuer))
		}
		seen[i.Issuer] = i.Name
		if first, twice := seen[i.ID]; twice && first != i.Name {
			errs = append(errs, fmt.Errorf("auth: issuers %s and %s both have the ID %q", first, i.Name, i.ID))
		}
		seen[i.PrincipalIssuer()] = i.Name
		if IsForMCP(o.PublicURL, i.AdminAudience) {
			errs = append(errs, fmt.Errorf("auth: issuer %s: MCP clients request tokens for the admin audience %q; choose a different audience", i.Name, i.AdminAudience))
		}
	}
	return errors.Join(append(errs, o.validateSignIn()...)...)
}

// A Node is the part of a raftnode.Node that authentication uses.
type Node interface {
	raftnode.Replica
	Alarms
	Peers
	// AwaitsRestore returns an error while this node has no data and waits for a restore.
	AwaitsRestore() error
	// CheckClock returns an error while this node's clock must not decide whether a token has expired.
	CheckClock() error
	// Now returns the time by which tokens and rules expire.
	Now() time.Time
}

// Rules provides the current access rules. *access.Access implements it.
type Rules interface {
	// IsBlocked reports whether a caller is denied despite valid credentials. It is not called for static
	// tokens, so that an administrator can always regain access.
	IsBlocked(*exchange.Caller) bool
	// Lockout returns the reason if IsBlocked denies a caller because of the SCIM directory.
	Lockout(*exchange.Caller) exchange.Lockout
	// Fresh returns an error while this node cannot determine who is allowed to use MCP.
	Fresh() error
	// Scopes returns the scopes that grant additional permissions, sorted.
	Scopes() []string
}

// Users receives what authentication learns about users. Only Flush and SaveIdentity can block.
type Users interface {
	// Observe is called for a user whose record is missing or out of date.
	Observe(fsm.Observation)
	// Flush commits the observations so far.
	Flush(context.Context) error
	// Admitted is called when the credentials of a user have been verified.
	Admitted(*exchange.Caller)
	// NamesAddress reports whether a rule names an email address at the issuer with the given ID.
	NamesAddress(ctx context.Context, issuer string) bool
	// StartCheck starts a check of a user at the identity provider.
	StartCheck(user record.Principal, maxAge time.Duration)
	// SaveIdentity stores the tokens with which StartCheck can ask about a user who has just signed in.
	SaveIdentity(ctx context.Context, id *Identity, propose func(context.Context, fsm.Command) error) error
	// Challenged is called for each caller that receives a step-up challenge, so that the other nodes can
	// be notified (see NoteChallenge).
	Challenged(Challenged)
}

// Config holds the options of an Auth.
type Config struct {
	Options
	Actor record.Principal // this node, as the actor of its proposals
	Dir   string           // the node's data directory; if it is "", fetched issuer keys do not survive a restart

	Observe    func(Attempt)         // nil, or receives the outcomes of sign-ins and of the issuers' tokens; must not block
	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// An Auth authenticates callers. It is safe for concurrent use. To keep it up to date, call Run and
// pass state changes to Changed.
type Auth struct {
	node  Node
	rules Rules
	users Users

	c         Config
	log       *slog.Logger
	binder    Binder
	static    []staticSum
	verifiers []*verifier // in configuration order
	stores    []*keyStore
	keys      *keyring.KeyRing
	rotation  *keyring.Rotation
	cache     cache
	newest    *raftnode.PacedReader // looks up API tokens that this replica does not have yet

	mu       sync.Mutex // never held while blocking
	watchers []func()
	metrics  *metrics
	servers  *servers
	stepUps  stepUps
	checks   recentChecks

	reviewDue chan struct{} // capacity 1; wakes Confirm

	rejections rejectionLimiter
}

type staticSum struct {
	sum    tokenSum
	caller exchange.Caller
}

// New returns an Auth. It starts no goroutines.
//
// members and trial are passed to keyring.NewRotation.
func New(node Node, rules Rules, users Users, members keyring.Members, trial keyring.Trial, c Config) (*Auth, error) {
	if err := c.Validate(); err != nil {
		return nil, fault.New(fault.Invalid, "%v", err)
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.HTTP = cmp.Or(c.HTTP, newClient())
	a := &Auth{
		node:    node,
		rules:   rules,
		users:   users,
		c:       c,
		log:     c.Logger,
		binder:  c.Issuers,
		newest:  raftnode.NewPacedReader(node),
		metrics: newMetrics(c.Registerer),

		reviewDue: make(chan struct{}, 1),
	}
	a.stepUps.last.Limit = maxStepUpBytes
	a.keys = keyring.New(c.Root, node, keyring.Options{Reread: c.Reread, AwaitsRestore: node.AwaitsRestore, OnLoad: a.invalidateCache, Logger: c.Logger})
	a.rotation = keyring.NewRotation(node, a.keys, members, trial, keyring.RotationConfig{Actor: c.Actor, Period: c.Rotation, Logger: c.Logger})
	for _, s := range c.Static {
		a.static = append(a.static, staticSum{sha256.Sum256([]byte(s.Secret)), exchange.Caller{
			Principal: record.Principal{Issuer: TokenIssuer, Subject: s.Name},
			Method:    cmp.Or(s.Method, MethodToken),
			Admin:     true,
		}.Identified()})
	}
	clientAlarm := &issuerAlarm{name: raftnode.AlarmSignInClient, alarms: node}
	keysAlarm := &issuerAlarm{name: alarmIssuerKeys, alarms: node}
	openAlarm := &issuerAlarm{name: alarmOpenIssuer, alarms: node}
	for _, i := range c.Issuers {
		openAlarm.set(i.Name, i.openProblem())
		v, err := newVerifier(i, c.PublicURL, c.HTTP, c.Logger)
		if err != nil {
			return nil, fmt.Errorf("issuer %s: %w", i.Name, err)
		}
		v.clockOffsets = func() record.ClockOffsets { return raftnode.ClockOffsets(context.Background(), node) }
		if v.remote != nil {
			v.remote.changed, v.remote.seen, v.remote.alarm = a.invalidateCache, a.metrics.refreshed(i.Name), keysAlarm
			if c.Dir != "" {
				a.stores = append(a.stores, newKeyStore(v.remote, node, keyFileOf(c.Dir, i.Issuer)))
			}
		}
		v.idp.report = func(issuer string, rejection error) {
			clientAlarm.set(issuer, v.c.Login.clientProblem(issuer, rejection))
		}
		v.subjectClaims = a.subjectClaims
		v.signIn = slices.Contains(c.SignIn.Issuers, i.Name)
		a.verifiers = append(a.verifiers, v)
	}
	if a.servers = newServers(c.Issuers, c.HTTP); c.SignIn.Enabled() { // clients use the first server, unless they are configured for another
		a.servers.list = slices.Insert(a.servers.list, 0, c.PublicURL)
	}
	node.Handle(opIssuerKeys.ServedBy(a.exchangeKeys))
	return a, nil
}

// Keys returns the cluster's key ring.
func (a *Auth) Keys() *keyring.KeyRing { return a.keys }

// Rotation returns the leader task that maintains the key ring.
func (a *Auth) Rotation() *keyring.Rotation { return a.rotation }

// Watch registers f to be called whenever a token, a cluster key or an issuer key changes.
// Authenticate already reflects the change when f runs. f must not block. Watch can be called at
// any time.
func (a *Auth) Watch(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.watchers = append(a.watchers, f)
}

// invalidateCache clears the token cache and notifies the watchers, so that every caller is
// authenticated again.
func (a *Auth) invalidateCache() {
	a.cache.clear()
	a.Recheck()
}

// Recheck notifies the watchers. Call it when the set of blocked callers changes or Rules.Fresh
// starts to fail.
func (a *Auth) Recheck() {
	a.mu.Lock()
	watchers := a.watchers
	a.mu.Unlock()
	for _, f := range watchers {
		f()
	}
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (a *Auth) Changed(changes []fsm.Change) {
	var users map[string]bool
	var subjects []string
	for _, c := range changes {
		switch c.Kind {
		case fsm.ChangedUser:
			if isClientCutoff(c.Key) { // the cache has no index by client
				a.cache.clear()
			}
			if users == nil {
				users = make(map[string]bool)
			}
			users[record.FoldASCII(c.Key)] = true
			fallthrough // the API tokens by the user depend on the user's other subjects
		case fsm.ChangedDirectoryUser:
			_, subject, _ := strings.Cut(c.Key, "\x00")
			subjects = append(subjects, fsm.FoldedID(record.Principal{Subject: subject}).Subject)
		case fsm.ChangedDirectoryGroup:
			if issuer, _, _ := strings.Cut(c.Key, "\x00"); cmp.Or(a.binder.Issuer(issuer), new(Issuer)).SCIM != nil {
				a.invalidateCache()
			}
		case fsm.ChangedToken:
			wait.Wake(a.reviewDue)
			a.cache.evictToken(c.Key)
			a.Recheck()
		case fsm.ChangedKeyRing, fsm.ChangedAll:
			a.invalidateCache()
			a.keys.Changed()
			a.rotation.Wake()
		}
	}
	if users != nil || subjects != nil {
		wait.Wake(a.reviewDue)
		a.cache.evictUsers(users, subjects...)
		a.Recheck()
	}
}

// Run keeps the key ring and the issuers' keys up to date, and evicts expired tokens, until ctx is done.
func (a *Auth) Run(ctx context.Context) error {
	defer a.c.HTTP.CloseIdleConnections()
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	crew.Go(func() { a.cache.sweep(ctx) })
	for _, s := range a.stores {
		crew.Go(func() { s.save(ctx) })
		crew.Go(func() { s.share(ctx) })
	}
	for _, v := range a.verifiers {
		if v.remote != nil {
			crew.Go(func() { v.remote.run(ctx, v.c.Refresh) })
		}
	}
	return a.keys.Run(ctx)
}

// Bearer returns the bearer token in the Authorization header.
func Bearer(h http.Header) (string, error) {
	values := h["Authorization"]
	if len(values) == 0 {
		return "", fault.New(fault.Unauthenticated, "the request has no Authorization header").
			WithReason(fault.ReasonNoCredentials).
			WithHint("send Authorization: Bearer TOKEN; mcpraft token show prints the CLI's token, and mcpraft token create creates a token for MCP")
	}
	scheme, token, _ := strings.Cut(values[0], " ")
	token = strings.TrimSpace(token)
	if len(values) > 1 || !strings.EqualFold(scheme, "Bearer") || token == "" { // reject even identical duplicates, to avoid ambiguity
		return "", fault.New(fault.Unauthenticated, "invalid Authorization header: must contain exactly one bearer token").
			WithReason(fault.ReasonNoCredentials).
			WithHint("send Authorization: Bearer TOKEN")
	}
	return token, nil
}

// Authenticate returns the caller identified by credentials, a bearer token. clientID is the
// client's self-reported name and is used only if the token names no client. endpoint is the
// request path; it is needed because a JWT can be restricted to one endpoint.
//
// The error is fault.Unauthenticated if the token is rejected, fault.Forbidden if a valid token
// lacks a scope, and fault.Unavailable or fault.Stale if this node cannot decide right now. If the
// caller is blocked, Authenticate returns both the caller and fault.Forbidden.
func (a *Auth) Authenticate(ctx context.Context, clientID, credentials, endpoint string) (exchange.Caller, error) {
	g, err := a.find(ctx, credentials)
	if errors.Is(err, errBlocked) {
		return g.caller, a.denial(&g.caller)
	} else if err != nil {
		if g.proof.cause == callcause.TokenExpired { // a node that is cut off may not know that its clock is wrong
			err = cmp.Or(a.rules.Fresh(), err)
		}
		return exchange.Caller{}, g.proof.attach(err)
	}
	caller := g.caller
	switch {
	case g.admin:
		err = fault.New(fault.Unauthenticated, "the token is for the admin API, and cannot be used for MCP").
			WithHint("request a token for %s from the issuer", a.c.PublicURL+endpoint)
		err = a.rejectAt(ctx, err, &g, endpoint)
	case !g.reaches(listedAt(strings.TrimSuffix(endpoint, "/"))):
		err = a.rejectAt(ctx, errAudience(a.c.PublicURL+endpoint), &g, endpoint)
	case g.static:
	case a.rules.IsBlocked(&caller):
		a.metrics.rejected(caller.Method).Inc()
		return caller, a.denial(&caller)
	default:
		err = a.rules.Fresh()
	}
	if err != nil {
		a.metrics.rejected(caller.Method).Inc()
		return exchange.Caller{}, exchange.HeldBy(caller.Principal, err)
	}
	a.metrics.accepted(caller.Method).Inc()
	if caller.ClientID == "" && clientID != "" && record.ValidText("client id", clientID, record.MaxClientID) == nil {
		caller.ClientID, caller.SelfReported = clientID, true
	}
	return caller, nil
}

// find verifies credentials, or looks them up in the cache, and returns their grant. It does not
// check where they are being used.
func (a *Auth) find(ctx context.Context, credentials string) (grant, error) {
	if credentials == "" || len(credentials) > MaxCredentials {
		a.metrics.rejected("none").Inc()
		if credentials != "" {
			err := fault.New(fault.Unauthenticated, "the token has %d bytes, the limit is %d: the usual cause is too many groups", len(credentials), MaxCredentials).
				WithStep(fault.StepConfigureIssuer).
				WithHint("configure the issuer to include only the groups that are assigned to this application")
			return grant{}, a.reject(ctx, rejected(err, reasonFormat, err.Message, ""))
		}
		return grant{}, a.explain(fault.New(fault.Unauthenticated, "the token is missing"))
	}
	if err := a.node.CheckClock(); err != nil {
		if _, static := a.checkStatic(sha256.Sum256([]byte(credentials))); !static {
			return grant{}, err
		}
	}
	method, g, err := a.lookUp(ctx, credentials)
	if err != nil {
		if a.metrics.rejected(method).Inc(); !errors.Is(err, errBlocked) {
			err = a.reject(ctx, err)
		}
	}
	return g, err
}

// lookUp is like find, but neither counts nor logs a rejection. method is set only with an error.
func (a *Auth) lookUp(ctx context.Context, credentials string) (method string, g grant, err error) {
	sum := sha256.Sum256([]byte(credentials))
	if g, known := a.cache.get(sum, time.Now()); known {
		return "", g, nil
	}
	generation := a.cache.generation.Load()
	if method, g, err = a.check(ctx, credentials, sum); err != nil {
		return method, g, err
	}
	if err = a.admitUser(ctx, &g); err != nil {
		g.proof = proofOfUser(g.caller.Principal, err)
		return method, g, err
	}
	a.cache.put(generation, sum, g)
	return "", g, nil
}

// CheckBlocked returns an error if an authenticated caller is blocked now. The tokens in the node's
// configuration cannot be blocked, because the admin API rejects such a block.
func (a *Auth) CheckBlocked(c *exchange.Caller) error {
	if a.rules.IsBlocked(c) {
		return a.denial(c)
	}
	return nil
}

// errBlocked is returned to a blocked caller. It omits the reason, which only administrators can
// see.
var errBlocked = exchange.Deny(exchange.DeniedBlock, fault.New(fault.Forbidden, "you are blocked at this gateway").
	WithHint("signing in again does not help; ask an administrator (mcpraft auth unblock)"))

// Again reports whether a caller that Authenticate accepted earlier is still accepted, and counts
// the request. The result is valid only if the watchers have not been notified since then.
func (a *Auth) Again(c *exchange.Caller) bool {
	if a.rules.Fresh() != nil || !c.Rebind.IsZero() && !time.Now().Before(c.Rebind) {
		return false
	}
	a.metrics.accepted(c.Method).Inc()
	return true
}

// check verifies credentials that are not cached. It also returns the authentication method.
func (a *Auth) check(ctx context.Context, credentials string, sum tokenSum) (method string, g grant, err error) {
	if caller, ok := a.checkStatic(sum); ok {
		return caller.Method, grant{caller: caller, static: true}, nil
	}
	if err := a.node.AwaitsRestore(); err != nil { // only static tokens work then
		return "none", grant{}, err
	}
	switch {
	case strings.HasPrefix(credentials, keyring.TokenPrefix):
		g, err = a.checkToken(ctx, credentials)
		if err != nil {
			err = rejected(err, reasonAPIToken, err.Error(), "")
		}
		return MethodToken, g, err
	case strings.HasPrefix(credentials, accessPrefix):
		g, err = a.checkAccessToken(ctx, credentials)
		return MethodJWT, g, err
	case strings.HasPrefix(credentials, loginPrefix):
		g, err = a.checkLogin(credentials)
		return MethodJWT, g, err
	case strings.Count(credentials, ".") == 2:
		g, err = a.checkJWT(ctx, credentials)
		return MethodJWT, g, err
	}
	err = fault.New(fault.Unauthenticated, "the bearer token does not belong to this cluster").WithReason(fault.ReasonUnknownToken)
	if len(a.verifiers) == 0 {
		return "none", grant{}, err // no issuer is configured, so there is no format to explain
	}
	found := "an opaque token"
	if strings.Count(credentials, ".") == 4 {
		found = "an encrypted JWT"
	}
	return "none", grant{}, rejected(err, reasonFormat, found, "a signed JWT or an API token")
}

// checkStatic compares sum with every static token in constant time.
func (a *Auth) checkStatic(sum tokenSum) (caller exchange.Caller, ok bool) {
	for i := range a.static {
		if subtle.ConstantTimeCompare(sum[:], a.static[i].sum[:]) == 1 {
			caller, ok = a.static[i].caller, true
		}
	}
	return caller, ok
}

// errUnknownToken is returned for both an unknown API token and a wrong secret, so that callers
// cannot discover token names.
var errUnknownToken = fault.New(fault.Unauthenticated, "unknown API token: it was revoked or belongs to another cluster")

func (a *Auth) checkToken(ctx context.Context, text string) (grant, error) {
	name, secret, ok := keyring.ParseToken(text)
	if !ok {
		return grant{}, fault.New(fault.Unauthenticated, "incomplete API token: must have the form mcpraft_NAME_SECRET with a secret of %d characters", keyring.SecretBytes)
	}
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return grant{}, err
	}
	if g, err := a.verifyAPIToken(view, name, secret); !errors.Is(err, errUnknownToken) {
		return g, err
	}
	// The token can be newer than this replica's state, however fresh that state is. Clients
	// discard a token that is reported as unknown, so confirm with a linearizable read.
	if view, err = a.newest.Read(ctx); err != nil {
		return grant{}, fault.New(fault.Unavailable, "cannot verify the API token on this node right now: %w", err).
			WithHint("use another node, or try again").After(time.Second)
	}
	return a.verifyAPIToken(view, name, secret)
}

// verifyAPIToken verifies an API token against view and returns its grant. It closes view.
func (a *Auth) verifyAPIToken(view *fsm.View, name, secret string) (grant, error) {
	defer view.Close()
	t, err := view.Token(0, name)
	if fault.Of(err) == fault.NotFound {
		return grant{}, errUnknownToken
	}
	if err != nil {
		return grant{}, err
	}
	same, err := a.keys.VerifyToken(&t, secret)
	if err != nil {
		return grant{}, err
	}
	if !same {
		return grant{}, errUnknownToken
	}
	caller := HolderOf(&t).Identified()
	if t.Expires != 0 {
		caller.Expires = t.Expires.Time()
		if !a.node.Now().Before(caller.Expires) {
			return grant{proof: proof{caller.Principal, callcause.TokenExpired}}, fault.New(fault.Unauthenticated, "the API token %s expired at %s", name, caller.Expires.Format(time.RFC3339))
		}
	}
	g := grant{caller: caller, token: name, issued: issuance{at: t.Created, token: name, tokenHash: string(t.Hash)}}
	awaitHolders(view, &g)
	return g, nil
}

func (a *Auth) checkJWT(ctx context.Context, token string) (grant, error) {
	issuer, err := issuerOf(token)
	if err != nil {
		// The cause can quote the token, so only the message is logged.
		return grant{}, rejected(err, reasonFormat, fault.As(err).Message, "")
	}
	if i := slices.IndexFunc(a.verifiers, func(v *verifier) bool { return v.c.Issuer == issuer }); i >= 0 && !a.keys.SignedAssertion(token) {
		g, err := a.verifiers[i].verify(ctx, token)
		a.observeToken(a.verifiers[i], g.caller.Principal.Subject, err)
		return g, err
	}
	if err = a.unknownIssuer(issuer); len(a.verifiers) == 1 { // the provider can have a new URL
		a.observeToken(a.verifiers[0], "", err)
	}
	return grant{}, err
}

// explain adds a default hint to a fault.Unauthenticated error that has no hint.
func (a *Auth) explain(err error) error {
	e := fault.As(err)
	if e.Kind != fault.Unauthenticated || e.Hint != "" {
		return err
	}
	said := e.Clone()
	if fault.ReasonOf(e) == "" {
		said.WithReason(fault.ReasonNoCredentials)
	}
	if slices.ContainsFunc(a.verifiers, func(v *verifier) bool { return !v.c.Unadvertised }) {
		return said.WithHint("send Authorization: Bearer TOKEN, with a token from the issuer in %s, or an API token (mcpraft token create NAME)", a.metadataPath())
	}
	return said.WithHint("send Authorization: Bearer TOKEN; mcpraft token create NAME creates a token; mcpraft dev stores its token in a CLI context (mcpraft token show); a production cluster's first token is in the file named by auth.bootstrap_token_file")
}

// AuthenticateAdmin is like Authenticate, but for the admin API. It accepts a JWT only if the JWT
// was issued for Issuer.AdminAudience, and returns fault.Forbidden for other JWTs. The admin API
// authorizes the caller separately.
func (a *Auth) AuthenticateAdmin(ctx context.Context, token string) (exchange.Caller, error) {
	g, err := a.find(ctx, token)
	caller := g.caller
	switch {
	case errors.Is(err, errBlocked):
		return exchange.Caller{}, a.denial(&caller)
	case !g.admin && !g.login && (fault.Of(err) == fault.Forbidden || err == nil && caller.Method == MethodJWT):
		return exchange.Caller{}, a.errNotAdmin(caller.Principal.Issuer)
	case err != nil:
		return exchange.Caller{}, err
	case !g.static && a.rules.IsBlocked(&caller):
		a.metrics.rejected(caller.Method).Inc()
		return exchange.Caller{}, a.denial(&caller)
	}
	a.metrics.accepted(caller.Method).Inc()
	return caller, nil
}

// errNotAdmin returns the error for an MCP JWT that is sent to the admin API. The hint names the
// issuer's admin audience, if one is configured.
func (a *Auth) errNotAdmin(issuer string) error {
	if a.SignsIn(issuer) {
		return fault.New(fault.Forbidden, "this token is for MCP, and cannot be used for the admin API").WithHint("sign in with mcpraft login")
	}
	for _, v := range a.verifiers {
		if v.c.PrincipalIssuer() == issuer && v.c.AdminAudience != "" {
			return fault.New(fault.Forbidden, "this token is for MCP, and cannot be used for the admin API").
				WithHint("request a token with the audience %s from the issuer", v.c.AdminAudience)
		}
	}
	return fault.New(fault.Forbidden, "a token from an issuer cannot be used for the admin API").
		WithHint("use an API token created by an administrator (mcpraft token create NAME --role ROLE)")
}

// IssuerURL returns the iss value of the issuer with the given name in this node's configuration.
func (a *Auth) IssuerURL(name string) (url string, ok bool) {
	for _, v := range a.verifiers {
		if v.c.Name == name {
			return v.c.Issuer, true
		}
	}
	return "", false
}
