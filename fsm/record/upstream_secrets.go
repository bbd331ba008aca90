package record

import (
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/redact"
)

const maxSealedURLs = MaxSealedSecret + 2*MaxMetadataBytes

// URLSecrets holds the fields of an upstream in which the secret of a URL can occur.
type URLSecrets struct {
	URLs   []string          `cbor:"1,keyasint"`           // URL, followed by FallbackURLs
	Inputs map[string]string `cbor:"2,keyasint,omitempty"` // of Origin, from which a URL may have been formed
}

// URLSecrets returns the current values of those fields.
func (u *Upstream) URLSecrets() URLSecrets {
	s := URLSecrets{URLs: u.URLs()}
	if u.Origin != nil {
		s.Inputs = u.Origin.Inputs
	}
	return s
}

// SetURLSecrets replaces those fields and SealedURLs, without modifying a copy of u. s must have a URL.
func (u *Upstream) SetURLSecrets(s URLSecrets, sealed []byte) {
	u.URL, u.FallbackURLs, u.SealedURLs = s.URLs[0], append([]string(nil), s.URLs[1:]...), sealed
	if u.Origin != nil {
		u.Origin = new(*u.Origin)
		u.Origin.Inputs = s.Inputs
	}
}

// HasRedactedURL reports whether a URL of u lacks its secret, because the secret is sealed or lost.
func (u *Upstream) HasRedactedURL() bool { return slices.ContainsFunc(u.URLs(), redact.IsListed) }
