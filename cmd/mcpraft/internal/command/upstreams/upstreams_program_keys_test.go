package upstreams

import (
	"strings"
	"testing"
)

func TestPrintedProgramsHaveNoKeys(t *testing.T) {
	for words, want := range map[string]string{
		"desk|--api-key|planted|--port|80":               "desk|--api-key|HIDDEN|--port|80",
		"desk|--token=planted-value":                     "desk|--token=HIDDEN",
		"docker|-e|SERVICE=Zx81kQp0a7Lm3Vb9Tt|-e|A=b":    "docker|-e|SERVICE=HIDDEN|-e|A=b",
		"sh|-c|API_KEY=planted-value desk --token other": "sh|-c|API_KEY=HIDDEN desk --token HIDDEN",
		"desk|postgres://ann:planted@${HOST}/db":         "desk|postgres://HIDDEN@${HOST}/db",
		"desk|--api-key|${KEY}|--token=${env:TOKEN}":     "",
		"desk|https://a.example/?api_key=${KEY}":         "",
		"desk|--header|Authorization: Bearer ${KEY}":     "",
		"desk|postgres://ann:${PASSWORD}@db/shop":        "",
		"/opt/Zx81kQp0a7Lm3Vb9Tt/desk|/srv":              "",
	} {
		if want == "" {
			want = words
		}
		got := strings.Join(withoutKeys(strings.Split(words, "|")), "|")
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
