package record

import "slices"

// MaxCallerTaints is the maximum number of taints of one caller.
const MaxCallerTaints = 8

// A TaintKey identifies the callers that share taints.
type TaintKey struct {
	User   Principal `cbor:"1,keyasint" merge:"merged"`
	Client string    `cbor:"2,keyasint,omitempty" merge:"merged"` // OAuth client; "" if the token names none
}

// Encode returns k as a string that sorts by user, then by client.
func (k TaintKey) Encode() string { return k.User.Issuer + "\x00" + k.User.Subject + "\x00" + k.Client }

// Validate reports every error in k.
func (k TaintKey) Validate() error {
	p := problems{noun: "taint"}
	p.principal("user", k.User)
	p.text("client", k.Client, MaxClientID, false)
	return p.err()
}

// ValidTaintName returns an error if name is not a valid name for a taint.
func ValidTaintName(name string) error { return validName("taint", name) }

// A Taint records that a caller has received content from the scope of a guardrail.
type Taint struct {
	Name    string  `cbor:"1,keyasint" merge:"merged"`
	Expires LogTime `cbor:"2,keyasint" merge:"merged"`
}

// Taints holds the taints of one caller. The record exists only while the list is not empty.
type Taints struct {
	Key  TaintKey `cbor:"1,keyasint" merge:"merged"`
	List []Taint  `cbor:"2,keyasint" merge:"merged"`
}

// Live returns the taints that have not expired.
func (t *Taints) Live(now LogTime) []Taint {
	return slices.DeleteFunc(slices.Clone(t.List), func(one Taint) bool { return one.Expires <= now })
}

// Validate reports every error in t.
func (t *Taints) Validate() error { return t.Key.Validate() }
