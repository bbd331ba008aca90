package oauth

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

const (
	metadataTimeout  = 5 * time.Second // per document
	maxMetadataBytes = 256 << 10
	maxMetadataDepth = 16
)

// NewHTTPClient returns a client that follows no redirects, which would send secrets to an address
// that has not been checked.
func NewHTTPClient(transport http.RoundTripper) *http.Client {
	return &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// CheckURL returns an error unless address is an HTTPS URL, or an HTTP URL on loopback.
func CheckURL(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil:
		return fmt.Errorf("%q is not a URL", address)
	case u.Scheme != "https" && (u.Scheme != "http" || !isLoopback(u.Hostname())):
		return fmt.Errorf("%q must use https", address)
	case u.Host == "" || u.User != nil || u.Fragment != "" || strings.ContainsAny(address, " \t\r\n"):
		return fmt.Errorf("%q must have a host, and must not have a user or a fragment", address)
	}
	return nil
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// errNoDocument marks a metadata URL that has no document, so that the next URL can be tried.
var errNoDocument = errors.New("no metadata")

// errFailing marks a metadata URL whose status does not show whether it has a document.
var errFailing = errors.New("failed with")

// fetchJSON decodes the JSON document at address into v.
func fetchJSON(ctx context.Context, client *http.Client, address string, v any) error {
	if err := CheckURL(address); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "mcpraft")
	shown := redact.URL(address)
	res, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("cannot fetch %s: %w", shown, Reason(err))
	}
	defer res.Body.Close()
	switch {
	case res.StatusCode/100 == 3:
		return fmt.Errorf("%w: %s redirects to another URL", errNoDocument, shown)
	case res.StatusCode/100 == 4 && res.StatusCode != http.StatusTooManyRequests:
		return fmt.Errorf("%w: %s responded with HTTP %d", errNoDocument, shown, res.StatusCode)
	case res.StatusCode != http.StatusOK:
		return fmt.Errorf("%s %w HTTP %d", shown, errFailing, res.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxMetadataBytes+1))
	switch {
	case err != nil:
		return fmt.Errorf("cannot fetch %s: %w", shown, Reason(err))
	case len(body) > maxMetadataBytes:
		return fmt.Errorf("the response from %s exceeds %d bytes", shown, maxMetadataBytes)
	}
	rules := strictjson.Rules{Depth: maxMetadataDepth, AllowUnknown: true}
	if rules.DecodeBytes(body, v) != nil { // many sites serve their home page at every path
		return fmt.Errorf("%w: %s is not a JSON metadata document", errNoDocument, shown)
	}
	return nil
}

var errUntrusted = errors.New("x509: certificate signed by unknown authority (to trust a private CA, name its file in SSL_CERT_FILE)")

// IsUntrusted reports whether err is caused by a certificate from an unknown CA.
func IsUntrusted(err error) bool {
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	return unknown || errors.Is(err, errUntrusted)
}

// Reason returns the underlying cause of an HTTP client error, without addresses.
func Reason(err error) error {
	if refused, ok := errors.AsType[*outbound.RefusedAddressError](err); ok {
		return errors.New(refused.Reason())
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("it did not respond in time")
	}
	if IsUntrusted(err) {
		return errUntrusted
	}
	if errors.Is(err, netdial.ErrDeadPath) {
		return netdial.ErrDeadPath
	}
	if at, ok := errors.AsType[*net.OpError](err); ok {
		return at.Err
	}
	return outbound.Cause(err)
}
