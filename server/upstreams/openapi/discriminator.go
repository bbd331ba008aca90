package openapi

import (
	"path"
	"slices"
	"strings"
)

// discriminate lists the values of m's discriminator in s. If s is one of m's alternatives, reference
// names it. Otherwise reference is "", and s gets all values.
func (w *schemaWriter) discriminate(s schema, m *merged, reference string) {
	discriminator := m.first("discriminator")
	properties, _ := s["properties"].(schema)
	property, _ := properties[discriminator.get("propertyName").text()].(schema)
	if property == nil || property["enum"] != nil || property["type"] != nil && property["type"] != "string" {
		return
	}
	var values []string
	for value, target := range discriminator.get("mapping").members() {
		if reference == "" || target.text() == reference || target.text() == path.Base(reference) {
			values = append(values, value)
		}
	}
	if values == nil && reference != "" { // the default is the name of the schema
		values = []string{path.Base(reference)}
	}
	if values != nil && !slices.ContainsFunc(values, func(value string) bool { return !isLegible(value) }) {
		w.spend(len(strings.Join(values, `","`)))
		if reference != "" {
			property["enum"] = values
		} else { // the names of other schemas are valid too
			described, _ := property["description"].(string)
			w.describe(property, "Values include "+strings.Join(values, ", ")+". "+described)
		}
	}
}
