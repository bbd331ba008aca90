package console

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/identity/cookie"
)

const (
	// HeaderKey is the request header in which a page sends its session key.
	HeaderKey = "Mcpraft-Console"

	maxAge  = 12 * time.Hour // maximum session lifetime, even if the token is valid longer
	codeAge = time.Minute

	purposeSession = "console session" // sealing purposes (docs/format/console.md)
	purposeCode    = "console code"
	cookiePrefix   = "mcpraft-"
	cookieDigits   = 8 // key characters in the cookie name, as nodes can share a host
)

// Keys seals and opens values with the cluster's key ring.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
}

// A Console serves the console on one node.
type Console struct {
	keys           Keys
	failedAttempts attempts
	secure         func(*http.Request) bool
}

// New returns a Console. secure reports whether the client sent a request over TLS, either directly
// or to a proxy.
func New(keys Keys, secure func(*http.Request) bool) *Console {
	return &Console{keys: keys, secure: secure}
}

// Keys returns the keys that seal the console's cookies.
func (c *Console) Keys() Keys { return c.keys }

// Secure reports whether the browser sent r over TLS.
func (c *Console) Secure(r *http.Request) bool { return c.secure(r) }

// Address returns the scheme and host at which the browser that sent r reaches this node.
func (c *Console) Address(r *http.Request) string {
	if c.secure(r) {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// SignIn starts a session for token. It sets the session cookie and returns the key that the page
// must store. expires is the token's expiry, or zero if it has none.
func (c *Console) SignIn(w http.ResponseWriter, r *http.Request, token string, expires time.Time) (key string, err error) {
	until := time.Now().Add(maxAge)
	if !expires.IsZero() && expires.Before(until) {
		until = expires
	}
	key = rand.Text()
	value, err := c.seal(purposeSession, key, token, until)
	if err != nil {
		return "", err
	}
	session := c.cookie(r, key, value)
	session.Expires = until
	if !cookie.Set(w, r, session) {
		return "", fault.New(fault.TooLarge, "the token has %d bytes, which is too large for a browser cookie", len(token)).
			WithHint("the usual cause is too many groups: configure the issuer to include only the groups that are assigned to this application, or use an API token")
	}
	c.endLargeSessions(w, r)
	return key, nil
}

// endLargeSessions deletes all but the newest of the earlier sessions that need several cookies.
// Each sign-in adds a session, so they would exceed the size limit of a request's headers.
func (c *Console) endLargeSessions(w http.ResponseWriter, r *http.Request) {
	var keys []string // browsers send the oldest first
	for _, name := range cookie.Split(r) {
		if key, ok := strings.CutPrefix(name, cookiePrefix); ok && len(key) == cookieDigits {
			keys = append(keys, key)
		}
	}
	for _, key := range keys[:max(0, len(keys)-1)] {
		c.deleteCookie(w, r, key)
	}
}

func (c *Console) deleteCookie(w http.ResponseWriter, r *http.Request, key string) {
	expired := c.cookie(r, key, "")
	expired.MaxAge = -1
	cookie.Set(w, r, expired)
}

// SignOut deletes the session cookie of the page that sent r.
func (c *Console) SignOut(w http.ResponseWriter, r *http.Request) {
	if key := r.Header.Get(HeaderKey); validKey(key) {
		c.deleteCookie(w, r, key)
	}
}

func (c *Console) cookie(r *http.Request, key, value string) *http.Cookie {
	return &http.Cookie{
		Name: cookiePrefix + key[:cookieDigits], Value: value, Path: "/",
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: c.secure(r),
	}
}

// Token returns the token of the console session that sent r, or "" if r is not from the console.
func (c *Console) Token(r *http.Request) (string, error) {
	key := r.Header.Get(HeaderKey)
	if key == "" {
		return "", nil
	}
	if !validKey(key) {
		return "", errSignedOut
	}
	return c.open(purposeSession, key, cookie.Get(r, cookiePrefix+key[:cookieDigits]))
}

// errSignedOut is returned for every invalid session, whether it is missing, forged, from another
// cluster or expired.
var errSignedOut = fault.New(fault.Unauthenticated, "you are not signed in to the console, or your session has ended").WithHint("sign in again")

// Code returns a sign-in code, valid for one minute, that passes a CLI token to the console.
func (c *Console) Code(token string) (string, error) {
	return c.seal(purposeCode, "", token, time.Now().Add(codeAge))
}

// Refusal returns a code that carries a sign-in error to the page. The code is sealed, so that an
// attacker cannot craft a link that displays a different message on this node's page.
func (c *Console) Refusal(e *fault.Error) (string, error) {
	return c.seal(purposeCode, "", errRejected+e.Message+errRejected+e.Hint, time.Now().Add(codeAge))
}

const errRejected = "\x00" // marks an error code; never occurs in a token

// Redeem returns the token in a code from Code, or the error in a code from Refusal.
func (c *Console) Redeem(code string) (string, error) {
	token, err := c.open(purposeCode, "", code)
	if why, ok := strings.CutPrefix(token, errRejected); ok {
		message, hint, _ := strings.Cut(why, errRejected)
		return "", fault.New(fault.Unauthenticated, "%s", message).WithHint("%s", hint)
	}
	if errors.Is(err, errSignedOut) {
		err = fault.New(fault.Unauthenticated, "this sign-in link has expired: it was valid for one minute").WithHint("run mcpraft console again, or sign in with a token")
	}
	return token, err
}

// seal encodes a version byte followed by the sealed expiry (Unix milliseconds) and token.
func (c *Console) seal(purpose, key, token string, until time.Time) (string, error) {
	plain := binary.BigEndian.AppendUint64(nil, uint64(until.UnixMilli()))
	sealed, err := c.keys.Seal(purpose, []byte(key), append(plain, cookie.Pack(token)...))
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(append([]byte{sealVersion}, sealed...)), nil
}

const sealVersion = 1

func (c *Console) open(purpose, key, text string) (string, error) {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(sealed) < 2 || sealed[0] != sealVersion {
		return "", errSignedOut
	}
	plain, err := c.keys.Open(purpose, []byte(key), sealed[1:])
	if fault.Of(err) == fault.Unavailable {
		return "", err // this node has no keys yet
	}
	if err != nil || len(plain) < 8 || time.Now().UnixMilli() >= int64(binary.BigEndian.Uint64(plain)) {
		return "", errSignedOut
	}
	return cookie.Unpack(string(plain[8:])), nil
}

// validKey reports whether key has the format of rand.Text.
func validKey(key string) bool {
	return len(key) == 26 && strings.Trim(key, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}
