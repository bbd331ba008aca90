package signin

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/identity/cookie"
)

const (
	cookieVersion = 1

	attemptPrefix = "mcpraft-attempt-"
	attemptAge    = 10 * time.Minute
	maxAttempts   = 5 // per browser, so that the cookies stay below the header limits of proxies
)

// Keys seals and opens values with the cluster's key ring.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
}

// Cookies stores values in sealed cookies that every node can read (docs/format/console.md).
type Cookies struct {
	Keys   Keys
	Secure func(*http.Request) bool // reports whether the browser used TLS
}

// ErrNoCookie reports a cookie that is missing, expired, forged or sealed for another purpose.
var ErrNoCookie = errors.New("no valid cookie")

// cookie returns a cookie for the whole host. With TLS, its name has the prefix that keeps other
// hosts of the site from setting it. It is Lax, because providers redirect from another site.
func (c Cookies) cookie(r *http.Request, name string) *http.Cookie {
	cookie := &http.Cookie{Name: name, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: c.Secure(r)}
	if cookie.Secure {
		cookie.Name = "__Host-" + name
	}
	return cookie
}

// Set stores the JSON encoding of value in the named cookie for the given duration.
func (c Cookies) Set(w http.ResponseWriter, r *http.Request, purpose, name string, value any, age time.Duration) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	plain := binary.BigEndian.AppendUint64(nil, uint64(time.Now().Add(age).UnixMilli()))
	sealed, err := c.Keys.Seal(purpose, []byte(name), append(plain, cookie.Pack(string(text))...))
	if err != nil {
		return err
	}
	stored := c.cookie(r, name)
	stored.Value, stored.MaxAge = base64.RawURLEncoding.EncodeToString(append([]byte{cookieVersion}, sealed...)), int(age/time.Second)
	if !cookie.Set(w, r, stored) {
		return fault.New(fault.TooLarge, "cannot store %d bytes in a browser cookie", len(text)).
			WithHint("the usual cause is too many groups: configure the issuer to include only the groups that are assigned to this application")
	}
	return nil
}

// Get decodes the named cookie into value. The error is ErrNoCookie, or fault.Unavailable if this
// node has no keys yet.
func (c Cookies) Get(r *http.Request, purpose, name string, value any) error {
	sealed, err := base64.RawURLEncoding.DecodeString(cookie.Get(r, c.cookie(r, name).Name))
	if err != nil || len(sealed) < 2 || sealed[0] != cookieVersion {
		return ErrNoCookie
	}
	plain, err := c.Keys.Open(purpose, []byte(name), sealed[1:])
	if fault.Of(err) == fault.Unavailable {
		return err
	}
	if err != nil || len(plain) < 8 || time.Now().UnixMilli() >= int64(binary.BigEndian.Uint64(plain)) || json.Unmarshal([]byte(cookie.Unpack(string(plain[8:]))), value) != nil {
		return ErrNoCookie
	}
	return nil
}

// Delete deletes the named cookie.
func (c Cookies) Delete(w http.ResponseWriter, r *http.Request, name string) {
	expired := c.cookie(r, name)
	expired.MaxAge = -1
	cookie.Set(w, r, expired)
}

// SaveAttempt stores the state of an authorization request. Each attempt has a separate cookie, so
// that several tabs can log in at once.
func (c Cookies) SaveAttempt(w http.ResponseWriter, r *http.Request, purpose, state string, value any) error {
	var pending []string // browsers send the oldest first
	for _, cookie := range r.Cookies() {
		if name := strings.TrimPrefix(cookie.Name, "__Host-"); strings.HasPrefix(name, attemptPrefix) && !strings.Contains(name, ".") {
			pending = append(pending, name)
		}
	}
	for _, name := range pending[:max(0, len(pending)+1-maxAttempts)] {
		c.Delete(w, r, name)
	}
	return c.Set(w, r, purpose, attemptName(state), value, attemptAge)
}

// TakeAttempt decodes the attempt that the state parameter of r names, and deletes its cookie.
func (c Cookies) TakeAttempt(w http.ResponseWriter, r *http.Request, purpose string, value any) error {
	name := attemptName(r.URL.Query().Get("state"))
	err := c.Get(r, purpose, name, value)
	if err == nil {
		c.Delete(w, r, name)
	}
	return err
}

func attemptName(state string) string {
	sum := sha256.Sum256([]byte(state))
	return attemptPrefix + hex.EncodeToString(sum[:8])
}
