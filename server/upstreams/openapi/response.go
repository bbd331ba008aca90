package openapi

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// accept returns the Accept header for the successful responses, or "" if the default is suitable.
func (c *conversion) accept() (string, error) {
	responses := c.endpoint.get("responses").resolved()
	types, isFile := c.swaggerTypes("produces"), false
	for status, response := range responses.members() {
		if strings.HasPrefix(status, "2") {
			types = append(types, contentTypes(response.resolved())...)
			format := response.resolved().get("content").get("*/*").get("schema").resolved().get("format").text()
			isFile = isFile || format == "byte" || format == "binary"
		}
	}
	finite := slices.DeleteFunc(slices.Clone(types), func(name string) bool { return strings.HasPrefix(name, "text/event-stream") })
	if len(finite) == 0 && (len(types) > 0 || responses.has("101")) {
		return "", errors.New("its response is a stream")
	}
	best := bestType(finite)
	if isFile && best == "*/*" { // Spring labels the bytes with the first type in Accept
		return best, nil
	}
	if best == "application/json" || rest.MediaOf(best) == rest.Binary || strings.Contains(best, "*") {
		return "", nil
	}
	return label(best) + ", */*;q=0.8", nil
}

// transportHeader matches the response headers that only an HTTP client or a browser can use.
var transportHeader = regexp.MustCompile(`(?i)^(access-control-.*|content-(type|length|encoding|security-policy)|cache-control|connection|date|server|transfer-encoding|vary)$`)

// responseHeaders returns the headers that the description declares for successful responses, in which APIs
// put totals and cursors.
func (c *conversion) responseHeaders() (names []string) {
	for status, response := range c.endpoint.get("responses").resolved().members() {
		if strings.HasPrefix(status, "4") || strings.HasPrefix(status, "5") {
			continue
		}
		for name := range response.resolved().get("headers").resolved().members() {
			switch {
			case !httpguts.ValidHeaderFieldName(name), transportHeader.MatchString(name), rest.IsReported(name):
			case rest.IsSecretHeader(name, ""):
				c.warn("results omit the response header %q, which looks like a secret", label(name))
			default:
				names = append(names, name)
			}
		}
	}
	return sortedSet(names)
}
