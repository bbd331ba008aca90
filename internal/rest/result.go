package rest

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

var (
	// reportedHeaders are the response headers that a model needs for its next call.
	reportedHeaders = []string{"Link", "Location", "ETag", "Retry-After", "Content-Range", "X-Total-Count"}

	// imageTypes are the formats that become image blocks. Models cannot read most others.
	imageTypes = []string{"image/png", "image/jpeg", "image/gif", "image/webp"}
)

// A Response is the response to a [Request].
type Response struct {
	Status  int
	Header  http.Header
	Body    []byte // decompressed
	Cut     bool   // the response was still open after [Request.ReadLimit]
	Amended bool   // [Request.Redirect] added parameters to the URL that responded
}

// Succeeded reports whether a status is a success for r: any 2xx, or 303 after a write.
func (r *Request) Succeeded(status int) bool {
	return status < http.StatusMultipleChoices || status == http.StatusSeeOther && r.Method != http.MethodGet && r.Method != http.MethodHead
}

// ExpectsJSON reports whether r prefers a response in JSON.
func (r *Request) ExpectsJSON() bool {
	preferred, _, _ := strings.Cut(cmp.Or(r.tool.operation.Accept, defaultAccept), ",")
	return MediaOf(preferred) == JSON
}

// Result maps a response to a tools/call result, and reports whether it embeds a resource. mask removes
// secrets from each text, after its escapes are decoded.
func (r *Request) Result(res Response, mask func(string) string) (result []byte, embeds bool) {
	failed := !r.Succeeded(res.Status) && res.Status != http.StatusNotModified
	body, contentType := res.Body, res.Header.Get("Content-Type")
	if res.Cut { // masks and detectors would miss a part of a value
		body = body[:bytes.LastIndexByte(body, '\n')+1]
		failed = failed || len(body) == 0 && r.tool.operation.IsReadOnly()
	}
	text, isText := bodyText(contentType, body)
	isImage := strings.HasPrefix(mediaName(contentType), "image/") && slices.Contains(imageTypes, http.DetectContentType(body))
	out := append(make([]byte, 0, len(body)+len(body)/4+128), `{"content":[`...)
	switch {
	case len(body) == 0:
		out = appendTextBlock(out, statusLine(res.Status))
	case res.Status >= http.StatusMultipleChoices:
		if !isText && MediaOf(contentType) != Binary { // a model needs the reason more than its exact bytes
			text += ". Without its invalid bytes: " + legible(body)
		}
		out = appendTextBlock(out, statusLine(res.Status)+"\n"+mask(text))
	case (isImage || !isText && !res.Cut) && hasSecret(body, mask):
		out = appendTextBlock(out, mask(text)+". The file is omitted, because it contains the upstream's credential.")
	case isImage:
		out = append(out, `{"type":"image","mimeType":"`+http.DetectContentType(body)+`","data":"`...)
		out = append(base64.StdEncoding.AppendEncode(out, body), `"}`...)
	case isText || res.Cut:
		out = appendTextBlock(out, mask(text))
	default:
		out, embeds = r.appendResource(append(appendTextBlock(out, mask(text)), ','), res, mask), true
	}
	lines := r.headerLines(res.Header)
	if res.Cut {
		lines = append(lines, fmt.Sprintf("[Incomplete: the response was still open after %v, so the gateway closed it. These are its first lines.]", r.ReadLimit(contentType, false)))
	}
	if res.Amended && res.Status >= http.StatusBadRequest {
		lines = append(lines, amendedNotice)
	}
	if lines != nil {
		out = appendTextBlock(append(out, ','), mask(strings.Join(lines, "\n")))
	}
	if failed {
		return append(out, `],"isError":true}`...), false
	}
	return append(out, "]}"...), embeds
}

// legible returns the valid text in a body that may be damaged JSON or UTF-16, in the form that masks match.
func legible(body []byte) string {
	text := bytes.ToValidUTF8(bytes.ReplaceAll(body, []byte{0}, nil), nil)
	if json.Valid(text) {
		text = decodeEscapes(text)
	}
	return string(text)
}

// hasSecret reports whether mask would change a file.
func hasSecret(file []byte, mask func(string) string) bool {
	return slices.ContainsFunc([]string{string(file), legible(file)}, func(text string) bool { return mask(text) != text })
}

// appendResource appends a file as an embedded resource. Its URI only carries the file's name.
func (r *Request) appendResource(out []byte, res Response, mask func(string) string) []byte {
	_, disposition, _ := mime.ParseMediaType(res.Header.Get("Content-Disposition"))
	name := path.Base(mask(cmp.Or(disposition["filename"], "download")))
	out = strictjson.AppendQuote(append(out, `{"type":"resource","resource":{"uri":`...), "attachment:///"+url.PathEscape(name))
	out = strictjson.AppendQuote(append(out, `,"mimeType":`...), cmp.Or(mediaName(mask(res.Header.Get("Content-Type"))), OctetStream))
	return append(base64.StdEncoding.AppendEncode(append(out, `,"blob":"`...), res.Body), `"}}`...)
}

// headerLines returns the standard and the declared headers of a response, except cookies and secrets.
func (r *Request) headerLines(header http.Header) (lines []string) {
	for _, names := range [][]string{reportedHeaders, r.tool.operation.ResponseHeaders} {
		for _, name := range names {
			for _, value := range header.Values(name) {
				if line := name + ": " + value; !IsSecretHeader(name, value) && !slices.Contains(lines, line) {
					lines = append(lines, line)
				}
			}
		}
	}
	return lines
}

var pagingHeader = regexp.MustCompile(`(?i)(continuation|cursor|next|page)-?token$`)

// IsSecretHeader reports whether a response header is a cookie or another secret.
func IsSecretHeader(name, value string) bool {
	return redact.IsSecret(name, value) && !pagingHeader.MatchString(name)
}

// IsReported reports whether every result has a response header, even if its operation does not list it.
func IsReported(header string) bool {
	return slices.ContainsFunc(reportedHeaders, func(name string) bool { return strings.EqualFold(name, header) })
}

// ErrorResult returns a tools/call result that reports err to the model.
func ErrorResult(err error) []byte {
	return append(appendTextBlock([]byte(`{"content":[`), err.Error()), `],"isError":true}`...)
}

func statusLine(status int) string {
	return strings.TrimSpace(fmt.Sprintf("HTTP %d %s", status, http.StatusText(status)))
}

func appendTextBlock(out []byte, text string) []byte {
	out = append(out, `{"type":"text","text":`...)
	return append(strictjson.AppendQuote(out, text), '}')
}

// bodyText returns a body as text, or describes a binary body. The content decides if the type is
// unknown, because many APIs label text with a vendor's type or with none. Others label a file as text.
func bodyText(contentType string, body []byte) (text string, isText bool) {
	media := MediaOf(contentType)
	decoded, valid := toUTF8(contentType, body)
	switch {
	case !valid || bytes.IndexByte(decoded, 0) >= 0:
	case media == JSON && (strictjson.Rules{}.Valid(decoded) == nil || json.Valid(decoded)):
		return compactText(decodeEscapes(decoded)), true
	case json.Valid(decoded), isJSONLines(decoded): // possibly a file, so its layout stays
		return string(decodeEscapes(decoded)), true
	case media != Binary, strings.HasPrefix(http.DetectContentType(decoded), "text/"):
		return string(decoded), true
	}
	return fmt.Sprintf("Binary response: %s, %d bytes", cmp.Or(contentType, "unknown type"), len(body)), false
}

// isJSONLines reports whether every line of body is JSON or blank.
func isJSONLines(body []byte) bool {
	for line := range bytes.Lines(body) {
		if len(bytes.TrimSpace(line)) > 0 && !json.Valid(line) {
			return false
		}
	}
	return true
}

// compactText is like strictjson.Compact, but does not parse the JSON again, and copies it only once.
func compactText(valid []byte) string {
	var out strings.Builder
	out.Grow(len(valid))
	start := 0
	for i := 0; i < len(valid); i++ {
		if valid[i] == '"' {
			i += len(strictjson.NewScanner(valid[i:]).Value()) - 1
		} else if valid[i] <= ' ' {
			out.Write(valid[start:i])
			start = i + 1
		}
	}
	out.Write(valid[start:])
	return out.String()
}

// toUTF8 decodes body by its byte order mark or its declared character set, and otherwise as UTF-8.
// valid is false if that would lose bytes.
func toUTF8(contentType string, body []byte) (decoded []byte, valid bool) {
	media, parameters, _ := mime.ParseMediaType(contentType)
	charset, err := htmlindex.Get(parameters["charset"])
	// The library reads ASCII as Windows-1252, and servlets add a character set to any file.
	if err != nil || strings.HasSuffix(strings.ToLower(parameters["charset"]), "ascii") || media == "application/octet-stream" {
		charset = unicode.UTF8
	}
	if charset == unicode.UTF8 && (utf8.Valid(body) || MediaOf(contentType) == Binary) {
		return bytes.TrimPrefix(body, []byte("\ufeff")), utf8.Valid(body) // without a copy
	}
	decoded, _, err = transform.Bytes(unicode.BOMOverride(charset.NewDecoder()), body)
	return decoded, err == nil && !bytes.ContainsRune(decoded, utf8.RuneError) // decoders replace invalid input
}

// decodeEscapes rewrites the strings of valid JSON with minimal escaping, so that detectors and masks
// see the characters that a model reads.
func decodeEscapes(valid []byte) []byte {
	if !bytes.Contains(valid, []byte(`\u`)) && !bytes.Contains(valid, []byte(`\/`)) {
		return valid
	}
	out := make([]byte, 0, len(valid))
	for {
		start := bytes.IndexByte(valid, '"')
		if start < 0 {
			return append(out, valid...)
		}
		quoted := strictjson.NewScanner(valid[start:]).Value()
		out = strictjson.AppendQuote(append(out, valid[:start]...), text(quoted))
		valid = valid[start+len(quoted):]
	}
}
