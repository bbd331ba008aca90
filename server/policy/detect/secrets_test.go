package detect

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
)

// A generator creates tokens at run time, so that the repository contains nothing that looks like a
// secret.
type generator struct{ *rand.Rand }

func newGenerator() generator {
	buildTables()
	return generator{rand.New(rand.NewPCG(1, 2))}
}

func (g generator) text(a alphabet, n int) string {
	text := make([]byte, 0, n)
	for len(text) < n {
		if c := byte(g.Uint32()); classes[c]&a != 0 {
			text = append(text, c)
		}
	}
	return string(text)
}

func (g generator) token(f format, prefix string) string {
	switch f.id {
	case "airtable-pat":
		return prefix + g.text(alnum, 14) + "." + g.text(digit|lowerAF, 64)
	case "jwt":
		return g.text(alnum, f.lead) + prefix + g.text(base64URL, 30) + ".eyJ" + g.text(base64URL, 60) + "." + g.text(base64URL, 43)
	case "slack-token":
		return prefix + g.text(digit, 12) + "-" + g.text(alnum, 24)
	}
	return g.text(digit, f.lead) + prefix + g.text(f.alphabet&^(dot|equals), f.min)
}

func keyLine(kind, label string) string { return dashes + kind + " " + label + dashes }

func (g generator) privateKey(label string, lines int) string {
	var key strings.Builder
	key.WriteString(keyLine("BEGIN", label) + "\n")
	for range lines {
		key.WriteString(g.text(base64&^equals, 64) + "\n")
	}
	return key.String() + g.text(alnum, 10) + "==\n" + keyLine("END", label)
}

func TestEveryFormatIsFoundWhole(t *testing.T) {
	g, set := newGenerator(), newSet(t, []string{Secrets})
	contexts := []string{
		"@", `{"key":"@"}`, "Use @. Then", `a\n@\nb`, "Bearer%20@%20", "key%3D@&a", `\u0022@\u0022`,
		"KEY=@\n", "\x1b[1;32m@\x1b[0m", "密钥@。",
	}
	for _, f := range formats {
		for prefix := range strings.FieldsSeq(f.prefixes) {
			for _, context := range contexts {
				prefix := prefix
				if strings.HasSuffix(prefix, "=") {
					context, prefix = strings.Replace(context, "@", prefix+"@", 1), ""
				}
				text := strings.Replace(context, "@", g.token(f, prefix), 1)
				checkRedacted(t, set, map[string]string{text: strings.Replace(context, "@", "<"+f.id+">", 1)})
			}
		}
	}
}

func TestFormatsFitTheIndex(t *testing.T) {
	buildTables()
	if len(buckets) > math.MaxUint8 {
		t.Errorf("%d buckets do not fit in slots", len(buckets))
	}
	for _, f := range formats {
		for prefix := range strings.FieldsSeq(f.prefixes) {
			if len(prefix) < 3 || f.min < 1 || len(prefix)+f.min < minToken || f.max >= window {
				t.Errorf("%s has an invalid prefix or length", f.id)
			}
		}
	}
}

func TestTokenBoundaries(t *testing.T) {
	g := newGenerator()
	jwt := func(header, claims int) string {
		return "eyJ" + g.text(base64URL, header) + ".eyJ" + g.text(base64URL, claims) + "." + g.text(alnum, 43)
	}
	pat := "ghp_" + g.text(alnum, 36)
	checkRedacted(t, newSet(t, []string{Secrets}), map[string]string{
		jwt(30, 100_000) + " end":                          "<jwt> end",
		jwt(5000, 100) + " end":                            "<jwt> end",
		pat + "," + pat:                                    "<github-pat>,<github-pat>",
		"sk-proj-" + g.text(alnum, 40) + "-" + jwt(30, 60): "<openai-key>",
		"eyJ" + g.text(alnum, 80):                          "",
		`\"SecretAccessKey\": \"` + g.text(alnum, 40):      `\"SecretAccessKey\": \"<aws-secret-key>`,
		pat[:39]:                              "",
		"task-" + g.text(alnum, 48):           "",
		"AKIA" + g.text(upper, 17):            "",
		"AKIA" + g.text(upper, 9) + "EXAMPLE": "",
		"ghp_" + strings.Repeat("X", 36):      "",
		"glpat-replace-this-with-your-token":  "",
	})
}

func TestPrivateKeys(t *testing.T) {
	g := newGenerator()
	key := g.privateKey("RSA PRIVATE KEY", 250)
	headers := "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC," + g.text(hex, 32) + "\n\n"
	cut := key[:strings.Index(key, "\n")+3*65+9]
	checkRedacted(t, newSet(t, []string{Secrets}), map[string]string{
		"a " + key + " b":                        "a <private-key> b",
		key + "\n" + key:                         "<private-key>\n<private-key>",
		strings.ReplaceAll(key, "\n", `\n`):      "<private-key>",
		strings.ReplaceAll(key, "\n", "\r\n  "):  "<private-key>",
		strings.ReplaceAll(key, "\n", "\n12: "):  "<private-key>",
		strings.Replace(key, "\n", headers, 1):   "<private-key>",
		g.privateKey("PGP PRIVATE KEY BLOCK", 3): "<private-key>",
		cut + " (truncated)":                     "<private-key> (truncated)",
		strings.ReplaceAll(cut, "\n", `\n`):      "<private-key>",
		strings.ReplaceAll(cut, "\n", "\n> "):    "<private-key>",
		g.privateKey("CERTIFICATE", 3):           "",
		g.privateKey("PUBLIC KEY", 3):            "",

		keyLine("BEGIN", "PRIVATE KEY") + "\n...\n" + keyLine("END", "PRIVATE KEY"): "",
	})
}

func TestTelegramTokenIncludesItsID(t *testing.T) {
	const token = "123456789:A" + "Bc1dE2fG3hI4jK5lM6nO7pQ8rS9tU0vW_x"
	text := []byte("https://a.example/bot" + token + "/getMe at 10:AM")
	if spans, _ := newSet(t, []string{Secrets}).Scan().Find(text); len(spans) != 1 || string(text[spans[0].Start:spans[0].End]) != token {
		t.Errorf("got %v", spans)
	}
}
