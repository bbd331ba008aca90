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

// The class tag of each field of an Upstream names one class. Package is an address, because another version,
// argument or variable can supply other code. ServerCA is a route, because another CA can let a host
// impersonate the server.
const (
	ClassAddress     FieldClass = 1 << iota // a part of the addresses, or their order
	ClassRoute                              // decides which hosts and paths an address can reach
	ClassIdentity                           // names a credential that the server receives
	ClassRestriction                        // limits access; a restore preserves a stricter value
	ClassTuning                             // any other setting
	ClassBookkeeping                        // identifies the record or its version
)

// fieldClasses has the values of the class tag.
var fieldClasses = map[string]FieldClass{
	"address":     ClassAddress,
	"route":       ClassRoute,
	"identity":    ClassIdentity,
	"restriction": ClassRestriction,
	"tuning":      ClassTuning,
	"bookkeeping": ClassBookkeeping,
}

// changesInPlace reports whether a field can change while u runs, according to its inplace tag.
func (u *Upstream) changesInPlace(field reflect.StructField) bool {
	switch field.Tag.Get("inplace") {
	case "always":
		return true
	case "balanced":
		return u.Balance != ""
	case "stdio":
		return u.Transport == TransportStdio
	default:
		return false
	}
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
	nextFields := reflect.ValueOf(next).Elem()
	for field, value := range reflect.ValueOf(u).Elem().Fields() {
		if sameStoredValue(value, nextFields.FieldByIndex(field.Index)) {
			continue
		}
		c.Classes |= fieldClasses[field.Tag.Get("class")]
		c.InPlace = c.InPlace && u.changesInPlace(field)
	}
	return c
}

func sameStoredValue(a, b reflect.Value) bool {
	isCollection := a.Kind() == reflect.Slice || a.Kind() == reflect.Map
	if isCollection && a.Len() == 0 && b.Len() == 0 {
		return true
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}

func addressesNotIn(list, other []UpstreamAddress) []UpstreamAddress {
	return slices.DeleteFunc(slices.Clone(list), func(a UpstreamAddress) bool { return slices.Contains(other, a) })
}
