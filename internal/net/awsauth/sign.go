package awsauth

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A Config specifies which requests are signed, and how.
type Config struct {
	Source
	Region, Service string
	Hosts           []string // HOST for any port, or HOST:PORT
}

var (
	scopeWord = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)
	hostEntry = regexp.MustCompile(`^(?i)(\w[\w.-]*|\[[0-9a-f:.]+\])(:[1-9]\d{0,4})?$`)

	// Verifiers disagree about a query with unescaped punctuation, so it is sent as the signature covers it.
	punctuation = regexp.MustCompile(`[^\w.~%&=-]`)
	// AWS removes empty path segments before it verifies a signature, but its signer does not.
	slashes = regexp.MustCompile(`//+`)

	// ErrHost reports that a request is for a host that the configuration does not list.
	ErrHost = errors.New("the host is not listed")
)

// Check calls add for the errors in c that can be detected without reading anything.
func (c *Config) Check(add func(field, hint, format string, args ...any)) {
	const hostHint = "list the host of each URL, such as bedrock-agentcore.us-west-2.amazonaws.com"
	if !scopeWord.MatchString(c.Region) {
		add("region", "use the region of the server, such as us-west-2", "must be the name of an AWS region")
	}
	if !scopeWord.MatchString(c.Service) {
		add("service", "use bedrock-agentcore, lambda or execute-api, for example", "must be the signing name of an AWS service")
	}
	if len(c.Hosts) == 0 {
		add("hosts", hostHint, "must list the hosts for which requests are signed")
	}
	for i, host := range c.Hosts {
		if !hostEntry.MatchString(host) {
			add(fmt.Sprintf("hosts[%d]", i), hostHint, "must be HOST or HOST:PORT, without a scheme, a path or a wildcard")
		}
	}
	c.Source.Check(add)
}

// Lists reports whether c lists a host, which can have a port.
func (c *Config) Lists(scheme, host string) bool {
	name := strings.TrimSuffix(host, ":"+(&url.URL{Host: host}).Port())
	return slices.ContainsFunc(c.Hosts, func(entry string) bool {
		return strings.EqualFold(entry, name) || strings.EqualFold(HostHeader(scheme, entry), HostHeader(scheme, host))
	})
}

// HostHeader returns host as a signature covers it: without the default port of the scheme.
func HostHeader(scheme, host string) string {
	return strings.TrimSuffix(host, map[string]string{"http": ":80", "https": ":443"}[scheme])
}

// Sign returns the URL and the header with which to send a request. host must be a result of HostHeader.
// Sign does not block, and does not modify its arguments.
func (s *Signer) Sign(method string, to *url.URL, host string, header http.Header, body []byte) (*url.URL, http.Header, error) {
	if !s.Lists(to.Scheme, to.Host) || !s.Lists(to.Scheme, host) { // the first receives the signature, and the second accepts it
		return nil, nil, ErrHost
	}
	keys := s.state.Load()
	if err := keys.check(); err != nil {
		return nil, nil, err
	}
	sent, all, sum := *to, make(http.Header, len(header)+3), sha256.Sum256(body)
	sent.RawQuery = punctuation.ReplaceAllStringFunc(strings.ReplaceAll(to.RawQuery, "+", "%20"), url.QueryEscape)
	covered := &http.Request{Method: method, Host: host, Header: make(http.Header), URL: &url.URL{Opaque: slashes.ReplaceAllString(to.EscapedPath(), "/"), RawQuery: sent.RawQuery}}
	for name, values := range header {
		switch lower := strings.ToLower(name); {
		case lower == "authorization" || lower == "x-amz-date" || lower == "x-amz-security-token": // only the signer sets them
		case lower == "content-type" || strings.HasPrefix(lower, "mcp-") || strings.HasPrefix(lower, "x-amz"):
			covered.Header[name] = values
		default: // proxies can change these headers
			all[name] = values
		}
	}
	err := keys.signer.SignHTTP(context.Background(), keys.value, covered, hex.EncodeToString(sum[:]), s.Service, s.Region, time.Now())
	maps.Copy(all, covered.Header)
	return &sent, all, err
}
