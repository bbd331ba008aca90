package adminapi

// SubjectsRequest searches the people and groups that a rule can name.
type SubjectsRequest struct {
	ReadOptions

	// Words that a group's name, or a person's name, username, email address or subject must contain, in any case.
	// A provisioned user also matches by the start of the display name or userName.
	Query string `cbor:"10,keyasint,omitempty" query:"q" schema:"maxLength=512"`
}

// Subjects holds the best matches for a [SubjectsRequest]: at most 10 groups, and then 10 people.
type Subjects struct {
	Items    []FoundSubject `json:"items"`             // at most 10 groups, and then 10 people
	More     bool           `json:"more,omitzero"`     // other people or groups can match
	Indexing bool           `json:"indexing,omitzero"` // groups can be missing until the request is repeated
}

// A FoundSubject is a person or a group.
type FoundSubject struct {
	Subject string `json:"subject"`          // as in GrantSpec
	Name    string `json:"name,omitempty"`   // as in Names
	State   string `json:"state,omitempty"`  // of a person; see User.State
	Members int    `json:"members,omitzero"` // known users in a group; 0 if unknown
}

func (*SubjectsRequest) About() Resource { return cluster }
