package rootkey

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// standIn begins a script in the place of a cloud's command. Its cipher flips the highest bits, and what it
// makes is longer than a line of base64.
const standIn = `#!/bin/sh
flip() { LC_ALL=C tr '\000-\377' '\200-\377\000-\177'; }
encrypt() { printf '%0100d' 0; flip; }
decrypt() { tail -c +101 | flip; }
line() { base64 | tr -d '\n'; echo; }
case "$*" in
`

func TestTheSamplesForCloudsWrapAndUnwrap(t *testing.T) {
	const azure = ` --id a/key --algorithm RSA-OAEP-256 --data-type base64 --value @- --query result --output tsv --only-show-errors")`
	for sample, c := range map[string]struct{ command, knows string }{
		"aws": {"aws", `
"kms encrypt --plaintext fileb:///dev/stdin --query CiphertextBlob --output text --key-id a/key") encrypt | line ;;
"kms decrypt --ciphertext-blob fileb:///dev/stdin --query Plaintext --output text") decrypt | line ;;`},
		"gcloud": {"gcloud", `
"kms encrypt --key a/key --plaintext-file - --ciphertext-file - --quiet") encrypt ;;
"kms decrypt --key a/key --plaintext-file - --ciphertext-file - --quiet") decrypt ;;`},
		"azure": {"az", `
"keyvault key encrypt` + azure + ` base64 -d | encrypt | line ;;
"keyvault key decrypt` + azure + ` base64 -d | decrypt | line ;;`},
	} {
		dir := t.TempDir()
		text := standIn + c.knows + "\n*) echo 'there is no such key' >&2; exit 254 ;;\nesac\n"
		if err := os.WriteFile(filepath.Join(dir, c.command), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))
		p := &Program{Command: []string{"../../../docs/samples/root-key-" + sample + ".sh"}, Key: "a/key"}
		wrapped, err := p.Wrap(t.Context(), secret)
		if err != nil || len(wrapped) != 100+len(secret) {
			t.Fatalf("%s wraps to %q, %v", sample, wrapped, err)
		}
		if got, err := p.Unwrap(t.Context(), wrapped); !bytes.Equal(got, secret) {
			t.Errorf("%s unwraps to %q, %v", sample, got, err)
		}
		p.Key = "another"
		_, err = p.Wrap(t.Context(), secret)
		wantError(t, sample, err, fault.Unavailable, "it said: there is no such key")
	}
}
