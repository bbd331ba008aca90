package authserver

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// Clients are not stored. The ID of a registered client is its encoded metadata. Anyone can register,
// so a signature would prove nothing.

const (
	registeredPrefix = "dcr1."
	portlessPrefix   = "dcr2." // like registeredPrefix, but the public ID ignores loopback ports
	publicPrefix     = "dcr:"
	maxClientID      = 2 << 10 // bytes
	maxRedirectURIs  = 16      // per client
)

// A client is the metadata that the gateway uses of an OAuth client.
type client struct {
	Name         string   `cbor:"1,keyasint,omitempty"`
	RedirectURIs []string `cbor:"2,keyasint"`

	declared bool // the operator has allowed its redirect URIs
}

var cliClient = client{Name: "mcpraft CLI", RedirectURIs: []string{"http://127.0.0.1/callback"}}

// publicID returns the name of a client in access rules and audit events.
func publicID(id string) string {
	if c, ok := decodeClient(id); ok && strings.HasPrefix(id, portlessPrefix) {
		for i, uri := range c.RedirectURIs {
			c.RedirectURIs[i] = oauth.WithoutLoopbackPort(uri)
		}
		c.RedirectURIs = slices.Compact(slices.Sorted(slices.Values(c.RedirectURIs)))
		id, _ = encodeClient(c) // strings always encode
	}
	if !strings.HasPrefix(id, registeredPrefix) {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	return publicPrefix + hex.EncodeToString(sum[:12])
}

// formerID returns the public ID that an older release gave to the same registration, or "".
func formerID(id string) string {
	if encoded, ok := strings.CutPrefix(id, portlessPrefix); ok {
		return publicID(registeredPrefix + encoded)
	}
	return ""
}

// client returns the client with the given ID.
func (s *Server) client(ctx context.Context, id string) (client, error) {
	switch d, ok := s.declared(id); {
	case ok:
		return client{Name: cleanName(d.Name), RedirectURIs: d.RedirectURIs, declared: true}, nil
	case id == oauth.CLIClientID:
		return cliClient, nil
	case strings.HasPrefix(id, "https://") && s.c.CIMD:
		return s.documents.get(ctx, id)
	}
	if c, ok := decodeClient(id); ok {
		return c, nil
	}
	return client{}, oauthError(invalidClient, "the client is unknown; remove this server from the client and add it again, so that the client registers")
}

func encodeClient(c client) (string, error) {
	plain, err := record.Encode(c)
	return registeredPrefix + base64.RawURLEncoding.EncodeToString(plain), err
}

// decodeClient is the inverse of encodeClient. Anyone can construct an ID, so it trusts nothing.
func decodeClient(id string) (c client, ok bool) {
	encoded, ok := strings.CutPrefix(id, registeredPrefix)
	if !ok {
		encoded, ok = strings.CutPrefix(id, portlessPrefix)
	}
	if !ok || len(id) > maxClientID {
		return client{}, false
	}
	plain, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if err != nil || record.DecodeMessage(plain, &c) != nil {
		return client{}, false
	}
	c.Name = cleanName(c.Name)
	return c, true
}

// cleanName shortens a client's name, and removes characters that could disguise it or the page.
func cleanName(name string) string {
	name = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || safetext.Blank(r) || unicode.Is(unicode.Mn, r) || r == unicode.ReplacementChar {
			return -1
		}
		return r
	}, strings.Join(strings.Fields(name), " "))
	return strings.TrimSpace(safetext.Truncate(name, record.MaxSignInName, ""))
}

// clientMetadata holds the fields of RFC 7591 that the gateway reads.
type clientMetadata struct {
	ID           string   `json:"client_id"`
	Name         string   `json:"client_name"`
	RedirectURIs []string `json:"redirect_uris"`
	GrantTypes   []string `json:"grant_types"`
	AuthMethod   string   `json:"token_endpoint_auth_method"`
	AuthMethods  []string `json:"token_endpoint_auth_methods_supported"`
}

func readMetadata(r io.Reader) (m clientMetadata, ok bool) {
	text, err := io.ReadAll(io.LimitReader(r, maxBody+1))
	return m, err == nil && len(text) <= maxBody && strictjson.Rules{Depth: 8, AllowUnknown: true}.DecodeBytes(text, &m) == nil
}

// register handles dynamic client registration (RFC 7591). It omits the redirect URIs that are not
// allowed, because clients register alternatives that they may never use.
func (c *call) register() (any, error) {
	m, ok := readMetadata(c.r.Body)
	switch {
	case !ok:
		return nil, oauthError(invalidMetadata, "the body must be a JSON object of at most %d bytes, as in RFC 7591", maxBody)
	case len(m.RedirectURIs) == 0 || len(m.RedirectURIs) > maxRedirectURIs:
		return nil, oauthError(invalidRedirect, "redirect_uris must have 1 to %d URIs", maxRedirectURIs)
	case len(m.GrantTypes) > 0 && !slices.Contains(m.GrantTypes, "authorization_code"):
		return nil, oauthError(invalidMetadata, "grant_types must include authorization_code; a program without a user needs an API token")
	}
	registered := client{Name: cleanName(m.Name), RedirectURIs: slices.DeleteFunc(slices.Clone(m.RedirectURIs), func(uri string) bool { return !c.allows(uri) })}
	if len(registered.RedirectURIs) == 0 {
		return nil, redirectError(m.RedirectURIs[0])
	}
	id, err := encodeClient(registered)
	if err != nil || len(id) > maxClientID {
		return nil, oauthError(invalidMetadata, "the redirect URIs are too long; register fewer")
	}
	if slices.ContainsFunc(registered.RedirectURIs, oauth.IsLoopbackRedirect) {
		id = portlessPrefix + strings.TrimPrefix(id, registeredPrefix)
	}
	return map[string]any{
		"client_id": id, "client_id_issued_at": time.Now().Unix(), "client_name": registered.Name, "redirect_uris": registered.RedirectURIs,
		"token_endpoint_auth_method": oauth.AuthNone, "grant_types": []string{"authorization_code", "refresh_token"}, "response_types": []string{"code"},
	}, nil
}
