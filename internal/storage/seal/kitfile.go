package seal

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// Both halves of a kit use a text format that can be typed in from paper (docs/format/kit.md): a
// header line followed by numbered lines of hexadecimal digits, each with a checksum.
const (
	kitHead       = "mcpraft-kit"
	publicKitHead = "mcpraft-kit-public"
	kitVersion    = "1"
	kitLineBytes  = 12
	kitRounds     = 600_000 // PBKDF2-HMAC-SHA-256 iterations; fixed by format version 1

	// MaxKitBytes is the maximum size of the text of either half.
	MaxKitBytes = 16 << 10
)

// The first byte of the secret half specifies how the seed is stored.
const (
	kitBare       = 0 // followed by the seed
	kitPassphrase = 1 // followed by a salt and the seed sealed with the passphrase
)

// Format returns the text of the secret half. If passphrase is not empty, it is required to use the
// kit.
func (k *Kit) Format(passphrase string) ([]byte, error) {
	body := append([]byte{kitBare}, k.seed()...)
	lock := "It has no passphrase: this sheet alone is enough."
	if passphrase != "" {
		lock = "It opens only with its passphrase, which is not on this sheet. Store that separately."
		salt := make([]byte, saltBytes)
		rand.Read(salt)
		key, err := passphraseKey(passphrase, salt)
		if err != nil {
			return nil, err
		}
		sealed, err := key.wrap(k.seed(), salt)
		if err != nil {
			return nil, err
		}
		body = slices.Concat([]byte{kitPassphrase}, salt, sealed)
	}
	return formatKit(kitHead, k.public, body,
		"The secret half of a recovery kit. It opens the disks and backups of a cluster.",
		lock,
		"Keep it in a safe and on no node. To use it, type the lines without # into a file."), nil
}

// Format returns the text of the public half.
func (p PublicKit) Format() []byte {
	return formatKit(publicKitHead, p, p.key.Bytes(), "The public half of a recovery kit, for keys.recovery_file. It opens nothing.")
}

func formatKit(head string, p PublicKit, body []byte, comments ...string) []byte {
	text := fmt.Appendf(nil, "%s %s %s %s\n", head, kitVersion, p.id, p.created.Format(time.RFC3339))
	for _, comment := range comments {
		text = fmt.Appendf(text, "# %s\n", comment)
	}
	for i, line := range slices.Collect(slices.Chunk(body, kitLineBytes)) {
		text = fmt.Appendf(text, "%d:", i+1)
		for group := range slices.Chunk(line, 2) {
			text = fmt.Appendf(text, " %x", group)
		}
		text = fmt.Appendf(text, " / %s\n", lineSum(i+1, line))
	}
	return text
}

func lineSum(number int, line []byte) string {
	return fmt.Sprintf("%04x", uint16(crc32.ChecksumIEEE(append([]byte{byte(number)}, line...))))
}

func passphraseKey(passphrase string, salt []byte) (Key, error) {
	return exportedKey(pbkdf2.Key(sha256.New, passphrase, salt, kitRounds, keyBytes))
}

// ParsePublicKit parses the output of PublicKit.Format.
func ParsePublicKit(text []byte) (PublicKit, error) {
	id, created, body, err := parseKit(publicKitHead, text)
	if err != nil {
		return PublicKit{}, err
	}
	key, err := kitKEM().NewPublicKey(body)
	if err != nil || newPublicKit(key, created).id != id {
		return PublicKit{}, incompleteKit(id)
	}
	return newPublicKit(key, created), nil
}

// ParseKit parses the output of Kit.Format. It calls passphrase only if the kit is protected by
// one.
func ParseKit(text []byte, passphrase func() (string, error)) (*Kit, error) {
	id, created, body, err := parseKit(kitHead, text)
	if err != nil {
		return nil, err
	}
	const lockedBytes = 1 + saltBytes + keyBytes + Overhead
	var seed []byte
	switch {
	case len(body) == 1+keyBytes && body[0] == kitBare:
		seed = body[1:]
	case len(body) == lockedBytes && body[0] == kitPassphrase:
		if seed, err = unlockKit(id, body[1:1+saltBytes], body[1+saltBytes:], passphrase); err != nil {
			return nil, err
		}
	default:
		return nil, incompleteKit(id)
	}
	k, err := newKit(seed, created)
	if err == nil && k.public.id != id {
		return nil, incompleteKit(id)
	}
	return k, err
}

func unlockKit(id KeyID, salt, sealed []byte, passphrase func() (string, error)) ([]byte, error) {
	words, err := passphrase()
	if err != nil {
		return nil, err
	}
	lock, err := passphraseKey(words, salt)
	if err != nil {
		return nil, err
	}
	seed, err := lock.unwrap(sealed, salt)
	if err != nil {
		return nil, fault.New(fault.Forbidden, "incorrect passphrase for recovery kit %v", id).
			WithHint("enter the passphrase that was set when the kit was created; the kit's lines are typed correctly")
	}
	return seed, nil
}

func incompleteKit(id KeyID) error {
	return fault.New(fault.Integrity, "recovery kit %v is incomplete or does not match its ID", id).
		WithHint("compare the ID on the first line and the number of lines with the original")
}

// parseKit parses either half. Its errors never quote the text.
func parseKit(head string, text []byte) (id KeyID, created time.Time, body []byte, err error) {
	if len(text) > MaxKitBytes {
		return id, created, nil, fault.New(fault.TooLarge, "the file exceeds the limit of %d bytes for a recovery kit", MaxKitBytes)
	}
	if text, err = savedfile.Decode(text); err != nil {
		return id, created, nil, fault.New(fault.Invalid, "cannot read the recovery kit: %v", err)
	}
	var lines []string
	for line := range strings.Lines(savedfile.Trim(string(text))) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		lines = []string{""}
	}
	if id, created, err = parseKitHead(head, strings.Fields(lines[0])); err != nil {
		return id, created, nil, err
	}
	for i, line := range lines[1:] {
		number, rest, _ := strings.Cut(line, ":")
		digits, sum, _ := strings.Cut(strings.ToLower(strings.Join(strings.Fields(rest), "")), "/")
		data, err := hex.DecodeString(digits)
		if err != nil || strings.TrimSpace(number) != strconv.Itoa(i+1) || sum != lineSum(i+1, data) {
			return id, created, nil, fault.New(fault.Integrity, "line \"%d:\" of recovery kit %v is mistyped or missing", i+1, id).
				WithHint("compare the line with the original: it has hexadecimal digits (0-9, a-f), then / and four more digits")
		}
		body = append(body, data...)
	}
	return id, created, body, nil
}

func parseKitHead(head string, f []string) (id KeyID, created time.Time, err error) {
	switch {
	case len(f) > 0 && f[0] == kitHead && head != kitHead:
		return id, created, fault.New(fault.Invalid, "this is the secret half of a recovery kit, which must not be stored on a node").
			WithHint("use the file that ends in .pub, and remove this file from the machine")
	case len(f) > 0 && f[0] == publicKitHead && head != publicKitHead:
		return id, created, fault.New(fault.Invalid, "this is the public half of a recovery kit, which cannot decrypt anything").
			WithHint("use the secret half, whose first line starts with %q", kitHead+" "+kitVersion)
	case len(f) < 2 || f[0] != head:
		return id, created, fault.New(fault.Invalid, "not a recovery kit: the first line must start with %q", head).
			WithHint("create a kit with `mcpraft keys kit create FILE`")
	case f[1] != kitVersion:
		return id, created, fault.New(fault.Unsupported, "the recovery kit has version %.8q, but this binary supports %s", f[1], kitVersion).
			WithHint("use the release that created the kit, or a later release")
	}
	if len(f) == 4 {
		if id, err = ParseKeyID(f[2]); err == nil {
			created, err = time.Parse(time.RFC3339, f[3])
		}
	}
	if len(f) != 4 || err != nil {
		return id, created, fault.New(fault.Integrity, "the first line of the recovery kit is mistyped").
			WithHint("use the format %s %s 0123456789abcdef 2026-05-12T14:02:10Z", head, kitVersion)
	}
	return id, created, nil
}
