package detect

import "bytes"

const (
	keyAlphabet = base64 | escape // a line of a key, which can contain \n, \/ or %2B
	minKeyLine  = 32
	maxKeyGap   = 256 // bytes between two lines: headers, indentation, line numbers or quotes
	maxKeyLabel = 48  // bytes after BEGIN or END
	dashes      = "-----"
)

// findPrivateKeys finds PEM, OpenSSH and PGP private keys.
func (s *Scan) findPrivateKeys(text []byte) {
	const begin = dashes + "BEGIN"
	for at := 0; !s.exceeded(); {
		i := bytes.Index(text[at:], []byte(begin))
		if i < 0 {
			return
		}
		start := at + i
		at = start + len(begin)
		label := keyLabel(text[at:])
		if !bytes.Contains(label, []byte("PRIVATE")) {
			continue
		}
		at += len(label)
		if n := keyBody(text[at:]); n > 0 {
			s.add(Span{start, at + n, "private-key"})
		}
	}
}

// keyLabel returns the start of text up to and including the dashes that end a BEGIN or END line,
// or nil if there are none.
func keyLabel(text []byte) []byte {
	if i := bytes.Index(text[:min(maxKeyLabel, len(text))], []byte(dashes)); i >= 0 {
		return text[:i+len(dashes)]
	}
	return nil
}

// keyBody returns the length of the key that follows a BEGIN line, including the END line if the
// key is complete. It returns 0 if there is no key material, as in documentation.
func keyBody(text []byte) int {
	const endLine = dashes + "END"
	var end int          // of the last full line
	var separator []byte // before that line
	for i := 0; i < len(text) && i-end <= maxKeyGap; {
		if end > 0 && bytes.HasPrefix(text[i:], []byte(endLine)) {
			i += len(endLine)
			return i + len(keyLabel(text[i:]))
		}
		if bytes.HasPrefix(text[i:], []byte(dashes)) {
			break
		}
		n := keyAlphabet.run(text[i:])
		if n >= minKeyLine && (end > 0 || looksRandom(text[i:i+n])) {
			separator, end = text[end:i], i+n
		}
		i += max(n, 1)
	}
	// The key is cut off, possibly in the middle of the next line.
	if next := end + len(separator); len(separator) > 0 && keyAlphabet.at(text, next) && text[end] == separator[0] {
		return next + keyAlphabet.run(text[next:])
	}
	return end
}
