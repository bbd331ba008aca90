package redact

import (
	"maps"
	"regexp"
	"strings"
)

// NotStored follows the name of an input in an upstream's origin if the input's value is not stored.
// The mark is part of the name, so that an older CLI cannot mistake it for a value.
const NotStored = " (not stored)"

var templateMark = regexp.MustCompile(`^template [\da-f]{8}$`)

// Inputs returns a copy of an origin's inputs that shows only marks, booleans and parts of the listed URL.
// Older releases stored any value that an entry did not mark as a secret.
func Inputs(stored map[string]string, address string) map[string]string {
	shown := maps.Clone(stored)
	for name, value := range stored {
		isMark := strings.HasSuffix(name, NotStored) && templateMark.MatchString(value)
		if value != "true" && value != "false" && !isMark && !strings.Contains(URL(address), value) {
			shown[name] = HiddenValue
		}
	}
	return shown
}

// RestoreInputs returns a copy of given in which each hidden value is the stored value. It marks an
// input that has no stored value, as in an export from another cluster.
func RestoreInputs(given, stored map[string]string) map[string]string {
	restored := maps.Clone(given)
	for name, value := range given {
		if old, ok := stored[name]; value == HiddenValue && ok {
			restored[name] = old
		} else if value == HiddenValue {
			delete(restored, name)
			restored[name+NotStored] = "true"
		}
	}
	return restored
}
