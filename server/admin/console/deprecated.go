package console

import (
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	purposeLogin = "console login"
	loginAge     = 10 * time.Minute
	loginCookie  = "mcpraft-login"
)

// Remember stores the state of a pending login in a cookie, because the issuer can redirect the
// user to a different node behind the same address.
//
// Deprecated: The gateway uses a separate cookie for each attempt, and does not read this one.
func (c *Console) Remember(w http.ResponseWriter, r *http.Request, known string) error {
	value, err := c.seal(purposeLogin, "", known, time.Now().Add(loginAge))
	if err != nil {
		return err
	}
	http.SetCookie(w, &http.Cookie{
		Name: loginCookie, Value: value, Path: Path, MaxAge: int(loginAge / time.Second),
		HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: c.secure(r), // Lax, because the redirect comes from another site
	})
	return nil
}

// Recall returns the state that Remember stored, and deletes its cookie.
//
// Deprecated: See [Console.Remember].
func (c *Console) Recall(w http.ResponseWriter, r *http.Request) (string, error) {
	cookie, err := r.Cookie(loginCookie)
	if err != nil {
		return "", fault.New(fault.Unauthenticated, "no sign-in was started in this browser, or the attempt has expired").WithHint("sign in again at %s", Path)
	}
	http.SetCookie(w, &http.Cookie{Name: loginCookie, Path: Path, MaxAge: -1})
	return c.open(purposeLogin, "", cookie.Value)
}
