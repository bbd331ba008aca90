package connection

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A login from the command line ends in a browser that has no cookie of the gateway. The callback
// therefore forwards the provider's response to a port on the browser's own machine. The response
// never reaches someone who only sent the user a link.

const (
	statePurpose   = "connection state"
	attemptPurpose = "connection login"
)

// newState returns a random state. If port is not 0, it has the form PORT.RANDOM.MAC.
func (m *Manager) newState(alias string, port uint16) string {
	state := rand.Text()
	if port == 0 {
		return state
	}
	state = strconv.Itoa(int(port)) + "." + state
	return state + "." + base64.RawURLEncoding.EncodeToString(m.c.Keys.MAC(statePurpose, []byte(alias), []byte(state)))
}

// LoopbackURL returns the URL to forward a provider's response to. ok is false unless the login
// began on the command line, for the upstream whose callback received the response.
func (m *Manager) LoopbackURL(alias string, response url.Values) (address string, ok bool) {
	parts := strings.Split(response.Get("state"), ".")
	if len(parts) != 3 {
		return "", false
	}
	mac, err := base64.RawURLEncoding.DecodeString(parts[2])
	if err != nil || !m.c.Keys.Verify(statePurpose, mac, []byte(alias), []byte(parts[0]+"."+parts[1])) {
		return "", false
	}
	return "http://127.0.0.1:" + parts[0] + "/callback?" + response.Encode(), true
}

// SealAttempt returns a as text that only a node can read or create.
func (m *Manager) SealAttempt(a *Attempt) (string, error) {
	plain, err := json.Marshal(a)
	if err != nil {
		return "", err
	}
	sealed, err := m.c.Keys.Seal(attemptPurpose, nil, plain)
	return base64.RawURLEncoding.EncodeToString(sealed), err
}

// OpenAttempt is the inverse of SealAttempt.
func (m *Manager) OpenAttempt(text string) (*Attempt, error) {
	sealed, _ := base64.RawURLEncoding.DecodeString(text) // damaged text does not open
	plain, err := m.c.Keys.Open(attemptPurpose, nil, sealed)
	if fault.Of(err) == fault.Unavailable {
		return nil, err
	}
	a := new(Attempt)
	if err != nil || json.Unmarshal(plain, a) != nil {
		return nil, fault.New(fault.Invalid, "invalid attempt: this cluster did not issue it").WithHint("start the login again")
	}
	return a, nil
}
