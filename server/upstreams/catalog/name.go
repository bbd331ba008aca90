package catalog

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	// MaxPublicName is the maximum length of a tool's or prompt's public name.
	MaxPublicName = record.MaxPublicName

	separator  = record.NameSeparator
	hashDigits = record.NameHashDigits // length of a name's hash suffix; longer only on a collision
)

// publicNames maps the names of one upstream's tools, or its prompts, to public names. A public
// name is <alias>__<name>, with '_' replacing each character that models do not accept. A name that
// is truncated or collides with another gets a hash of the original as a suffix, except that in a
// collision a name that needed no change stays as it is. The result depends only on the alias and
// the set of names. Upstreams cannot collide with each other, because aliases do not contain '_'.
func publicNames(alias string, names []string) map[string]string {
	prefix := alias + separator
	plain := make(map[string]int, len(names)) // number of names that map to each plain name
	for _, name := range names {
		plain[plainName(prefix, name)]++
	}
	public := make(map[string]string, len(names))
	taken := make(map[string]bool, len(names))
	keep := func(name, p string) { public[name], taken[p] = p, true }
	var others []string
	for _, name := range names {
		p := plainName(prefix, name)
		exact := p == prefix+name
		if fits := len(p) <= MaxPublicName; fits && (exact || plain[p] == 1) {
			keep(name, p)
			continue
		}
		others = append(others, name)
	}
	slices.Sort(others)
	for _, name := range slices.Compact(others) {
		digits := hashDigits
		p := hashedName(prefix, name, digits)
		for taken[p] && digits < 2*sha256.Size {
			digits++
			p = hashedName(prefix, name, digits)
		}
		keep(name, p)
	}
	return public
}

// publicName returns the public name for name, assuming no collision.
func publicName(prefix, name string) string {
	if p := plainName(prefix, name); len(p) <= MaxPublicName {
		return p
	}
	return hashedName(prefix, name, hashDigits)
}

// plainName returns prefix followed by name, sanitized to the characters that models accept.
func plainName(prefix, name string) string { return prefix + record.SanitizeName(name) }

// hashedName returns plainName with a suffix of the given number of hash digits, truncated so that
// the suffix fits.
func hashedName(prefix, name string, digits int) string {
	end := hashEnd(name)[:1+digits]
	p := plainName(prefix, name)
	keep := max(MaxPublicName-len(end), len(prefix))
	return p[:min(len(p), keep)] + end
}

// hashEnd returns the full hash suffix that distinguishes colliding names. Callers use a prefix of
// it.
func hashEnd(name string) string {
	sum := sha256.Sum256([]byte(name))
	return "_" + hex.EncodeToString(sum[:])
}
