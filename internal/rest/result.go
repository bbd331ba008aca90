package rest

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"

	"github.com/mcpraft/mcpraft/internal/strictjson"
)

var (
	// reportedHeaders are the response headers that a model needs for its next call.
	reportedHeaders = []string{"Link", "Location", "ETag", "Retry-After"}

	// imageTypes are the formats that become image blocks. Models cannot read most others.
	imageTypes = []string{"image/png", "image/jpeg", "image/gif", "image/webp"}
)

// Result maps a response with a decompressed body to a tools/call result. A status outside 2xx,
// except 304, sets isError. mask removes secrets from each text, after its escapes are decoded.
func Result(status int, header http.Header, body []byte, mask func(string) string) []byte {
	failed := status >= http.StatusMultipleChoices && status != http.StatusNotModified
	contentType := header.Get("Content-Type")
	out := append(make([]byte, 0, len(body)+len(body)/4+128), `{"content":[`...)
	switch {
	case len(body) == 0:
		out = appendTextBlock(out, statusLine(status))
	case failed:
		out = appendTextBlock(out, statusLine(status)+"\n"+mask(bodyText(contentType, body)))
	case strings.HasPrefix(mediaName(contentType), "image/") && slices.Contains(imageTypes, http.DetectContentType(body)):
		out = append(out, `{"type":"image","mimeType":"`+http.DetectContentType(body)+`","data":"`...)
		out = append(base64.StdEncoding.AppendEncode(out, body), `"}`...)
	default:
		out = appendTextBlock(out, mask(bodyText(contentType, body)))
	}
	var lines []string
	for _, name := range reportedHeaders {
		for _, value := range header.Values(name) {
			lines = append(lines, name+": "+value)
		}
	}
	if lines != nil {
		out = appendTextBlock(append(out, ','), mask(strings.Join(lines, "\n")))
	}
	if failed {
		return append(out, `],"isError":true}`...)
	}
	return append(out, "]}"...)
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
// unknown, because many APIs label text with a vendor's type or with none.
func bodyText(contentType string, body []byte) string {
	media := MediaOf(contentType)
	decoded := bytes.TrimPrefix(toUTF8(contentType, body), []byte("\ufeff"))
	switch {
	case media == JSON && (strictjson.Rules{}.Valid(decoded) == nil || json.Valid(decoded)):
		return compactText(decodeEscapes(decoded))
	case json.Valid(decoded), isJSONLines(decoded): // possibly a file, so its layout stays
		return string(decodeEscapes(decoded))
	case media != Binary, utf8.Valid(decoded) && strings.HasPrefix(http.DetectContentType(decoded), "text/"):
		return string(decoded)
	}
	return fmt.Sprintf("Binary response: %s, %d bytes", cmp.Or(contentType, "unknown type"), len(body))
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

// toUTF8 decodes the declared character set. Valid UTF-8 stays, because the label is often a default.
func toUTF8(contentType string, body []byte) []byte {
	if utf8.Valid(body) && bytes.IndexByte(body, 0) < 0 {
		return body
	}
	_, parameters, _ := mime.ParseMediaType(contentType)
	if charset, err := htmlindex.Get(parameters["charset"]); err == nil {
		if decoded, err := charset.NewDecoder().Bytes(body); err == nil {
			return decoded
		}
	}
	return body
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
