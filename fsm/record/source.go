package record

// SourceKind declares Source.
var SourceKind = &Kind{
	ID: 3, Name: "source", Plural: "sources", Max: 16, Since: 4,
	Summary: "An MCP registry in which administrators can search for servers.",
	Example: `{"url":"https://catalog.example"}`,
	New:     func() Spec { return new(Source) },

	Restore: RestoreReport, Access: EffectAllows,
	References: []string{KindCredential},
}

// The predefined source. An object with its name redirects or disables it.
const (
	OfficialSource    = "official"
	OfficialSourceURL = "https://registry.modelcontextprotocol.io"
)

// A Source is a server that implements the MCP Registry API v0.1.
type Source struct {
	// The base URL of a registry with the MCP Registry API v0.1.
	URL string `cbor:"1,keyasint,omitempty" json:"url,omitempty" title:"URL" merge:"exclusive" impact:"known"`

	// The name of a stored credential to send to the registry.
	Credential string `cbor:"2,keyasint,omitempty" json:"credential,omitempty" title:"Credential" merge:"exclusive" impact:"known"`

	// Send no requests. To disable the predefined source, use the name official.
	Disabled bool `cbor:"3,keyasint,omitempty" json:"disabled,omitempty" title:"Disabled" merge:"merged" impact:"known"`
}

// Validate implements Spec.
func (s *Source) Validate() error {
	p := problems{noun: "source"}
	if s.URL != "" || !s.Disabled {
		if u := p.url("url", s.URL, schemes[TransportHTTP]); u != nil && (u.RawQuery != "" || u.ForceQuery) {
			p.add("url", "must not have a query; put a key in a credential")
		}
	}
	if s.Credential != "" {
		p.name("credential", s.Credential, MaxName)
	}
	return p.err()
}

// References implements ReferringSpec.
func (s *Source) References() []ObjectID { return credentialsNamed(s.Credential) }
