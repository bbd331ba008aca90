package record

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits on text fields, in bytes.
const (
	MaxKey           = 512
	MaxName          = 63 // node names and similar identifiers
	MaxAlias         = 16
	MaxLocation      = 2048
	MaxURL           = 2048
	MaxPrincipal     = 512 // each of issuer and subject
	MaxClientID      = 256
	MaxSessionID     = 128
	MaxReason        = 256
	MaxMetadataPairs = 64
	MaxMetadataKey   = 128
	MaxMetadataValue = 4096
	MaxMetadataBytes = 64 << 10
)

// text validates a string supplied by a user or an external program. It must be valid UTF-8 of at
// most limit bytes, with no control characters, so that NUL can terminate a key part.
func (p *problems) text(field, value string, limit int, required bool) {
	switch {
	case isPlain(value) && len(value) <= limit && (value != "" || !required):
	case value == "" && required:
		p.missing(field)
	case len(value) > limit:
		p.tooLong(field, len(value), limit)
	case !utf8.ValidString(value):
		p.add(field, "is not valid UTF-8")
	case strings.ContainsFunc(value, unicode.IsControl):
		p.add(field, "contains a control character")
	}
}

// isPlain reports whether s is printable ASCII, as almost all values are. It is the fast path for
// the character checks in problems.text.
func isPlain(s string) bool {
	for i := range len(s) {
		if s[i] < 0x20 || s[i] > 0x7e {
			return false
		}
	}
	return true
}

// name validates a lowercase name of the form [a-z0-9][a-z0-9-]*, of at most limit bytes.
func (p *problems) name(field, value string, limit int) {
	switch {
	case value == "":
		p.missing(field)
	case len(value) > limit:
		p.tooLong(field, len(value), limit)
	case !isName(value):
		p.add(field, "%q is not a valid name: use a-z, 0-9 and -, not starting with -", value)
	}
}

// reference validates a name that refers to an item in a node's configuration. It is like name but
// also allows "_".
func (p *problems) reference(field, value string) {
	if strings.HasPrefix(value, "_") {
		p.add(field, "%q is not a valid name: use a-z, 0-9, - and _, not starting with - or _", value)
		return
	}
	p.name(field, strings.ReplaceAll(value, "_", "-"), MaxName)
}

func isName(s string) bool {
	for i := range len(s) {
		c := s[i]
		if c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '-' && i > 0 {
			continue
		}
		return false
	}
	return s != ""
}

// ValidNode returns an error if name is not a valid node name.
func ValidNode(name string) error { return validName("node", name) }

// ValidCommand returns an error if name is not a valid name for a command in a node's
// configuration.
func ValidCommand(name string) error {
	p := problems{noun: "command"}
	p.reference("name", name)
	return p.err()
}

// ValidCluster returns an error if name is not a valid cluster name.
func ValidCluster(name string) error { return validName("cluster", name) }

func validName(noun, name string) error {
	p := problems{noun: noun + " name"}
	p.name(noun, name, MaxName)
	return p.err()
}

// ValidText returns an error for the named field unless value is valid UTF-8 of 1 to limit bytes
// without control characters.
func ValidText(field, value string, limit int) error {
	p := problems{noun: field}
	p.text(field, value, limit, true)
	return p.err()
}

// ValidSessionID returns an error if id is not a valid session ID.
func ValidSessionID(id string) error {
	p := problems{noun: "session id"}
	p.sessionID("id", id)
	return p.err()
}

// ValidAlias returns an error if alias is not a valid upstream alias.
func ValidAlias(alias string) error {
	p := problems{noun: "alias"}
	p.name("alias", alias, MaxAlias)
	return p.err()
}

// ValidMetadata returns an error if m is not valid record metadata.
func ValidMetadata(m map[string]string) error {
	p := problems{noun: "metadata"}
	p.metadata("metadata", m)
	return p.err()
}

func (p *problems) metadata(field string, m map[string]string) {
	if len(m) > MaxMetadataPairs {
		p.add(field, "has %d pairs, the limit is %d", len(m), MaxMetadataPairs)
		return
	}
	total, plain := 0, true
	for k, v := range m { // order: irrelevant to a sum
		total += len(k) + len(v)
		plain = plain && k != "" && len(k) <= MaxMetadataKey && len(v) <= MaxMetadataValue && isPlain(k) && isPlain(v)
	}
	if total > MaxMetadataBytes {
		p.tooLong(field, total, MaxMetadataBytes)
	}
	if plain {
		return
	}
	// Sort the keys so that the message is the same on every node.
	for _, k := range sortedKeys(m) {
		first := len(p.list)
		p.text(field+" key", k, MaxMetadataKey, true)
		p.relabel(first, field)
		v := m[k]
		if len(v) > MaxMetadataValue {
			p.tooLong(field+"."+k, len(v), MaxMetadataValue)
		} else if !utf8.ValidString(v) {
			p.add(field+"."+k, "is not valid UTF-8")
		}
	}
}
