// Package ownsecret describes the credentials that exist only for one upstream. The node stores them with their
// upstream, and the CLI prints them as documents.
package ownsecret

import "slices"

// A Kind is the purpose of such a credential, and the prefix of its name.
type Kind string

// The kinds.
const (
	Headers      Kind = "header" // headers that are the upstream's only credential
	FixedHeaders Kind = "fixed"  // headers that accompany another credential
	Variables    Kind = "env"
	Certificate  Kind = "cert"
	Login        Kind = "login"
)

var kinds = []Kind{Headers, FixedHeaders, Variables, Certificate, Login}

// Name returns the usual name of the credential of an upstream.
func (k Kind) Name(alias string) string { return string(k) + "-" + alias }

// Names returns the usual name, and the name that applies if another object uses the first.
func (k Kind) Names(alias string) []string { return []string{k.Name(alias), string(k) + "2-" + alias} }

// Is reports whether credential has one of the names of k.
func (k Kind) Is(alias, credential string) bool { return slices.Contains(k.Names(alias), credential) }

// IsAny reports whether credential has a name of any kind.
func IsAny(alias, credential string) bool {
	return slices.ContainsFunc(kinds, func(k Kind) bool { return k.Is(alias, credential) })
}

// AreAlternatives reports whether a and b are the two names of one kind.
func AreAlternatives(alias, a, b string) bool {
	return a != b && slices.ContainsFunc(kinds, func(k Kind) bool { return k.Is(alias, a) && k.Is(alias, b) })
}
