package upstream

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxReason      = 300     // characters of the reason for a rejection
	maxReasonInput = 4 << 10 // bytes per string that are searched for secrets
	maxReasonParts = 4       // strings extracted from one body
	maxReasonDepth = 5       // JSON nesting depth

	maxRetryAfter = 24 * time.Hour
)

// reasonMembers are the lowercase member names that hold the explanation in common error formats,
// most specific first: OAuth, JSON-RPC, RFC 9457, web frameworks and API gateways.
var reasonMembers = []string{
	"error_description", "message", "detail", "msg", "errormessage", "error_message", "errorsummary",
	"faultstring", "description", "error", "errors", "fault", "reason", "title", "data",
}

var (
	// authParam matches a parameter of a WWW-Authenticate challenge (RFC 9110, section 11.2).
	authParam  = regexp.MustCompile(`([\w-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,"]+))`)
	quotedPair = regexp.MustCompile(`\\(.)`)

	markup = regexp.MustCompile(`(?i)^\s*<|</[a-z][a-z0-9]*>|<(!doctype|html|head|body|script|br)\b`)
)

// reasonIn returns the explanation in an error response as one bounded line, or "" if there is
// none. The line contains neither the secrets in the URL of s nor the given credentials.
func (s *site) reasonIn(header http.Header, body []byte, sent ...*credential) string {
	challenge := challengeParams(header)
	texts := append(bodyReasons(body), challenge["error_description"], challenge["error"])
	if challenge["error"] == "insufficient_scope" && challenge["scope"] != "" {
		texts = append(texts, "required scope "+challenge["scope"])
	}
	var parts []string
	for _, text := range texts {
		if text != "" && !markup.MatchString(text) && !slices.Contains(parts, text) {
			parts = append(parts, text)
		}
	}
	// Secrets are removed after decoding, because escapes can disguise them, and before cutting.
	reason := strings.Join(parts, "; ")
	for _, c := range sent {
		reason = s.secrets(c).Replace(reason)
	}
	return excerpt(credentialPieces(sent).Replace(cutBetweenValues(reason, maxReasonInput)), maxReason)
}

// credentialPieces returns values that also match parts of the credentials. Servers often quote
// the beginning of a key that they reject, or the decoded password of HTTP Basic.
func credentialPieces(sent []*credential) *redact.Values {
	const name = "CREDENTIAL"
	var values redact.Values
	for _, c := range sent {
		if c == nil {
			continue
		}
		for line := range strings.Lines(c.value) {
			words := strings.Fields(line)
			if len(words) == 0 {
				continue
			}
			secret := words[len(words)-1]
			values.AddVariable(name, secret)
			if pair, err := base64.StdEncoding.DecodeString(secret); err == nil && strings.EqualFold(words[0], "Basic") {
				for part := range strings.SplitSeq(string(pair), ":") { // some APIs take a key as the user name
					values.AddVariable(name, part)
				}
			}
		}
	}
	return &values
}

// bodyReasons returns the messages in a JSON body. It returns any other text whole.
func bodyReasons(body []byte) []string {
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\xef\xbb\xbf")))
	if len(body) == 0 || !strings.HasPrefix(http.DetectContentType(body), "text/plain") {
		return nil
	}
	if (strictjson.Rules{}).Valid(body) != nil {
		return []string{string(body)}
	}
	if texts := appendReasons(nil, body, maxReasonDepth); len(texts) > 0 {
		return texts
	}
	for range strictjson.Members(body) {
		return []string{string(strictjson.Canonical(body))} // an unknown format is better than no reason
	}
	return nil
}

func appendReasons(texts []string, value []byte, depth int) []string {
	if depth == 0 || len(texts) == maxReasonParts {
		return texts
	}
	if text, ok := mcp.Text(value); ok && text != "" {
		return append(texts, text)
	}
	for element := range strictjson.Elements(value) {
		texts = appendReasons(texts, element, depth-1)
	}
	members := make([][]byte, len(reasonMembers))
	for m := range strictjson.Members(value) {
		name, _ := mcp.Text(m.Name)
		if i := slices.Index(reasonMembers, strings.ToLower(name)); i >= 0 {
			members[i] = m.Value
		}
	}
	for _, member := range members {
		if member != nil {
			texts = appendReasons(texts, member, depth-1)
		}
	}
	return texts
}

// challengeParams returns the parameters of all WWW-Authenticate challenges by lowercase name.
func challengeParams(header http.Header) map[string]string {
	const maxParams = 64
	params := make(map[string]string)
	for _, m := range authParam.FindAllStringSubmatch(strings.Join(header.Values("WWW-Authenticate"), ", "), maxParams) {
		params[strings.ToLower(m[1])] = quotedPair.ReplaceAllString(m[2], "$1") + m[3]
	}
	return params
}
