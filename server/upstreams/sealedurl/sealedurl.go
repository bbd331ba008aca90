// Package sealedurl seals the secrets in the URLs of upstreams under the cluster's key ring.
//
// A stored record has redacted URLs, which suffice for listings and for anything that depends only on their
// origins. Call [Open] before you send a request to a URL or compare its path, and [Seal] before you store it.
package sealedurl

import (
	"bytes"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// Keys is the cluster's key ring. *keyring.KeyRing implements it.
type Keys interface {
	Seal(purpose string, aad, plaintext []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
}

// Exposed reports whether a URL of u has a secret in plain text.
func Exposed(u *record.Upstream) bool {
	return slices.ContainsFunc(u.URLs(), func(address string) bool { return redact.Stored(address) != address })
}

// Seal replaces the secrets in the URLs of u with their sealed form. It reuses previous, the SealedURLs of the
// stored record, if they have the same content, so that an unchanged upstream has an unchanged record.
func Seal(keys Keys, u *record.Upstream, previous []byte) error {
	if !Exposed(u) {
		return nil
	}
	if err := u.Validate(); err != nil { // redaction could hide an error
		return err
	}
	secrets, sealed := u.URLSecrets(), previous
	plain, err := record.Marshal(&secrets)
	if err != nil {
		return err
	}
	if old, err := keys.Open(record.PurposeUpstreamURLs, []byte(u.Alias), previous); err != nil || !bytes.Equal(old, plain) {
		if sealed, err = keys.Seal(record.PurposeUpstreamURLs, []byte(u.Alias), plain); err != nil {
			return err
		}
	}
	for i, address := range secrets.URLs {
		secrets.URLs[i] = redact.Stored(address)
	}
	secrets.Inputs = redact.Inputs(secrets.Inputs, u.URL)
	u.SetURLSecrets(secrets, sealed)
	return u.Validate() // a mask can be longer than its secret
}

// Open reverses Seal. After an error, u is unchanged. A URL that was lost with its key stays redacted.
func Open(keys Keys, u *record.Upstream) error {
	if len(u.SealedURLs) == 0 {
		return nil
	}
	var secrets record.URLSecrets
	plain, err := keys.Open(record.PurposeUpstreamURLs, []byte(u.Alias), u.SealedURLs)
	if err == nil {
		err = record.Unmarshal(plain, &secrets)
	}
	if err != nil {
		return unusable(u, "cannot be decrypted: "+fault.As(err).Message, "try again; if the error persists, ")
	}
	u.SetURLSecrets(secrets, nil)
	return nil
}

// OpenComplete is like Open, but also fails if a URL was lost.
func OpenComplete(keys Keys, u *record.Upstream) error {
	if err := Open(keys, u); err != nil || !u.HasRedactedURL() {
		return err
	}
	return unusable(u, "was lost in a restore with new keys", "")
}

func unusable(u *record.Upstream, problem, first string) error {
	flags := "--url URL"
	if len(u.FallbackURLs) > 0 {
		flags += " --fallback-url URL..."
	}
	return fault.New(fault.Unavailable, "cannot use upstream %q: the key in its URL %s", u.Alias, problem).
		WithHint("%san administrator can run: mcpraft upstreams set %s %s", first, u.Alias, flags).
		WithDetail(callcause.Detail, callcause.CredentialUnusable)
}
