package upstream

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// minMasked is the length from which a key is masked anywhere. Any text can contain a shorter value.
const minMasked = 6

// restKeys adds one credential to requests, and removes it from results: APIs repeat query keys in
// pagination links, and any key in errors. It is immutable.
type restKeys struct {
	of       *credential // nil if there is none
	settings *settings   // have the URLs
	header   http.Header
	query    url.Values
	signing  []string // see awsauth.Signer.Sent
	encoded  string   // of query
	reserved rest.Reserved
	secrets  redact.Values
	patterns []*regexp.Regexp // for the spellings that secrets lacks; the first group stays
}

// ReservedParameters returns the parameters that no operation of u is allowed to set. sentIn describes
// its credential; see record.Credential.SentIn.
func ReservedParameters(u *record.Upstream, sentIn string) rest.Reserved {
	r := rest.Reserved{Headers: append([]string{u.IdentityHeader}, u.ForwardHeaders...)}
	for _, name := range record.HeaderNames(sentIn) {
		if key, inQuery := strings.CutPrefix(name, record.QueryPrefix); inQuery {
			r.Query = append(r.Query, key)
		} else {
			r.Headers = append(r.Headers, name)
		}
	}
	for _, address := range append([]string{u.URL}, u.FallbackURLs...) {
		if base, err := url.Parse(address); err == nil {
			r.Query = slices.AppendSeq(r.Query, maps.Keys(base.Query()))
		}
	}
	return r
}

// restKeysOf returns the keys for cred, which can be nil. It caches those of the latest credential.
func (up *upstream) restKeysOf(cred *credential) *restKeys {
	if k := up.restKeys.Load(); k != nil && k.of.equal(cred) && k.settings == up.settings() && slices.Equal(k.signing, up.signer.Sent()) {
		return k
	}
	k := &restKeys{of: cred, settings: up.settings(), signing: up.signer.Sent(), header: up.identityHeaders(nil), query: make(url.Values)}
	k.header["Accept-Encoding"] = identityEncoding
	var sentIn string
	if cred != nil {
		sentIn = cred.header
		k.addCredential(cred, up.rec.ForwardHeaders)
	}
	for _, address := range k.settings.URLs() {
		for _, secret := range redact.URLSecrets(address) {
			k.addSecret(secret)
		}
	}
	for _, secret := range k.signing {
		k.addSecret(secret)
	}
	k.reserved = ReservedParameters(&k.settings.Upstream, sentIn)
	k.encoded = strings.ReplaceAll(k.query.Encode(), "+", "%20")
	up.restKeys.Store(k)
	return k
}

func (k *restKeys) addCredential(cred *credential, forwarded []string) {
	names, values := record.HeaderNames(cred.header), strings.Split(cred.value, "\n")
	for i, name := range names[:min(len(names), len(values))] {
		value := values[i]
		if key, inQuery := strings.CutPrefix(name, record.QueryPrefix); inQuery {
			k.addQueryKey(key, value)
			continue
		}
		k.header.Set(name, value)
		// A client must not choose what is masked, because that could hide text from guardrails.
		fromClient := slices.ContainsFunc(forwarded, func(other string) bool { return strings.EqualFold(name, other) })
		if !fromClient && !redact.IsSetting(name, value) {
			for _, secret := range secretsIn(value) {
				k.addSecret(secret)
			}
		}
	}
}

func (k *restKeys) addQueryKey(name, value string) {
	k.query.Set(name, value)
	if k.addSecret(value); value != "" && len(value) < minMasked {
		k.patterns = append(k.patterns, regexp.MustCompile("("+anySpelling(name+"=")+")"+anySpelling(value)))
	}
}

func (k *restKeys) addSecret(secret string) {
	if k.secrets.Add(secret); len(secret) >= minMasked && url.QueryEscape(secret) != secret {
		k.patterns = append(k.patterns, regexp.MustCompile(anySpelling(secret)))
	}
}

// anySpelling returns a pattern for text in which any punctuation can be escaped for URLs, JSON or HTML.
// Servers differ in the characters that they escape, and escape a URL again if they nest it.
func anySpelling(text string) string {
	var pattern strings.Builder
	for _, r := range text {
		literal := regexp.QuoteMeta(string(r))
		if r == ' ' {
			literal = "[ +]"
		}
		if url.QueryEscape(string(r)) == string(r) {
			pattern.WriteString(literal)
		} else {
			fmt.Fprintf(&pattern, `(?i:%%(?:25)*%02x|\\+u%04x|&#?\w+;|\\*%s)`, r, r, literal)
		}
	}
	return pattern.String()
}

// mask returns text without the keys.
func (k *restKeys) mask(text string) string {
	for _, pattern := range k.patterns {
		text = pattern.ReplaceAllString(text, "${1}"+redact.Mask)
	}
	return k.secrets.Replace(text)
}

// addTo returns to with the query keys as its last parameters.
func (k *restKeys) addTo(to *url.URL) *url.URL {
	if k.encoded == "" {
		return to
	}
	with := *to
	with.RawQuery = strings.TrimPrefix(to.RawQuery+"&"+k.encoded, "&")
	return &with
}

// removeFrom removes the query keys that the target of a redirect repeats.
func (k *restKeys) removeFrom(to *url.URL) {
	pairs := slices.DeleteFunc(strings.Split(to.RawQuery, "&"), func(pair string) bool {
		escaped, _, _ := strings.Cut(pair, "=")
		name, _ := url.QueryUnescape(escaped)
		return k.query.Has(name)
	})
	to.RawQuery = strings.Join(pairs, "&")
}
