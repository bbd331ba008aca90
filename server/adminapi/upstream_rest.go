package adminapi

import "encoding/json"

// An OpenAPISource records how the operations of a REST upstream were selected from a description, so
// that the CLI can repeat the selection. It has no effect on calls.
type OpenAPISource struct {
	Version string            `cbor:"1,keyasint,omitempty" json:"version,omitempty"` // of the API
	Tags    []string          `cbor:"2,keyasint,omitempty" json:"tags,omitempty"`
	Methods []string          `cbor:"3,keyasint,omitempty" json:"methods,omitempty"`
	Only    []string          `cbor:"4,keyasint,omitempty" json:"only,omitempty"`
	Except  []string          `cbor:"5,keyasint,omitempty" json:"except,omitempty"`
	All     bool              `cbor:"6,keyasint,omitempty" json:"all,omitempty"`
	Set     map[string]string `cbor:"7,keyasint,omitempty" json:"set,omitempty"` // constant arguments

	Slashes     map[string]string `cbor:"8,keyasint,omitempty" json:"slashes,omitempty" since:"5"`       // encoded, literal or none, by path variable
	Excluded    []string          `cbor:"9,keyasint,omitempty" json:"excluded,omitempty" since:"5"`      // the requests that names in Except have matched
	Retired     map[string]string `cbor:"10,keyasint,omitempty" json:"retired,omitempty" since:"5"`      // the requests of removed tools, by name
	FixedFields bool              `cbor:"11,keyasint,omitempty" json:"fixed_fields,omitempty" since:"5"` // Set applies to fields too
}

// Record returns the stored form of s, which can be nil.
func (s *OpenAPISource) Record() string {
	if s == nil {
		return ""
	}
	data, _ := json.Marshal(s) // strings always encode
	return string(data)
}

func openAPISourceOf(stored string) (s *OpenAPISource) {
	_ = json.Unmarshal([]byte(stored), &s) // "" leaves s nil
	return s
}
