package record

import (
	"regexp"
	"strings"
)

// MaxEntryText limits the name, version and digest of a registry entry, in bytes.
const MaxEntryText = 255

// An UpstreamOrigin identifies the registry entry from which an upstream was added. It does not affect
// calls, and holds no secrets.
type UpstreamOrigin struct {
	// The source that is checked for updates; empty for a file.
	Source string `cbor:"1,keyasint,omitempty" json:"source,omitempty" title:"Source" merge:"rewound"`

	// The full name, such as com.example/tracker.
	Name string `cbor:"2,keyasint" json:"name" title:"Entry" schema:"optional" merge:"rewound"`

	// The pinned version of the entry.
	Version string `cbor:"3,keyasint" json:"version" title:"Version" schema:"optional" merge:"rewound"`

	// Detects a change to the remotes or packages of that version.
	Digest string `cbor:"4,keyasint,omitempty" json:"digest,omitempty" title:"Digest" merge:"rewound"`

	// The remote or package that an upgrade prefers.
	//
	// The type and target, such as `npm:tracker-mcp`.
	Variant string `cbor:"5,keyasint,omitempty" json:"variant,omitempty" title:"Variant" merge:"rewound"`

	// The public values that an upgrade reuses.
	//
	// Responses can replace a value with `(hidden)`. In a request, `(hidden)` retains the stored value.
	Inputs map[string]string `cbor:"6,keyasint,omitempty" json:"inputs,omitempty" title:"Inputs" merge:"rewound"`
}

// Pinned returns a string that identifies the content of the entry.
func (o *UpstreamOrigin) Pinned() string {
	return o.Source + " " + o.Name + "@" + o.Version + " " + o.Digest
}

var entryName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9.-]*/[a-zA-Z0-9._-]*[a-zA-Z0-9_-]$`)

// IsEntryName reports whether name is the full name of a registry entry, such as com.example/tracker.
func IsEntryName(name string) bool { return len(name) <= MaxEntryText && entryName.MatchString(name) }

// IsEntryVersion reports whether version can identify one version of a registry entry.
func IsEntryVersion(version string) bool {
	return len(version) <= MaxEntryText && isPlain(version) && version != "latest" &&
		strings.Trim(version, ".") != "" && !strings.Contains(version, "..") // it becomes part of a URL's path
}

func (o *UpstreamOrigin) validate(p *problems) {
	if o.Source != "" {
		p.name("origin.source", o.Source, MaxName)
	}
	if !IsEntryName(o.Name) {
		p.add("origin.name", "must be a full name, such as com.example/tracker")
	}
	if !IsEntryVersion(o.Version) {
		p.add("origin.version", "must be an exact version, such as 1.4.2")
	}
	p.text("origin.digest", o.Digest, MaxEntryText, false)
	p.text("origin.variant", o.Variant, MaxURL, false)
	p.metadata("origin.inputs", o.Inputs)
}

// Values of OriginCheck.Status.
const (
	OriginCurrent    = "current"
	OriginOutdated   = "outdated" // the source has a newer version
	OriginDeprecated = "deprecated"
	OriginDeleted    = "deleted"
	OriginAltered    = "altered" // the pinned version has another digest
)

// An OriginCheck is the result of comparing an upstream's origin with its source. It is a separate
// record, so that a check changes no configuration.
type OriginCheck struct {
	Alias  string `cbor:"1,keyasint"`
	Pinned string `cbor:"2,keyasint"` // see UpstreamOrigin.Pinned

	// These fields describe the last successful check, if there was one.
	Status  string  `cbor:"3,keyasint,omitempty"`
	Message string  `cbor:"4,keyasint,omitempty"` // the publisher's reason for the status
	Latest  string  `cbor:"5,keyasint,omitempty"`
	Checked LogTime `cbor:"6,keyasint,omitempty"`

	Attempted LogTime `cbor:"7,keyasint"`
	Error     string  `cbor:"8,keyasint,omitempty"` // why the last attempt failed
}

// Withdrawn reports whether the source no longer offers the pinned version as it was added.
func (c *OriginCheck) Withdrawn() bool {
	return c.Status == OriginDeprecated || c.Status == OriginDeleted || c.Status == OriginAltered
}

// Validate reports the errors in c.
func (c *OriginCheck) Validate() error {
	p := problems{noun: "origin check"}
	p.name("alias", c.Alias, MaxAlias)
	p.text("pinned", c.Pinned, MaxURL, true)
	if c.Status != "" {
		p.oneOf("status", c.Status, OriginCurrent, OriginOutdated, OriginDeprecated, OriginDeleted, OriginAltered)
	}
	p.text("message", c.Message, MaxReason, false)
	p.text("latest", c.Latest, MaxEntryText, false)
	p.text("error", c.Error, MaxReason, false)
	return p.err()
}
