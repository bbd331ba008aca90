package oauth

import (
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
)

// CLIClientID is the client ID of mcpraft login at the gateway.
const CLIClientID = "mcpraft-cli"

const maxRedirectURI = 512 // bytes

// unsafeSchemes would run or show content in the browser instead of reaching a client.
var unsafeSchemes = []string{"about", "blob", "data", "file", "filesystem", "ftp", "javascript", "vbscript", "view-source", "ws", "wss"}

// CheckRedirectURI returns an error unless browsers and the gateway agree on where uri leads, and a
// code can safely be sent there.
func CheckRedirectURI(uri string) error {
	u, err := url.Parse(uri)
	switch {
	case len(uri) > maxRedirectURI:
		return errors.New("it must have at most 512 bytes")
	case err != nil || strings.ContainsFunc(uri, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`\"<>`, r) }):
		return errors.New("it must be a URI without spaces or special characters")
	case u.Scheme == "" || u.Opaque != "" || slices.Contains(unsafeSchemes, u.Scheme):
		return errors.New("it must start with https:// or with the scheme of an application")
	case u.User != nil || strings.Contains(uri, "#"):
		return errors.New("it must not have a user name or a fragment")
	case u.Scheme == "https" && u.Hostname() == "", u.Scheme == "http" && !IsLoopbackRedirect(uri):
		return errors.New("it must use https with a host, or http with localhost, 127.0.0.1 or [::1]")
	}
	return nil
}

// IsLoopbackRedirect reports whether uri leads to a program on the user's machine (RFC 8252, section 7.3).
func IsLoopbackRedirect(uri string) bool {
	u, err := url.Parse(uri)
	return err == nil && u.Scheme == "http" && slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, u.Hostname())
}

// SameRedirect reports whether two redirect URIs are equal. The port of a loopback URI is ignored
// (RFC 8252, section 7.3).
func SameRedirect(a, b string) bool { return WithoutLoopbackPort(a) == WithoutLoopbackPort(b) }

// WithoutLoopbackPort returns a redirect URI with the port 0 if it is on loopback.
func WithoutLoopbackPort(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" || !isLoopback(u.Hostname()) {
		return address
	}
	u.Host = net.JoinHostPort(u.Hostname(), "0")
	return u.String()
}
