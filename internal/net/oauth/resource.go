package oauth

import (
	"cmp"
	"net/url"
	"path"
	"slices"
	"strings"
)

// An address is the part of a URL that selects an MCP server. It has no query, which can hold a key.
type address struct {
	origin string // with an HTTP scheme, and without a default port
	path   string // decoded, with one trailing slash
}

func addressOf(text string) (a address, ok bool) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return a, false
	}
	scheme := cmp.Or(map[string]string{"ws": "http", "wss": "https"}[u.Scheme], u.Scheme)
	host := strings.TrimSuffix(strings.ToLower(u.Host), map[string]string{"http": ":80", "https": ":443"}[scheme])
	return address{scheme + "://" + host, strings.TrimSuffix(u.Path, "/") + "/"}, u.User == nil
}

// SameOrigin reports whether two URLs have the same origin.
func SameOrigin(a, b string) bool {
	x, valid := addressOf(a)
	y, _ := addressOf(b)
	return valid && x.origin == y.origin
}

// Covers reports whether resource is the URL of server, or a prefix of it on the same origin.
func Covers(resource, server string) bool {
	r, valid := addressOf(resource)
	s, _ := addressOf(server)
	rest, below := strings.CutPrefix(s.path, r.path)
	// Servers differ in how they resolve /.., /..; and a second encoding.
	escapes := r.path != "/" && (strings.Contains(rest, "..") || strings.Contains(rest, "%"))
	return valid && r.origin == s.origin && below && !escapes
}

// Follows reports whether a token for resource that was sent to the URL from can follow a redirect.
func Follows(resource, from, to string) bool { return Covers(resource, to) || Covers(from, to) }

// IsMessageEndpoint reports whether a token for resource that opened an HTTP+SSE stream can go to the
// endpoint that the stream names. The resource is usually the URL of the stream, and servers put the
// endpoint next to that URL.
func IsMessageEndpoint(resource, stream, endpoint string) bool {
	s, _ := addressOf(stream)
	e, _ := addressOf(endpoint)
	dir, name := path.Split(strings.TrimSuffix(s.path, "/"))
	beside := func(name string) bool { return Covers(s.origin+(&url.URL{Path: dir + name}).EscapedPath(), endpoint) }
	rest, _ := strings.CutPrefix(e.path, dir)
	return Follows(resource, stream, endpoint) || name == "sse" && beside("") && strings.Count(rest, "/") == 1 ||
		slices.ContainsFunc([]string{"message", "messages", "mcp/message", "mcp/messages"}, beside)
}

// Uncovered returns the URLs that are not allowed to receive a token for resource. inUse lists the
// URLs that already receive it. A replica on another origin must have the path of one of them.
func Uncovered(resource string, inUse, urls []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), func(text string) bool {
		to, _ := addressOf(text)
		sameOrigin, samePath := false, false
		for _, other := range inUse {
			from, _ := addressOf(other)
			if from == to {
				return true
			}
			sameOrigin, samePath = sameOrigin || from.origin == to.origin, samePath || from.path == to.path
		}
		return samePath && !sameOrigin || Covers(resource, text)
	})
}
