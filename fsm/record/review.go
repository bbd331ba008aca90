package record

import "fmt"

// Pin modes of an upstream. The mode determines how a tool, prompt, resource or template with an
// unreviewed definition is handled.
const (
	PinReport     = ""           // serve it to clients and report the change
	PinOff        = "off"        // serve it to clients; the review is retained
	PinChanges    = "changes"    // withhold it, unless it was in the first listing
	PinEverything = "everything" // withhold it
)

var pins = []string{PinReport, PinOff, PinChanges, PinEverything}

// MaxReviewed is the maximum number of hashes in each list of a Review.
const MaxReviewed = 1000

// SeenKey is the key of the listing whose pages store the baseline after definitions are approved
// individually.
const SeenKey = "seen"

// A Review records which of an upstream's definitions are approved or rejected. Definitions are
// identified by hashes that the listing node computes; the state machine does not compare them.
// A review outlasts its upstream, as the rules that name the upstream do.
type Review struct {
	Alias    string    `cbor:"1,keyasint" merge:"rewound"`
	Seen     *Seen     `cbor:"2,keyasint,omitempty" merge:"rewound"` // baseline; nil if there is none, or if the next listing will set it
	Approved [][]byte  `cbor:"3,keyasint,omitempty" merge:"rewound"` // approved in addition to Seen, so an upstream can revert; latest last
	Rejected [][]byte  `cbor:"4,keyasint,omitempty" merge:"merged"`  // withheld regardless of the pin mode and Seen
	By       Principal `cbor:"5,keyasint,omitzero" merge:"rewound"`  // last reviewer; set when applied
	At       LogTime   `cbor:"6,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision uint64    `cbor:"7,keyasint,omitempty" merge:"rewound"` // set when applied

	// RejectedTools identifies the tools whose latest decision is a rejection, as Slice.Waiting does. Every
	// unapproved definition of such a tool is held, and so is every new tool.
	RejectedTools []uint32 `cbor:"8,keyasint,omitempty" merge:"merged"`

	History ToolHistory `cbor:"9,keyasint,omitzero" merge:"merged"` // set when applied
}

// A ToolHistory is the part of a Review that follows from listings and from changes to the upstream.
type ToolHistory struct {
	Waiting []uint32 `cbor:"1,keyasint,omitempty" merge:"merged"` // Slice.Waiting of the latest listing
	Removed []string `cbor:"2,keyasint,omitempty" merge:"merged"` // Slice.Removed of the latest listing

	// Last retains the pages of a listing that was removed, until the next listing is compared with them.
	Last *Seen `cbor:"3,keyasint,omitempty" merge:"rewound"`

	// Pin is the latest pin mode other than PinOff, while the upstream has that mode or does not exist.
	Pin string `cbor:"4,keyasint,omitempty" merge:"rewound"`

	// Overrides holds the restricting overrides that were removed together with the upstream. The next upstream of
	// the name gets them, unless it states its own. They count as a restriction until a listing has no waiting tool.
	Overrides []ToolOverride `cbor:"5,keyasint,omitempty" merge:"rewound"`
}

// IsZero reports whether h records nothing.
func (h ToolHistory) IsZero() bool {
	return len(h.Waiting) == 0 && len(h.Removed) == 0 && h.Last == nil && h.Pin == "" && len(h.Overrides) == 0
}

// Seen identifies the listing pages that contain the approved definitions.
type Seen struct {
	Key        string `cbor:"1,keyasint,omitempty" merge:"rewound"` // listing key: "" or SeenKey
	Generation uint64 `cbor:"2,keyasint,omitempty" merge:"rewound"` // 0 if there are no items
	Pages      uint32 `cbor:"3,keyasint,omitempty" merge:"rewound"`
}

// Validate reports every error in r.
func (r *Review) Validate() error {
	p := problems{noun: "review"}
	p.name("alias", r.Alias, MaxAlias)
	if s := r.Seen; s != nil && (s.Key != "" && s.Key != SeenKey || s.Pages > MaxSlicePages || (s.Pages == 0) != (s.Generation == 0)) {
		p.add("seen", "%d pages of generation %d under the key %.80q are not a valid upstream listing", s.Pages, s.Generation, s.Key)
	}
	p.hashes("approved", r.Approved)
	p.hashes("rejected", r.Rejected)
	p.atMost("rejected_tools", len(r.RejectedTools), MaxReviewed)
	return p.err()
}

func (p *problems) hashes(field string, list [][]byte) {
	if len(list) > MaxReviewed {
		p.add(field, "%d entries exceed the limit of %d", len(list), MaxReviewed)
		return
	}
	for i := range list {
		if len(list[i]) != SliceDigestBytes {
			p.add(fmt.Sprintf("%s[%d]", field, i), "has %d bytes, must have %d", len(list[i]), SliceDigestBytes)
		}
	}
}
