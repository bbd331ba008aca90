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
)

const (
	// HeaderKey is the header by which a page shows its key.
	HeaderKey = "Mcpraft-Console"

	maxAge  = 12 * time.Hour // of a session, however long its token is good
	codeAge = time.Minute

	purposeSession = "console session" // of the keys (docs/format/console.md)
	purposeCode    = "console code"
	purposeLogin   = "console login" // of what is remembered while a person is at an issuer
	loginAge       = 10 * time.Minute
	loginCookie    = "mcpraft-login"
	cookiePrefix   = "mcpraft-"
	cookieDigits   = 8    // of the key in the name of its cookie: several nodes may share a host
	maxCookie      = 4096 // bytes that every browser keeps
)

// Keys are the key ring of the cluster.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
}

// A Console is that of one node.
type Console struct {
	keys   Keys
	wrong  attempts
	secure func(*http.Request) bool
}

// New makes a Console. secure reports whether the client of a request came over TLS, be it to a proxy.
func New(keys Keys, secure func(*http.Request) bool) *Console {
	return &Console{keys: keys, secure: secure}
}

// Address is the scheme and host under which the browser that sent r sees this node.
func (c *Console) Address(r *http.Request) string {
	if c.secure(r) {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// SignIn gives the page that sent r the session of a token that is good until expires, zero for one that
// does not say: a cookie, and the key that the page must keep.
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
	cookie := c.cookie(r, key, value)
	cookie.Expires = until
	if len(cookie.String()) > maxCookie {
		return "", fault.New(fault.TooLarge, "the token has %d bytes, which is more than browsers keep in a cookie", len(token)).
			WithHint("most often it lists very many groups: have its issuer list only those that are assigned to this application, or use an API token")
	}
	http.SetCookie(w, cookie)
	return key, nil
}

// SignOut takes the cookie of the page that sent r away.
func (c *Console) SignOut(w http.ResponseWriter, r *http.Request) {
	if key := r.Header.Get(HeaderKey); validKey(key) {
		cookie := c.cookie(r, key, "")
		cookie.MaxAge = -1
		http.SetCookie(w, cookie)
	}
}

func (c *Console) cookie(r *http.Request, key, value string) *http.Cookie {
	return &http.Cookie{
		Name: cookiePrefix + key[:cookieDigits], Value: value, Path: "/",
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: c.secure(r),
	}
}

// Token is the token of the session of the page that sent r; "" if r comes from no page of the console.
func (c *Console) Token(r *http.Request) (string, error) {
	key := r.Header.Get(HeaderKey)
	if key == "" {
		return "", nil
	}
	if !validKey(key) {
		return "", errSignedOut
	}
	cookie, err := r.Cookie(cookiePrefix + key[:cookieDigits])
	if err != nil {
		return "", errSignedOut
	}
	return c.open(purposeSession, key, cookie.Value)
}

// errSignedOut is the one answer to a pair that is missing, forged, foreign or too old.
var errSignedOut = fault.New(fault.Unauthenticated, "you are not signed in to the console, or your session has ended").WithHint("sign in again")

// Code is what lets a page sign in with the token of a command, for a minute.
func (c *Console) Code(token string) (string, error) {
	return c.seal(purposeCode, "", token, time.Now().Add(codeAge))
}

// Refusal is a code by which a page learns why somebody is not signed in. It is sealed, so that nobody can
// make a link that says something else on the page of this node.
func (c *Console) Refusal(e *fault.Error) (string, error) {
	return c.seal(purposeCode, "", refused+e.Message+refused+e.Hint, time.Now().Add(codeAge))
}

const refused = "\x00" // no token has it

// Redeem is the token behind a code.
func (c *Console) Redeem(code string) (string, error) {
	token, err := c.open(purposeCode, "", code)
	if why, ok := strings.CutPrefix(token, refused); ok {
		message, hint, _ := strings.Cut(why, refused)
		return "", fault.New(fault.Unauthenticated, "%s", message).WithHint("%s", hint)
	}
	if errors.Is(err, errSignedOut) {
		err = fault.New(fault.Unauthenticated, "this address was valid for one minute, which has passed").WithHint("run mcpraft console again, or sign in with a token")
	}
	return token, err
}

// Remember keeps what is known of a login in the browser until the issuer sends the person back, which may
// be to another node behind the same address.
func (c *Console) Remember(w http.ResponseWriter, r *http.Request, known string) error {
	value, err := c.seal(purposeLogin, "", known, time.Now().Add(loginAge))
	if err != nil {
		return err
	}
	http.SetCookie(w, &http.Cookie{
		Name: loginCookie, Value: value, Path: Path, MaxAge: int(loginAge / time.Second),
		HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: c.secure(r), // Lax: the way back begins at another site
	})
	return nil
}

// Recall is what Remember was given, once.
func (c *Console) Recall(w http.ResponseWriter, r *http.Request) (string, error) {
	cookie, err := r.Cookie(loginCookie)
	if err != nil {
		return "", fault.New(fault.Unauthenticated, "no login was begun in this browser, or it was begun too long ago").WithHint("sign in again, at %s", Path)
	}
	http.SetCookie(w, &http.Cookie{Name: loginCookie, Path: Path, MaxAge: -1})
	return c.open(purposeLogin, "", cookie.Value)
}

// seal is version, end in ms since the Unix epoch, and the token, sealed.
func (c *Console) seal(purpose, key, token string, until time.Time) (string, error) {
	plain := binary.BigEndian.AppendUint64(nil, uint64(until.UnixMilli()))
	sealed, err := c.keys.Seal(purpose, []byte(key), append(plain, token...))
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
	return string(plain[8:]), nil
}

// validKey reports whether key is of the form of rand.Text.
func validKey(key string) bool {
	return len(key) == 26 && strings.Trim(key, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}
