package record

import (
	"reflect"
	"slices"
)

// An UpstreamAddress identifies one server of an upstream. Two addresses that differ in any field can
// reach different servers.
type UpstreamAddress struct{ Transport, URL, Host, TLSName, Command string }

// Addresses returns the address of URL, followed by the addresses of FallbackURLs. A stdio upstream
// has one address.
func (u *Upstream) Addresses() []UpstreamAddress {
	all := make([]UpstreamAddress, 1+len(u.FallbackURLs))
	for i, url := range u.URLs() {
		all[i] = UpstreamAddress{u.Transport, url, u.HostHeader, u.ServerName, u.Program()}
	}
	return all
}

// A FieldClass is a set of classes of an upstream's fields.
type FieldClass uint8

// Each field of an Upstream has one class.
const (
	ClassAddress     FieldClass = 1 << iota // a part of the addresses, or their order
	ClassRoute                              // decides which hosts and paths an address can reach
	ClassIdentity                           // names a credential that the server receives
	ClassRestriction                        // limits access; a restore preserves a stricter value
	ClassTuning                             // any other setting
	ClassBookkeeping                        // identifies the record or its version
)

func always(*Upstream) bool       { return true }
func never(*Upstream) bool        { return false }
func ifBalanced(u *Upstream) bool { return u.Balance != "" }
func ifStdio(u *Upstream) bool    { return u.Transport == TransportStdio }

// upstreamFields classifies every field of an Upstream.
var upstreamFields = []struct {
	class   FieldClass
	inPlace func(*Upstream) bool // whether the fields can change while the upstream runs
	names   []string
}{
	{ClassAddress, never, []string{"Transport", "HostHeader", "ServerName", "Command"}},
	{ClassAddress, never, []string{"Package"}}, // another version, argument or variable can supply other code
	{ClassAddress, ifBalanced, []string{"URL", "FallbackURLs", "SealedURLs"}},
	{ClassRoute, never, []string{"Balance", "Operations", "ServerCA"}}, // another CA can let a host impersonate the server
	{ClassIdentity, never, []string{"Credential", "ClientCredential", "HeaderCredential", "SecretRef"}},
	{ClassRestriction, never, []string{"Disabled", "SessionMode", "Files", "RequireSandbox", "ForwardHeaders"}},
	{ClassRestriction, always, []string{"Pin", "Cache", "WithholdIncompatible", "EventWebhooks", "Overrides"}},
	{ClassTuning, never, []string{"IdentityHeader", "Plain", "ProtocolVersion"}},
	{ClassTuning, ifBalanced, []string{"Weights"}},
	{ClassTuning, ifStdio, []string{"HealthCheck", "Recovery"}},
	{ClassTuning, always, []string{"RequestTimeout", "FailoverTimeout", "Pool", "MaxResult", "Metadata", "Origin", "OpenAPI"}},
	{ClassBookkeeping, never, []string{"Alias", "Created", "RestartRequests", "Locks"}},
	{ClassBookkeeping, always, []string{"Updated", "Revision"}},
}

// An UpstreamChange is the difference between two records of an upstream.
type UpstreamChange struct {
	Added, Removed []UpstreamAddress
	Classes        FieldClass // of the fields that differ
	InPlace        bool       // the upstream's processes, sessions and connections can stay open
}

// Has reports whether a field of any of the classes differs.
func (c UpstreamChange) Has(classes FieldClass) bool { return c.Classes&classes != 0 }

// Compare returns the change from u to next. An empty list or map equals nil, as it does in storage.
func (u *Upstream) Compare(next *Upstream) UpstreamChange {
	before, after := u.Addresses(), next.Addresses()
	c := UpstreamChange{Added: addressesNotIn(after, before), Removed: addressesNotIn(before, after)}
	c.InPlace = len(c.Removed) < len(before)
	differs := func(name string) bool {
		a, b := reflect.ValueOf(u).Elem().FieldByName(name), reflect.ValueOf(next).Elem().FieldByName(name)
		empty := (a.Kind() == reflect.Slice || a.Kind() == reflect.Map) && a.Len()+b.Len() == 0
		return !empty && !reflect.DeepEqual(a.Interface(), b.Interface())
	}
	for _, fields := range upstreamFields {
		if slices.ContainsFunc(fields.names, differs) {
			c.Classes |= fields.class
			c.InPlace = c.InPlace && fields.inPlace(u)
		}
	}
	return c
}

func addressesNotIn(list, other []UpstreamAddress) []UpstreamAddress {
	return slices.DeleteFunc(slices.Clone(list), func(a UpstreamAddress) bool { return slices.Contains(other, a) })
}
