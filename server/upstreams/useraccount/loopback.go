package useraccount

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A login from the command line ends in a browser that has no cookie of the gateway. The callback
// therefore forwards the provider's response to a port on the browser's own machine. The response
// never reaches someone who only sent the user a link. A login from the console works the same
// way, except that the response goes to the console's page, in the URL fragment.

const (
	statePurpose   = "connection state"
	attemptPurpose = "connection login"
)

// A Destination is where the callback forwards the provider's response. At most one field is set.
// With the zero value, the callback finishes the login itself.
type Destination struct {
	Port    uint16 // on 127.0.0.1
	Console string // a result of ConsoleURL
}

// maxConsoleURL limits the size of a state, because providers limit it too.
const maxConsoleURL = 256

// ConsoleURL validates and returns the base URL of a console. The console must be on the browser's
// machine, or use HTTPS at one of adminAddrs, which have the form host:port.
func ConsoleURL(text string, adminAddrs []string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || len(text) > maxConsoleURL || u.User != nil || strings.ContainsAny(text, `?#\`) || !strings.HasSuffix(u.EscapedPath(), "/console/") {
		return "", fault.InvalidField("console", "must be a URL of at most %d bytes that ends in /console/, without a user, query or fragment", maxConsoleURL).
			WithHint("use a URL such as http://127.0.0.1:7441/console/, or use port instead")
	}
	loopback := strings.EqualFold(u.Hostname(), "localhost") || net.ParseIP(u.Hostname()).IsLoopback()
	addr := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
	member := slices.ContainsFunc(adminAddrs, func(known string) bool { return strings.EqualFold(known, addr) })
	if u.Scheme == "http" && loopback || u.Scheme == "https" && (loopback || member) {
		return u.String(), nil
	}
	return "", fault.InvalidField("console", "must be on loopback, or use https at the admin address of a cluster member").
		WithHint("open the console at a node's advertised admin address, or use port instead")
}

// newState returns a random state. Unless to is zero, the state has the form PORT.RANDOM.MAC or
// console.URL.RANDOM.MAC.
func (m *Manager) newState(alias string, to Destination) string {
	state := rand.Text()
	switch {
	case to.Console != "":
		state = "console." + base64.RawURLEncoding.EncodeToString([]byte(to.Console)) + "." + state
	case to.Port != 0:
		state = strconv.Itoa(int(to.Port)) + "." + state
	default:
		return state
	}
	return state + "." + base64.RawURLEncoding.EncodeToString(m.keys.MAC(statePurpose, []byte(alias), []byte(state)))
}

// LoopbackURL returns the URL to forward a provider's response to. ok is false unless the login
// began on the command line or in the console, for the upstream whose callback received the response.
func (m *Manager) LoopbackURL(alias string, response url.Values) (address string, ok bool) {
	parts := strings.Split(response.Get("state"), ".")
	last := len(parts) - 1
	if last != 2 && last != 3 {
		return "", false
	}
	mac, err := base64.RawURLEncoding.DecodeString(parts[last])
	if err != nil || !m.keys.Verify(statePurpose, mac, []byte(alias), []byte(strings.Join(parts[:last], "."))) {
		return "", false
	}
	if last == 2 {
		return "http://127.0.0.1:" + parts[0] + "/callback?" + response.Encode(), true
	}
	console, err := base64.RawURLEncoding.DecodeString(parts[1])
	return string(console) + "#login=" + url.QueryEscape(response.Encode()), err == nil
}

// SealAttempt returns a as text that only a node can read or create.
func (m *Manager) SealAttempt(a *Attempt) (string, error) {
	plain, err := json.Marshal(a)
	if err != nil {
		return "", err
	}
	sealed, err := m.keys.Seal(attemptPurpose, nil, plain)
	return base64.RawURLEncoding.EncodeToString(sealed), err
}

// OpenAttempt is the inverse of SealAttempt.
func (m *Manager) OpenAttempt(text string) (*Attempt, error) {
	sealed, _ := base64.RawURLEncoding.DecodeString(text) // damaged text does not open
	plain, err := m.keys.Open(attemptPurpose, nil, sealed)
	if fault.Of(err) == fault.Unavailable {
		return nil, err
	}
	a := new(Attempt)
	if err != nil || json.Unmarshal(plain, a) != nil {
		return nil, fault.InvalidField("attempt", "this cluster did not issue it").WithHint("start the login again")
	}
	return a, nil
}
