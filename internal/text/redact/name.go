package redact

import (
	"slices"
	"strings"
)

// A sensitivity classifies a name by how likely its value is to be a secret.
type sensitivity int

const (
	public    sensitivity = iota
	ambiguous             // such as key or code: secret in a query string, or if the value looks random
	secret
)

// maxName is the number of trailing bytes of a name that are classified.
const maxName = 128

var (
	// secretSuffixes match at the end of a word, even without a separator: PGPASSWORD, authtoken.
	secretSuffixes = strings.Fields(`password passwords passwd passphrase passcode secret secrets token credential
		credentials cookie cookies apikey apikeys accesskey privatekey secretkey authorization authorisation`)

	// These count only as the last word of a name.
	secretWords    = set(`pwd pw pass pin otp totp auth jwt bearer pat creds mnemonic cvv cvc`)
	ambiguousWords = set(`key keys tokens sig signature hmac code session sessionid jsessionid sid ticket assertion`)

	// qualifiers mark a following "key", "keys" or "tokens" as a secret.
	qualifiers = set(`access account admin api app application auth client consumer encryption functions license
		master private refresh secret service session shared signing ssh subscription`)

	// nonSecretWords words mark a following "key", "token" or "tokens" as an identifier or a count.
	nonSecretWords = set(`cache continuation foreign idempotency issue max min next num page pagination partition primary
		project public sort`)

	// descriptions are final words that name metadata about a secret: token_count, password_file.
	descriptions = set(`at budget count dir enabled endpoint expires expiry file in length limit method name names
		path policy required size ttl type uri url usage used`)
)

func set(words string) map[string]bool {
	m := make(map[string]bool)
	for word := range strings.FieldsSeq(words) {
		m[word] = true
	}
	return m
}

// IsSecret reports whether value is a secret, based on the name of its field, variable, header or
// flag. It matches whole words: api_key and dbPassword are secrets, but max_tokens and footprint
// are not.
func IsSecret(name, value string) bool {
	s := sensitivityOf(name)
	return s == secret || s == ambiguous && LooksRandom(value)
}

func sensitivityOf(name string) sensitivity {
	name = name[max(len(name)-maxName, 0):]
	words := wordsOf(name)
	if len(words) == 0 || descriptions[words[len(words)-1]] {
		return public
	}
	result, previous := public, ""
	for i, word := range words {
		last := i == len(words)-1
		switch {
		case nonSecretWords[previous] && (word == "key" || word == "token" || word == "tokens"):
		case slices.ContainsFunc(secretSuffixes, func(s string) bool { return strings.HasSuffix(word, s) }),
			qualifiers[previous] && (word == "key" || word == "keys" || word == "tokens"),
			last && secretWords[word],
			last && i > 0 && word == "key" && (strings.HasSuffix(name, "_KEY") || words[0] == "x"): // a variable or header
			return secret
		case last && (ambiguousWords[word] || word == "id" && previous == "session"):
			result = ambiguous
		}
		previous = word
	}
	return result
}

// wordsOf splits a name into lowercase words at case changes and non-letters.
func wordsOf(name string) (words []string) {
	for i := 0; i < len(name); {
		start := i
		for i < len(name) && isUpper(name[i]) {
			i++
		}
		if i-start > 1 && i < len(name) && isLower(name[i]) {
			i-- // APIKey
		} else {
			for i < len(name) && isLower(name[i]) {
				i++
			}
		}
		if i == start {
			i++
			continue
		}
		words = append(words, strings.ToLower(name[start:i]))
	}
	return words
}

// LooksRandom reports whether value could be a generated key: a single long word of letters and
// digits, and not a phrase such as report-2026-final.
func LooksRandom(value string) bool {
	const minRandom = 16
	return len(value) >= minRandom && !strings.ContainsAny(value, " \n.(") && strings.ContainsAny(value, "0123456789") &&
		strings.Trim(value, "0123456789") != "" && slices.ContainsFunc(strings.Split(value, "/"), isOpaque)
}
