package record

import (
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// clientFields lists the fields that apply to an upstream that runs in its clients. Every other field needs
// an address, a listing or a process of the node. Validation rejects such a field, because a restriction
// must not appear to hold.
var clientFields = []string{
	"Alias", "Transport", "RequestTimeout", "FailoverTimeout", "Pool", "Disabled", "Metadata", "RestartRequests",
	"Created", "Updated", "Revision",
}

func (u *Upstream) validateClient(p *problems) {
	for field, value := range reflect.ValueOf(u).Elem().Fields() {
		empty := value.IsZero() || (value.Kind() == reflect.Slice || value.Kind() == reflect.Map) && value.Len() == 0
		if !empty && !slices.Contains(clientFields, field.Name) && (field.Name != "Pin" || u.Pin != PinOff) {
			p.add(snakeCase(field.Name), "cannot be used with transport client, because each client runs its own process")
		}
	}
}

// snakeCase converts the name of a Go field to the name in the API.
func snakeCase(name string) string {
	var b strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) && unicode.IsLower(rune(name[i-1])) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
