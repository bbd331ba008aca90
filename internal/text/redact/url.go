package redact

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// listedSuffix is appended to a stored URL that was redacted. No release accepts a URL with a
// fragment, so a node that cannot restore the secret rejects the URL instead of storing the mask.
const listedSuffix = "#redacted"

var (
	urlInText = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://[^\s"'<>\\|]+`)

	shortSegment = regexp.MustCompile(`^([\w.~@-]{0,10}|\$?\{[\w:]+\})$`) // or a placeholder
	readableWord = regexp.MustCompile(`^([a-z]{1,24}\d{0,2}|([A-Z]?[a-z]{2,12}){1,4}|[A-Z]{1,10}|\d{1,4}|[a-z]\d[a-z]?|v\d(alpha|beta)\d?)$`)

	// nonSecretValue matches query values that are too short to be keys, and numbers.
	nonSecretValue = regexp.MustCompile(`^(.{0,5}|\d{1,12})$`)
)

// isOpaque reports whether a path segment is neither short nor made of readable words.
func isOpaque(segment string) bool {
	if shortSegment.MatchString(segment) {
		return false
	}
	words := strings.FieldsFunc(segment, func(r rune) bool { return strings.ContainsRune("-_.~@", r) })
	return slices.ContainsFunc(words, func(word string) bool { return !readableWord.MatchString(word) })
}

// URL masks the user information, query values and fragment of a server address, and any path
// segments that could be keys. An address with none of these is unchanged.
func URL(address string) string {
	rest, _ := CutListed(address)
	return replace(rest, urlSpans(rest, true)) + address[len(rest):]
}

// URLsIn returns text with [URL] applied to every URL in it.
func URLsIn(text string) string { return urlInText.ReplaceAllStringFunc(text, URL) }

// URI is like [URL], for a resource identifier that must stay recognizable. It retains short and
// numeric query values, and retains path segments unless the previous segment names them as a
// secret.
func URI(uri string) string { return replace(uri, urlSpans(uri, false)) }

// Listed is like [URL], for a stored address that clients read and write back. See [Restore].
func Listed(address string) string {
	shown := URL(address)
	if shown != address && !IsListed(address) {
		return shown + listedSuffix
	}
	return shown
}

// CutListed returns address without the mark that [Listed] and [Stored] append, and whether it has the mark.
func CutListed(address string) (string, bool) { return strings.CutSuffix(address, listedSuffix) }

// IsListed reports whether address is a result of [Listed] or [Stored] that lacks a part of the real address.
func IsListed(address string) bool { return strings.HasSuffix(address, listedSuffix) }

// Stored returns the form of address that can be stored unsealed, which is address itself if [URLSecrets]
// finds nothing. Otherwise it is like [Listed], but retains the origin and the [Switches].
func Stored(address string) string {
	if IsListed(address) || len(URLSecrets(address)) == 0 {
		return address
	}
	path := indexAny(address, min(strings.Index(address, "://")+len("://"), len(address)), "/?")
	var masked []span
	for _, s := range urlSpans(address, true) {
		parameter := address[strings.LastIndexAny(address[:s.start], "?&")+1 : s.end]
		if s.end > path && awsSelector(address, s) == "" && !isSwitch(parameter) {
			masked = append(masked, span{start: max(s.start, path+1), end: s.end})
		}
	}
	if masked == nil {
		return address
	}
	return replace(address, masked) + listedSuffix
}

// Restore resolves an address that a client sent back. It returns the first stored address whose
// [Listed] form equals given, or given itself if it contains no mask. It returns false for any
// other masked address, so a secret never moves to another host or path.
func Restore(given string, stored ...string) (address string, ok bool) {
	for _, address := range stored {
		if given == address || given == Listed(address) || given == Listed(Stored(address)) {
			return address, true
		}
	}
	parts := strings.FieldsFunc(given, func(r rune) bool { return strings.ContainsRune("/?&=", r) })
	return given, !strings.Contains(given, listedSuffix) && !slices.Contains(parts, Mask)
}

// URLSecrets returns the parts of address that are likely to be secrets, decoded. Unlike [URL], it
// omits ordinary query values, which must not be removed from unrelated text.
func URLSecrets(address string) (secrets []string) {
	for _, s := range urlSpans(address, true) {
		part := address[s.start:s.end]
		if awsSelector(address, s) != "" {
			continue
		}
		before, isValue := strings.CutSuffix(address[:s.start], "=")
		if isValue && sensitivityOf(before[strings.LastIndexAny(before, "?&#")+1:]) == public && !isOpaque(part) {
			continue
		}
		if _, password, ok := strings.Cut(part, ":"); ok && strings.HasPrefix(address[s.end:], "@") {
			part = password
		}
		if decoded, err := url.PathUnescape(part); err == nil {
			part = decoded
		}
		if part != "" {
			secrets = append(secrets, part)
		}
	}
	return secrets
}

// urlSpans finds the secrets in a URL or URI, which need not be well formed.
func urlSpans(address string, strict bool) []span {
	spans := textSpans(address)
	host := 0
	if i := strings.Index(address[:indexAny(address, 0, "?#")], "://"); i >= 0 {
		host = userinfoEnd(address, i+len("://"))
	}
	query := indexAny(address, host, "?#")
	previous := ""
	for i := indexAny(address, host, "/") + 1; i < query; {
		end := indexAny(address[:query], i, "/")
		segment := address[i:end]
		named := sensitivityOf(previous) != public && (LooksRandom(segment) || strict && len(segment) > 5 && strings.ContainsAny(segment, "0123456789") && segment != "oauth2")
		if named || strict && isOpaque(segment) {
			spans = append(spans, span{start: i, end: end})
		}
		previous, i = segment, end+1
	}
	for i := query + 1; i < len(address); {
		end := indexAny(address, i, "&#")
		name, value, ok := strings.Cut(address[i:end], "=")
		if !ok || isOpaque(name) && strings.Trim(value, "=") == "" { // a key without a name
			name, value = "", address[i:end]
		}
		if strict || sensitivityOf(name) != public || !nonSecretValue.MatchString(value) {
			spans = append(spans, span{start: end - len(value), end: end})
		}
		i = end + 1
	}
	return spans
}

// userinfoEnd returns the index of the @ that ends the user information of the authority at
// text[start], or start if it has none.
func userinfoEnd(text string, start int) int {
	const maxUserinfo = 2 << 10
	rest := text[start:min(len(text), start+maxUserinfo)]
	rest = rest[:indexAny(rest, 0, " \t\r\n\"<>")]
	authority := rest[:indexAny(rest, 0, "/?#")]
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		return start + at
	}
	// A non-numeric port is the start of a password that contains an unescaped delimiter.
	if _, port, _ := strings.Cut(authority, ":"); strings.Trim(port, "0123456789") != "" && authority[0] != '[' {
		return start + max(strings.IndexByte(rest, '@'), 0)
	}
	return start
}
