package console

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

const token = "mcpraft_alice_ABCDEFGHIJKLMNOPQRSTUVWXYZ"

func newConsole(t testing.TB) *Console {
	t.Helper()
	key, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return New(seal.NewRing(key), func(*http.Request) bool { return false })
}

// signedIn is a request of a page that has signed in.
func signedIn(t testing.TB, c *Console, expires time.Time) *http.Request {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/status", http.NoBody)
	key, err := c.SignIn(w, r, token, expires)
	if err != nil {
		t.Fatal(err)
	}
	for _, cookie := range w.Result().Cookies() {
		if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || strings.Contains(cookie.Value, token) {
			t.Errorf("the cookie can be read, or sent by other sites: %v", cookie)
		}
		r.AddCookie(cookie)
	}
	r.Header.Set(HeaderKey, key)
	return r
}

func TestOnlyCookieAndKeyTogetherAreASession(t *testing.T) {
	c := newConsole(t)
	r := signedIn(t, c, time.Time{})
	if got, err := c.Token(r); got != token || err != nil {
		t.Fatalf("Token = %q, %v", got, err)
	}
	key := r.Header.Get(HeaderKey)
	other := signedIn(t, c, time.Time{})
	for name, change := range map[string]func(*http.Request){
		"without the cookie":          func(r *http.Request) { r.Header.Del("Cookie") },
		"with another page's key":     func(r *http.Request) { r.Header.Set(HeaderKey, other.Header.Get(HeaderKey)) },
		"with a key that is none":     func(r *http.Request) { r.Header.Set(HeaderKey, "x") },
		"with the cookie of another":  func(r *http.Request) { r.Header.Set("Cookie", cookiePrefix+key[:cookieDigits]+"="+valueOf(other)) },
		"with a cookie that was bent": func(r *http.Request) { r.Header.Set("Cookie", r.Header.Get("Cookie")+"A") },
		"with a seal of no version": func(r *http.Request) {
			r.Header.Set("Cookie", cookiePrefix+key[:cookieDigits]+"=Af"+strings.Repeat("x", 198))
		},
	} {
		bent := r.Clone(t.Context())
		change(bent)
		if got, err := c.Token(bent); got != "" || fault.Of(err) != fault.Unauthenticated {
			t.Errorf("%s: %q, %v, want it refused", name, got, err)
		}
	}
	r.Header.Del(HeaderKey)
	if got, err := c.Token(r); got != "" || err != nil {
		t.Errorf("the cookie alone gives %q, %v: it must say nothing", got, err)
	}
	if got, err := newConsole(t).Token(other); got != "" || fault.Of(err) != fault.Unauthenticated {
		t.Errorf("another cluster takes the session: %q, %v", got, err)
	}
}

func valueOf(r *http.Request) string {
	_, value, _ := strings.Cut(r.Header.Get("Cookie"), "=")
	return value
}

func TestASessionEndsWithItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConsole(t)
		short, long := signedIn(t, c, time.Now().Add(time.Hour)), signedIn(t, c, time.Now().Add(1000*time.Hour))
		time.Sleep(time.Hour)
		if _, err := c.Token(short); fault.Of(err) != fault.Unauthenticated {
			t.Errorf("the token has ended, the session has not: %v", err)
		}
		if _, err := c.Token(long); err != nil {
			t.Errorf("the session has ended before its time: %v", err)
		}
		time.Sleep(maxAge)
		if _, err := c.Token(long); fault.Of(err) != fault.Unauthenticated {
			t.Errorf("the session lasts for ever: %v", err)
		}
	})
}

func TestACodeIsGoodForAMinuteAndForNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConsole(t)
		code, err := c.Code(token)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.Redeem(code); got != token || err != nil {
			t.Errorf("Redeem = %q, %v", got, err)
		}
		r := signedIn(t, c, time.Time{})
		if _, err := c.Redeem(valueOf(r)); fault.Of(err) != fault.Unauthenticated {
			t.Errorf("a cookie is taken for a code: %v", err)
		}
		refusal, err := c.Refusal(fault.New(fault.Unavailable, "corp is away").WithHint("wait"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Redeem(refusal); fault.Of(err) != fault.Unauthenticated || fault.As(err).Message != "corp is away" || fault.As(err).Hint != "wait" {
			t.Errorf("a refusal says %v", err)
		}
		time.Sleep(codeAge)
		if _, err := c.Redeem(code); fault.Of(err) != fault.Unauthenticated {
			t.Errorf("the code is still good: %v", err)
		}
	})
}

func TestTenWrongTokensAMinuteFromOneAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConsole(t)
		for i := range maxFailedAttempts {
			if err := c.Admit("192.0.2.1"); err != nil {
				t.Fatalf("after %d wrong tokens: %v", i, err)
			}
			c.Wrong("192.0.2.1")
		}
		if err := c.Admit("192.0.2.1"); fault.Of(err) != fault.Quota || fault.As(err).RetryAfter <= 0 {
			t.Errorf("the eleventh: %v, want it refused until the next minute", err)
		}
		if err := c.Admit("192.0.2.2"); err != nil {
			t.Errorf("another address: %v", err)
		}
		time.Sleep(fault.As(c.Admit("192.0.2.1")).RetryAfter)
		if err := c.Admit("192.0.2.1"); err != nil {
			t.Errorf("in the next minute: %v", err)
		}
	})
}

// The files are docs/format/console.md in bytes: a session that ends in 2126, and the key that it was sealed by.
func TestASessionOfVersion1Opens(t *testing.T) {
	text, err := os.ReadFile("testdata/keys")
	if err != nil {
		t.Fatal(err)
	}
	keys, err := seal.ParseKeys(text)
	if err != nil {
		t.Fatal(err)
	}
	session, err := os.ReadFile("testdata/session")
	if err != nil {
		t.Fatal(err)
	}
	c := New(seal.NewRing(keys...), nil)
	if got, err := c.open(purposeSession, "AAAABBBBCCCCDDDDEEEEFFFFGG", strings.TrimSpace(string(session))); got != token || err != nil {
		t.Errorf("it holds %q, %v", got, err)
	}
}

func FuzzOpen(f *testing.F) {
	c := newConsole(f)
	code, err := c.Code(token)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(code)
	f.Add("AQ")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := c.Redeem(text); err == nil && got != token {
			t.Errorf("%q opens as %q", text, got)
		}
	})
}
