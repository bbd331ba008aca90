package serverentry

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// placesOf returns a line for each place in which a value can be pasted.
func placesOf(value string) []adminapi.LineSpec {
	return []adminapi.LineSpec{
		{Words: []string{"npx", "b", "--api-key", value}},
		{Words: []string{"npx", "b", "--api-key=" + value}},
		{Words: []string{"env", "API_KEY=" + value, "npx", "b"}},
		{Variables: []string{"API_KEY=" + value}},
	}
}

func expectDamage(t *testing.T, line adminapi.LineSpec, cause string) {
	t.Helper()
	_, err := ParseLine(line)
	if err == nil {
		t.Errorf("%+q was accepted", line)
		return
	}
	e := fault.As(err)
	quotesValue := strings.Contains(strings.ToLower(e.Message+e.Hint), "planted")
	if !strings.Contains(e.Message, cause) || !strings.Contains(e.Hint, "credentials add") || quotesValue {
		t.Errorf("%+q: %v (%s), want %q", line, err, e.Hint, cause)
	}
}

func TestDamagedValuesAreRejectedWithTheCause(t *testing.T) {
	for cause, values := range map[string][]string{
		"curly quotes": {"“planted”", "‘planted’", "„planted“", "”planted”", "“planted", "planted”", "“Bearer planted”", "{“a”:“planted”}"},
		"dash":         {"—planted", "–p", "sk‑planted", "sk–planted–0123"},
		"U+00A0":       {"planted\u00a0", "\u00a0planted", "a\u00a0planted"},
		"U+200B":       {"plan\u200bted", "Bearer plan\u200bted"},
		"U+FEFF":       {"\ufeffplanted"},
		"U+000D":       {"planted\r"},
		"continuation": {"^", "`", `\`, `planted \`, " --planted", "\n--planted"},
		"reference": {
			"${env:PLANTED}", "${input:planted}", "%PLANTED%", "$env:PLANTED", "${PLANTED:-a}", "${{ secrets.PLANTED }}", "{env:PLANTED}",
			"Bearer $PLANTED_KEY", "${workspaceFolder}/planted", "$(cat planted)",
		},
		"placeholder": {"<PLANTED>", "<your planted key>", "Bearer <PLANTED_TOKEN>", "YOUR_PLANTED", "your-planted-key", "{{PLANTED_KEY}}", "postgres://<planted>@db"},
	} {
		for _, value := range values {
			for _, line := range placesOf(value) {
				expectDamage(t, line, cause)
			}
		}
	}
}

func TestDamagedLinesAreRejectedWithTheCause(t *testing.T) {
	for line, cause := range map[string]string{
		"npx –y planted":                "dash",
		"npx b ––planted":               "dash",
		"npx b --read–only":             "dash",
		"npm exec — b":                  "dash",
		"npx\u00a0-y\u00a0planted":      "U+00A0",
		"\ufeffnpx planted":             "U+FEFF",
		"npx b --title “a planted one”": "curly quotes",
		"cmd /c “npx planted”":          "curly quotes",
		"npx b ^ --planted":             "continuation",
		"npx b ` --planted":             "continuation",
		"npx b --planted^":              "continuation",
		`npx b --planted \`:             "continuation",
		"sh -c 'npx b --key <PLANTED>'": "placeholder",
	} {
		expectDamage(t, adminapi.LineSpec{Line: line}, cause)
	}
}

func TestOrdinaryValuesAreNotDamage(t *testing.T) {
	for _, value := range []string{
		"Sales — the “new” desk", "“New” desk", "the dogs’", "l’été", "2020–2024", "−5", "Prix\u00a0: 10 €", "東京\u3000大阪", "👩\u200d💻", "می\u200cخواهم",
		"pa$Sword", "$ECRET1", "abc^", "a`b", `C:\data\`, "100%", "a%C3%A9b%20c", "$SYS/#", "<think>", "(?P<id>[0-9]+)", "Ops <ops@example.org>",
		"{{message}}", `{"a": "b"}`, "-----BEGIN KEY-----\nabc\n-----END KEY-----\n", "select * where a like '%ERROR%'", "$${env:A}", "~abc", "",
	} {
		l, err := ParseLine(adminapi.LineSpec{Words: []string{"npx", "b", value}, Variables: []string{"A=" + value}})
		if err != nil || l.Secrets["A"] != value {
			t.Errorf("%q: %v, %+v", value, err, l)
		}
	}
	if _, err := parseText(`npx b --delimiter '^' --separator ' '`); err != nil {
		t.Error(err)
	}
}
