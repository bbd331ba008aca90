package redact

import (
	"regexp"
	"strings"
)

var (
	// settingWords end the name of a header that selects a version, a tenant or a mode.
	settingWords = set(`accept account agent app beta business charset company country currency customer database date domain
		encoding env environment format instance language locale mode namespace only org organisation organization
		prefer profile project readonly realm region revision role schema shop site space stage store team tenant tenantid
		timezone type user username version workspace zone`)

	// labelWords can follow a setting word: X-Tenant-Id.
	labelWords = set(`id ids name slug uuid`)

	// settingValue matches a date, a version or a boolean.
	settingValue = regexp.MustCompile(`^(?i:\d{4}-\d\d-\d\d(-?[a-z]+)?|v?\d+(\.\d+)+|v\d+|true|false)$`)

	uuidValue = regexp.MustCompile(`^(?i)[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$`)
)

// IsKeyHeader reports whether the name of a header suggests that it authenticates its sender.
func IsKeyHeader(header string) bool { return sensitivityOf(header) != public }

// IsKey reports whether a header probably holds a key, by its name or by its value.
func IsKey(header, value string) bool {
	looksSecret := IsKeyHeader(header) || LooksRandom(value) || Text(value) != value || strings.HasPrefix(value, "Bearer ")
	return looksSecret && !IsSetting(header, value)
}

// IsSetting reports whether a header is known to hold a setting, such as a version or a tenant, and no secret.
func IsSetting(header, value string) bool {
	words := wordsOf(header)
	labeled := len(words) > 1 && labelWords[words[len(words)-1]]
	if labeled {
		words = words[:len(words)-1]
	}
	if len(words) == 0 || sensitivityOf(header) != public || LooksRandom(value) && !labeled && !uuidValue.MatchString(value) {
		return false
	}
	return settingWords[words[len(words)-1]] || settingValue.MatchString(value)
}
