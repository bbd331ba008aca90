package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Values of exchange.Rejection.Reason. docs/guides/identity-providers.md lists them.
const (
	reasonFormat      = "format"
	reasonIssuer      = "issuer"
	reasonAlgorithm   = "algorithm"
	reasonKeyID       = "key_id"
	reasonSignature   = "signature"
	reasonExpired     = "expired"
	reasonNotYetValid = "not_yet_valid"
	reasonAudience    = "audience"
	reasonScope       = "scope"
	reasonClaims      = "claims"
	reasonAPIToken    = "api_token"
)

// Limits of the log of rejections. The rates apply to each pair of issuer and reason, so a flood
// of one kind does not hide another.
const (
	maxRejectionValue = 512 // bytes of each value
	rejectionBurst    = 5
	rejectionEvery    = 10 * time.Second // between lines after the burst
	rejectionRepeat   = time.Minute      // before the same value is logged twice in a row
)

// rejected attaches an explanation for the operator to err, unless err has one or does not reject
// the token.
func rejected(err error, reason, found, expected string) error {
	if kind := fault.Of(err); kind != fault.Unauthenticated && kind != fault.Forbidden || exchange.RejectionOf(err) != nil {
		return err
	}
	return &exchange.RejectedError{Err: err, Reason: reason, Found: bounded(found), Expected: bounded(expected)}
}

// bounded escapes s and truncates it to maxRejectionValue bytes.
func bounded(s string) string {
	return safetext.Truncate(safetext.Escape(s), maxRejectionValue, "…")
}

// quoted formats values so that an empty value or a trailing space is visible.
func quoted(values ...string) string {
	if len(values) == 0 {
		return "none"
	}
	list := make([]string, len(values))
	for i, value := range values {
		list[i] = strconv.Quote(value)
	}
	return strings.Join(list, ", ")
}

// unknownIssuer returns the error for a JWT of an issuer that is not configured.
func (a *Auth) unknownIssuer(issuer string) error {
	var trusted []string
	for _, v := range a.verifiers {
		if strings.EqualFold(strings.TrimRight(v.c.Issuer, "/"), strings.TrimRight(issuer, "/")) {
			trusted = slices.Insert(trusted, 0, v.c.Issuer) // the near match must survive truncation
			continue
		}
		trusted = append(trusted, v.c.Issuer)
	}
	err := fault.New(fault.Unauthenticated, "the token is not from an issuer that this gateway trusts")
	return rejected(err, reasonIssuer, quoted(issuer), quoted(trusted...))
}

// parseFailure returns the error for a token that the JWT library rejected with cause.
func (v *verifier) parseFailure(ctx context.Context, t *jwt.Token, c claims, cause error) error {
	var algorithm, keyID string
	if t != nil {
		algorithm, _ = t.Header["alg"].(string)
		keyID, _ = t.Header["kid"].(string)
	}
	err := rejectionError(cause)
	outside := func(reason, claim, relation string) error {
		at, _ := c.date(claim) // the library has compared it with the clock
		return rejected(err, reason, claim+" "+at.UTC().Format(time.RFC3339),
			fmt.Sprintf("%s %s (clock_skew %v)", relation, time.Now().UTC().Format(time.RFC3339), v.c.Leeway))
	}
	switch {
	case errors.Is(cause, jwt.ErrTokenExpired):
		return outside(reasonExpired, "exp", "after")
	case errors.Is(cause, jwt.ErrTokenNotValidYet):
		return outside(reasonNotYetValid, "nbf", "before")
	case errors.Is(cause, jwt.ErrTokenUsedBeforeIssued):
		return outside(reasonNotYetValid, "iat", "before")
	case errors.Is(cause, jwt.ErrTokenInvalidClaims):
		return rejected(err, reasonClaims, cause.Error(), "")
	case !slices.Contains(v.c.Methods, algorithm):
		return rejected(err, reasonAlgorithm, quoted(algorithm), quoted(v.c.Methods...))
	case errors.Is(cause, jwkset.ErrKeyNotFound):
		return rejected(err, reasonKeyID, quoted(keyID), quoted(v.keyIDs(ctx)...))
	}
	return rejected(err, reasonSignature, fmt.Sprintf("alg %q, kid %q: %v", algorithm, keyID, cause), "")
}

func (v *verifier) keyIDs(ctx context.Context) (ids []string) {
	keys, _ := v.keys.Storage().KeyReadAll(ctx) // reads memory, which cannot fail
	for _, key := range keys {
		ids = append(ids, key.Marshal().KID)
	}
	return ids
}

// audienceError explains err, which rejects the audience of a token.
func (v *verifier) audienceError(c claims, err error) error {
	audiences, _ := c.list("aud")
	found, expected := quoted(audiences...), quoted(v.c.Audiences...)
	if client, _ := c.text("client_id"); len(audiences) == 0 && client != "" {
		found += "; client_id " + quoted(client)
	}
	if v.public != "" && !slices.Contains(v.c.Audiences, v.public) {
		expected += ", " + quoted(v.public)
	}
	if v.c.AdminAudience != "" {
		expected += "; for the admin API only " + quoted(v.c.AdminAudience)
	}
	return rejected(err, reasonAudience, found, expected)
}

// attribute adds the issuer's name to the explanation of err. It adds the subject if signed is not
// nil; the claims in signed must have a valid signature.
func (v *verifier) attribute(err error, signed claims) error {
	if r := exchange.RejectionOf(err); r != nil {
		subject, _ := signed.text(v.c.Subject)
		r.Issuer, r.Subject = v.c.Name, bounded(subject)
	}
	return err
}

// reject logs the explanation of err, if it has one, and returns the error for the caller.
func (a *Auth) reject(ctx context.Context, err error) error {
	r, ok := errors.AsType[*exchange.RejectedError](err)
	if !ok {
		a.log.DebugContext(ctx, "authentication failed", "err", err)
		return a.explain(err)
	}
	if suppressed, ok := a.rejections.allow(&r.Rejection, time.Now()); ok {
		level := slog.LevelWarn
		if r.Reason == reasonExpired || r.Reason == reasonAPIToken || r.Reason == reasonFormat {
			level = slog.LevelInfo // these also occur with a correct configuration
		}
		a.log.Log(ctx, level, "token rejected", "reason", r.Reason, "issuer", r.Issuer, "subject", r.Subject,
			"found", r.Found, "expected", r.Expected, "suppressed", suppressed)
	}
	// The admin API logs every error that has a cause, without a rate limit.
	public := *fault.As(a.explain(r.Err))
	public.Cause = nil
	r.Err = &public
	return r
}

// rejectAt is like reject, for a valid JWT whose audience does not include endpoint.
func (a *Auth) rejectAt(ctx context.Context, err error, g *grant, endpoint string) error {
	why := exchange.Rejection{Reason: reasonAudience, Subject: bounded(g.caller.Principal.Subject), Expected: bounded(quoted(a.c.PublicURL + endpoint))}
	var audiences []string
	for _, path := range g.endpoints {
		audiences = append(audiences, a.c.PublicURL+path)
	}
	if v, ok := a.issuerNamed(g.caller.Principal.Issuer); ok {
		why.Issuer = v.c.Name
		if g.admin {
			audiences = []string{v.c.AdminAudience}
		}
	}
	why.Found = bounded(quoted(audiences...))
	return a.reject(ctx, &exchange.RejectedError{Err: err, Rejection: why})
}

// A rejectionLimiter limits the rate at which rejections are logged. Its map is bounded, because
// issuer names come from the configuration and reasons are constants.
type rejectionLimiter struct {
	mu    sync.Mutex
	kinds map[[2]string]*rejectionKind
}

type rejectionKind struct {
	limiter    *rate.Limiter
	found      string    // in the last line
	logged     time.Time // of the last line
	suppressed int       // rejections since the last line
}

// allow reports whether to log r, and how many rejections of its kind were not logged before it.
func (l *rejectionLimiter) allow(r *exchange.Rejection, now time.Time) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := [2]string{r.Issuer, r.Reason}
	k := l.kinds[key]
	if k == nil {
		if l.kinds == nil {
			l.kinds = make(map[[2]string]*rejectionKind)
		}
		k = &rejectionKind{limiter: rate.NewLimiter(rate.Every(rejectionEvery), rejectionBurst)}
		l.kinds[key] = k
	}
	if r.Found == k.found && now.Sub(k.logged) < rejectionRepeat || !k.limiter.AllowN(now, 1) {
		k.suppressed++
		return 0, false
	}
	suppressed = k.suppressed
	k.found, k.logged, k.suppressed = r.Found, now, 0
	return suppressed, true
}
