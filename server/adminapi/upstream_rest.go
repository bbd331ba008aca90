package adminapi

import "encoding/json"

// An OpenAPISource records how the operations of a REST upstream were selected from a description, so
// that the CLI can repeat the selection. It has no effect on calls.
type OpenAPISource struct {
	Version string            `cbor:"1,keyasint,omitempty" json:"version,omitempty" title:"API version"` // of the API
	Tags    []string          `cbor:"2,keyasint,omitempty" json:"tags,omitempty" title:"Tags"`
	Methods []string          `cbor:"3,keyasint,omitempty" json:"methods,omitempty" title:"Methods"`
	Only    []string          `cbor:"4,keyasint,omitempty" json:"only,omitempty" title:"Included names"`
	Except  []string          `cbor:"5,keyasint,omitempty" json:"except,omitempty" title:"Excluded names"`
	All     bool              `cbor:"6,keyasint,omitempty" json:"all,omitempty" title:"All operations"`
	Set     map[string]string `cbor:"7,keyasint,omitempty" json:"set,omitempty" title:"Constant arguments"` // constant arguments

	// How a slash in each path variable is sent.
	//
	// `encoded`, `literal` or `none`, by path variable.
	Slashes map[string]string `cbor:"8,keyasint,omitempty" json:"slashes,omitempty" since:"5" title:"Slashes"`

	// They stay excluded if their names change.
	//
	// The requests that names in `except` have matched.
	Excluded []string `cbor:"9,keyasint,omitempty" json:"excluded,omitempty" since:"5" title:"Excluded requests"`

	// Their names pass to other requests only after a confirmation.
	Retired map[string]string `cbor:"10,keyasint,omitempty" json:"retired,omitempty" since:"5" title:"Removed tools"`

	// The constants also apply to fields.
	FixedFields bool `cbor:"11,keyasint,omitempty" json:"fixed_fields,omitempty" since:"5" title:"Constants in fields"`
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
