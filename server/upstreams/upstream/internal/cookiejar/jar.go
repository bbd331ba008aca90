// Package cookiejar stores the cookies of one upstream session at one origin. Unlike
// net/http/cookiejar, it limits their size and encodes them for other nodes.
//
// Start with a zero [Jar]. Call [Jar.Store] for each response and [Jar.AddTo] for each request.
// [Jar.Encode] and [Jar.Merge] copy the cookies between nodes.
package cookiejar

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// Limits on the cookies of one upstream session. Sizes count name, value and path.
const (
	maxCookies     = 32
	maxCookieBytes = 4 << 10
	maxJarBytes    = 8 << 10

	maxCookieAge = 400 * 24 * time.Hour // as in browsers
)

// A cookie is identified by its name and path. An expired or deleted cookie stays in its jar until
// the space is needed, so that an older copy from another node cannot bring it back.
type cookie struct {
	name, value, path string
	received, expires int64 // Unix time in nanoseconds; expires is 0 for a session cookie
}

func (c cookie) size() int            { return len(c.name) + len(c.value) + len(c.path) }
func (c cookie) valid(now int64) bool { return c.expires == 0 || c.expires > now }

// matches implements path-match of RFC 6265, section 5.1.4.
func (c cookie) matches(path string) bool {
	rest, ok := strings.CutPrefix(cmp.Or(path, "/"), c.path)
	return ok && (rest == "" || rest[0] == '/' || strings.HasSuffix(c.path, "/"))
}

// parseCookie parses a Set-Cookie header in the response to a request for path. It ignores Domain
// and Secure, because a cookie only ever returns to the origin that set it.
func parseCookie(line, path string, now time.Time) (c cookie, ok bool) {
	set, err := http.ParseSetCookie(line)
	if err != nil {
		return c, false
	}
	c = cookie{name: set.Name, value: set.Value, path: set.Path, received: now.UnixNano()}
	if set.Quoted {
		c.value = `"` + c.value + `"`
	}
	if !strings.HasPrefix(c.path, "/") {
		c.path = cmp.Or(path[:max(strings.LastIndexByte(path, '/'), 0)], "/")
	}
	age := set.Expires.Sub(now)
	if set.MaxAge != 0 {
		age = time.Duration(min(set.MaxAge, int(maxCookieAge/time.Second))) * time.Second
	} else if set.Expires.IsZero() {
		return c, true
	}
	if age <= 0 {
		c.value, c.expires = "", 1
	} else {
		c.expires = now.Add(min(age, maxCookieAge)).UnixNano()
	}
	return c, true
}

// A Jar holds the cookies of one upstream session at one origin. A nil jar stores nothing. All
// methods are safe for concurrent use.
type Jar struct {
	used atomic.Bool // lets requests skip the lock while there are no cookies

	mu       sync.Mutex
	cookies  []cookie // longest path first
	disabled bool
	merged   []byte // the last input of Merge
	changed  func(urgent bool)
}

// Disable discards the cookies and ignores further ones.
func (j *Jar) Disable() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cookies, j.disabled = nil, true
}

// OnChange sets the function that is called after a response changes the jar. A change is urgent if
// a cookie was added or deleted, rather than renewed.
func (j *Jar) OnChange(changed func(urgent bool)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.changed = changed
}

// Store stores the Set-Cookie headers of a response from the URL.
func (j *Jar) Store(from *url.URL, lines []string) {
	if j == nil || len(lines) == 0 {
		return
	}
	now := time.Now()
	var renewed, urgent bool
	j.mu.Lock()
	for _, line := range lines {
		c, ok := parseCookie(line, from.EscapedPath(), now)
		if !ok {
			continue
		}
		old, had := j.find(c)
		if had && old.value == c.value && old.expires == c.expires || !had && !c.valid(c.received) {
			continue
		}
		c.received = max(c.received, old.received+1) // the old one may come from a faster clock
		if j.put(c, now.UnixNano()) {
			renewed = true
			urgent = urgent || !had || old.valid(now.UnixNano()) != c.valid(now.UnixNano())
		}
	}
	changed := j.changed
	j.mu.Unlock()
	if renewed && changed != nil {
		changed(urgent)
	}
}

func (c cookie) same(other cookie) bool { return c.name == other.name && c.path == other.path }

func (j *Jar) find(c cookie) (cookie, bool) {
	if i := slices.IndexFunc(j.cookies, c.same); i >= 0 {
		return j.cookies[i], true
	}
	return cookie{}, false
}

// put adds or replaces c, and reports whether the jar now has it. A full jar evicts expired cookies
// and then the largest, because the cookies of load balancers are small. The caller holds j.mu.
func (j *Jar) put(c cookie, now int64) bool {
	if j.disabled || c.size() > maxCookieBytes {
		return false
	}
	j.used.Store(true)
	if i := slices.IndexFunc(j.cookies, c.same); i >= 0 {
		j.cookies[i] = c
	} else {
		j.cookies = append(j.cookies, c)
		slices.SortStableFunc(j.cookies, func(a, b cookie) int { return len(b.path) - len(a.path) })
	}
	for {
		total, largest := 0, 0
		for i, each := range j.cookies {
			if total += each.size(); each.size() >= j.cookies[largest].size() {
				largest = i
			}
		}
		if len(j.cookies) <= maxCookies && total <= maxJarBytes {
			return slices.Contains(j.cookies, c)
		}
		victim := slices.IndexFunc(j.cookies, func(each cookie) bool { return !each.valid(now) })
		if victim < 0 {
			victim = largest
		}
		j.cookies = slices.Delete(j.cookies, victim, victim+1)
	}
}

// AddTo returns header with the cookies for a request to the URL. It does not modify header. A
// cookie that the upstream's credential sets takes precedence over a stored cookie of that name.
func (j *Jar) AddTo(header http.Header, to *url.URL) http.Header {
	if j == nil || !j.used.Load() {
		return header
	}
	pairs := slices.Clone(header["Cookie"])
	fixed := ";" + strings.ReplaceAll(strings.Join(pairs, ";"), " ", "")
	now, path := time.Now().UnixNano(), to.EscapedPath()
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range j.cookies {
		if c.valid(now) && c.matches(path) && !strings.Contains(fixed, ";"+c.name+"=") {
			pairs = append(pairs, c.name+"="+c.value)
		}
	}
	if len(pairs) > 0 {
		header = maps.Clone(header)
		header["Cookie"] = []string{strings.Join(pairs, "; ")}
	}
	return header
}

// AddSecrets adds the cookies to secrets. Short values are hidden only together with their names.
func (j *Jar) AddSecrets(secrets *redact.Values) {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range j.cookies {
		if len(c.value) >= 8 {
			secrets.Add(strings.Trim(c.value, `"`))
		} else if c.value != "" {
			secrets.Add(c.name + "=" + c.value)
		}
	}
}

// jarVersion starts the encoding of a jar; see docs/format/cookies.md.
const jarVersion = "1\t"

// Encode returns the jar for other nodes, or nil if it is empty. It also returns the time at which
// the first valid cookie expires, or the zero time if none does.
func (j *Jar) Encode(origin string) (data []byte, expires time.Time) {
	if j == nil {
		return nil, expires
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.cookies) == 0 {
		return nil, expires
	}
	data = []byte(jarVersion + origin + "\n")
	for _, c := range j.cookies {
		data = fmt.Appendf(data, "%d\t%d\t%s\t%s\t%s\n", c.received, c.expires, c.path, c.name, c.value)
		if at := time.Unix(0, c.expires); time.Until(at) > 0 && (expires.IsZero() || at.Before(expires)) {
			expires = at
		}
	}
	return data, expires
}

// Merge adds the cookies in the result of Encode that are newer than those in the jar. It ignores
// data of another origin or version.
func (j *Jar) Merge(origin string, data []byte) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if bytes.Equal(j.merged, data) {
		return
	}
	j.merged = data
	lines, ok := strings.CutPrefix(string(data), jarVersion+origin+"\n")
	if !ok {
		return
	}
	now := time.Now().UnixNano()
	for line := range strings.SplitSeq(lines, "\n") {
		f := strings.Split(line, "\t")
		if len(f) != 5 || !safeInHeader(f[3], f[2]+f[4]) {
			continue
		}
		c := cookie{path: f[2], name: f[3], value: f[4]}
		c.received, _ = strconv.ParseInt(f[0], 10, 64)
		c.expires, _ = strconv.ParseInt(f[1], 10, 64)
		if old, had := j.find(c); !had || old.received < c.received {
			j.put(c, now)
		}
	}
}

// safeInHeader reports whether name is an HTTP token and text is printable ASCII, so that both are
// safe to send in a header.
func safeInHeader(name, text string) bool {
	unprintable := func(r rune) bool { return r < ' ' || r > '~' }
	return name != "" && !strings.ContainsAny(name, ` "(),/:;<=>?@[\]{}`) && !strings.ContainsFunc(name+text, unprintable)
}
