package redact

import (
	"regexp"
	"strings"
)

// minToken is the length of the shortest first word of tokenFormat, other than eyJ.
const minToken = 14

var (
	// tokenFormat matches tokens with well-known issuer prefixes.
	tokenFormat = regexp.MustCompile(`^(eyJ[\w-]{8,}\.[\w.-]*|[spr]k[-_][\w-]{16,}|(gh[pousr]|hf|npm|whsec)_\w{16,}|` +
		`mcpraft-(access|refresh1|login)\.[\w-]+|mcpraft_[^\s_]{1,128}_[A-Z2-7]{26}|(github_pat_|glpat-|xox[a-z]-)[\w-]+|A[KS]IA[0-9A-Z]{12,}|AIza[\w-]{20,}|bot\d{6,}:[\w-]{20,})`)

	// following maps a keyword that is not itself a secret name to a pattern for the text after it.
	// The pattern's first group is the secret.
	following = map[string]*regexp.Regexp{
		"-u":         userPassword,
		"--user":     userPassword,
		"identified": regexp.MustCompile(`^(?i) +(?:with +\w+ +)?by +('[^']*'?|"[^"]*"?|[^\s;]+)`),
		"mysql":      attachedPassword,
		"mysqldump":  attachedPassword,
		"sshpass":    regexp.MustCompile(`^ +-p *('[^']*'?|"[^"]*"?|\S+)`),
		"hooks":      regexp.MustCompile(`^\.slack\.com/\w+/([\w/-]+)`),
		"webhooks":   regexp.MustCompile(`^/\d+/([\w-]{20,})`),
	}
	userPassword     = regexp.MustCompile(`^[ =]['"]?[^\s:'"]{0,128}:([^\s'"]+)`)
	attachedPassword = regexp.MustCompile(`^[^\n|;&]{0,200}? -p('[^']*'?|"[^"]*"?|\S+)`)

	// schemeValue matches what follows Bearer or Basic.
	schemeValue = regexp.MustCompile(`^ [\w+/=.~-]{8,}`)

	// separator matches the text between a name and its value, either in a pair of JSON members or
	// in an assignment in a query, header, JSON, YAML or source code. JSON may be quoted more than
	// once.
	separator = regexp.MustCompile(`^(\\*["'], *\\*["'](?i:value)\\*["'] *:|(\\*["'])?\]? {0,8}(=>|:=|=|:|%3[Dd]))[ \t]*`)

	// nextPair matches the end of an unquoted value in a list of assignments.
	nextPair = regexp.MustCompile(`^[&;,]($|[\s"'\\]|[\w.-][\w. -]{0,40}=)`)

	// prose matches the beginning of a message such as "token: expired at noon".
	prose = regexp.MustCompile(`^(token|secret|credentials?|auth): [a-z]{1,12}[,:;]? [a-z/"]`)
)

// Text removes the secrets that it recognizes from text: values assigned to secret names, passwords
// in URLs and command lines, PEM blocks, and tokens in well-known formats.
func Text(text string) string { return replace(text, textSpans(text)) }

func textSpans(text string) (spans []span) {
	for i := 0; i < len(text); {
		end := max(wordEnd(text, i), i+1)
		var s span
		switch {
		case end > i+1:
			s = secretAt(text, i, end)
		case strings.HasPrefix(text[i:], "://"):
			s = span{start: i + len("://"), end: userinfoEnd(text, i+len("://"))}
		}
		if s.start < s.end {
			spans, end = append(spans, s), max(end, s.end)
		}
		i = end
	}
	return spans
}

// secretAt returns the secret that the word text[start:end] begins or introduces, if any.
func secretAt(text string, start, end int) span {
	word, rest := text[start:end], text[end:]
	if strings.HasSuffix(word, "-----BEGIN") {
		const last = "-----END "
		i := strings.Index(rest, last)
		if i < 0 {
			return span{start: start, end: len(text)}
		}
		return span{start: start, end: wordEnd(text, indexAny(text, end+i+len(last), "-"))}
	}
	if len(word) >= minToken || strings.HasPrefix(word, "eyJ") || strings.HasPrefix(word, "bot") {
		if token := tokenFormat.FindString(text[start:]); token != "" {
			return span{start: start, end: start + len(token)}
		}
	}
	lower := strings.ToLower(word)
	if lower == "bearer" || lower == "basic" {
		value := schemeValue.FindString(rest)
		if value != "" && (lower == "bearer" || strings.Trim(value[2:], "abcdefghijklmnopqrstuvwxyz.-") != "") {
			return span{start: start, end: end + len(value)}
		}
	}
	if pattern := following[lower]; pattern != nil {
		if m := pattern.FindStringSubmatchIndex(rest); m != nil {
			return span{start: end + m[2], end: end + m[3]}
		}
	}
	return assignedTo(text, start, end)
}

// assignedTo returns the value that is assigned to the name text[start:end], if it is a secret.
func assignedTo(text string, start, end int) span {
	name, rest := text[start:end], text[end:]
	before := byte('\n')
	if start > 0 {
		before = text[start-1]
	}
	// Most words are followed by other words: rule those out before classifying the name.
	next := strings.TrimLeft(rest, " ")
	flag := name[0] == '-' && len(next) < len(rest)
	if next == "" || !flag && !strings.ContainsRune(`=:"'\]%>`, rune(next[0])) {
		return span{}
	}
	secrecy := sensitivityOf(name)
	if secrecy == public || prose.MatchString(text[start:]) {
		return span{}
	}
	inQuery := before == '?' || before == '&' || before == '#'
	between := separator.FindString(rest)
	stop := " \t\r\n\"'"
	switch header := strings.ToLower(name); {
	case between == "" && before == '<' && rest[0] == '>':
		between, stop = ">", "<"
	case between == "" && len(next) < len(rest) && (next[0] == '\'' || flag && next[0] != '-'): // --token x, PASSWORD 'x'
		between = rest[:len(rest)-len(next)]
	case between == "" || strings.HasPrefix(rest, "://") || strings.HasPrefix(rest, "::") || strings.HasPrefix(next, "== "):
		return span{}
	case inQuery:
		stop += "&#<>"
	case secrecy == ambiguous:
	case before == ';' && between == "=": // a connection string
		stop = ";\r\n\""
	case between[0] == ':' && (before == '\n' || strings.HasSuffix(header, "authorization") || strings.HasSuffix(header, "cookie")):
		stop = "\r\n"
		if before == '"' || before == '\'' {
			stop += string(before)
		}
	}
	if secrecy == ambiguous && !inQuery {
		const maxKey = 512 // an unredacted value is scanned again, so its length must be bounded
		text = text[:min(len(text), end+len(between)+maxKey)]
	}
	s := valueAt(text, end+len(between), stop)
	if value := text[s.start:s.end]; value == "true" || value == "false" || value == "null" || secrecy == ambiguous && !inQuery && !LooksRandom(value) {
		return span{}
	}
	return s
}

// valueAt returns the value at text[start]: a quoted string without its quotes, a bracketed group,
// or the text up to any byte in stop. An unterminated value extends to the end of the text.
func valueAt(text string, start int, stop string) span {
	rest := text[start:]
	if unescaped := strings.TrimLeft(rest, `\`); unescaped != "" && (unescaped[0] == '"' || unescaped[0] == '\'') {
		quote := rest[:len(rest)-len(unescaped)+1]
		start += len(quote)
		for i := start; i < len(text); i++ {
			if strings.HasPrefix(text[i:], quote) {
				return span{start: start, end: i}
			}
			if text[i] == '\\' {
				i++
			}
		}
		return span{start: start, end: len(text)}
	}
	if scheme, _, _ := strings.Cut(rest[:min(len(rest), len("bearer "))], " "); strings.EqualFold(scheme, "bearer") || strings.EqualFold(scheme, "basic") {
		rest = rest[min(len(scheme)+1, len(rest)):]
	}
	end, depth := len(text)-len(rest), 0
	grouped := rest != "" && (rest[0] == '{' || rest[0] == '[')
	for ; end < len(text); end++ {
		switch c := text[end]; {
		case grouped && (c == '{' || c == '['):
			depth++
		case depth > 0 && (c == '}' || c == ']'):
			depth--
		case depth > 0:
		case strings.IndexByte(stop, c) >= 0,
			c == '\\' && strings.HasPrefix(text[end:], `\"`),
			stop[0] == ' ' && (c == '&' || c == ';' || c == ',') && nextPair.MatchString(text[end:]):
			return span{start: start, end: end}
		}
	}
	return span{start: start, end: end}
}
