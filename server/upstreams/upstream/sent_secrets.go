package upstream

import (
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// SentSecrets returns the secrets that an upstream receives with a request of c: its credential, the
// keys in its URLs, and the secret variables of its command. It omits any that are unavailable,
// because the request then fails as well. Replaced credentials come first.
func (u *Upstreams) SentSecrets(ctx context.Context, alias string, c Caller) (secrets []string) {
	up, err := u.findFor(alias, &c)
	if err != nil {
		return nil
	}
	if up.processes {
		command, _ := u.hosting.programs.Command(&up.rec)
		_ = up.addSecrets(ctx, &command, &c)
		return command.Secrets()
	}
	sent, _ := up.storedCredential(ctx)
	for _, value := range up.recent.values() {
		if sent == nil || value != sent.value {
			secrets = append(secrets, secretsIn(withoutSettings(sent, value))...)
		}
	}
	for _, address := range up.settings().URLs() {
		secrets = append(secrets, redact.URLSecrets(address)...)
	}
	if secrets = append(secrets, up.signer.Sent()...); sent == nil {
		return secrets
	}
	return append(secrets, secretsIn(withoutSettings(sent, sent.value))...)
}

// withoutSettings removes the versions and tenants from a value of the headers of cred, which can be nil.
// Results legitimately contain them. An earlier value can be for other headers, so only current lines count.
func withoutSettings(cred *credential, value string) string {
	if cred == nil {
		return value
	}
	names, current, lines := record.HeaderNames(cred.header), strings.Split(cred.value, "\n"), strings.Split(value, "\n")
	for i, name := range names[:min(len(names), len(current))] {
		if !strings.HasPrefix(name, record.QueryPrefix) && redact.IsSetting(name, current[i]) {
			lines = slices.DeleteFunc(lines, func(line string) bool { return line == current[i] })
		}
	}
	return strings.Join(lines, "\n")
}

// maxRecentCredentials is small because each credential adds to the cost of a scan.
const maxRecentCredentials = 4

// recentCredentials holds the latest values of an upstream's credential. A stream or a connection outlives
// the value that opened it, and the upstream can still echo that value. It is safe for concurrent use.
type recentCredentials struct {
	mu   sync.Mutex
	list []string       // oldest first; never modified in place
	held map[string]int // number of streams that retain each value
}

func (r *recentCredentials) add(value string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.list); n > 0 && r.list[n-1] == value {
		return
	}
	others := slices.DeleteFunc(slices.Clone(r.list), func(v string) bool { return v == value })
	r.list = append(others[max(0, len(others)+1-maxRecentCredentials):], value)
}

func (r *recentCredentials) values() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var older []string
	for value := range r.held {
		if !slices.Contains(r.list, value) {
			older = append(older, value)
		}
	}
	slices.Sort(older)
	return append(older, r.list...)
}

// hold retains the latest values, which include the credential of a stream that is opening, until the
// stream ends. They remain for another minute, because its last messages can still be queued.
func (r *recentCredentials) hold(stream context.Context) {
	r.mu.Lock()
	values := r.list
	r.mu.Unlock()
	if len(values) > 0 {
		r.count(values, 1)
		context.AfterFunc(stream, func() { time.AfterFunc(time.Minute, func() { r.count(values, -1) }) })
	}
}

func (r *recentCredentials) count(values []string, streams int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held == nil {
		r.held = make(map[string]int)
	}
	for _, value := range values {
		if r.held[value] += streams; r.held[value] == 0 {
			delete(r.held, value)
		}
	}
}

// placeholderPasswords are the passwords of APIs that take a key as the user name.
var placeholderPasswords = []string{"", "x", "x-oauth-basic", "api_token"}

// secretsIn returns the tokens and passwords in the value of a credential.
func secretsIn(value string) (secrets []string) {
	for line := range strings.Lines(value) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		secret := words[len(words)-1] // after a scheme such as Bearer
		secrets = append(secrets, secret)
		if pair, err := base64.StdEncoding.DecodeString(secret); err == nil && strings.EqualFold(words[0], "Basic") {
			user, password, _ := strings.Cut(string(pair), ":")
			if slices.Contains(placeholderPasswords, strings.ToLower(password)) {
				password = user
			}
			secrets = append(secrets, password)
		}
	}
	return secrets
}
