package detect

import (
	"bytes"
	"cmp"
	"errors"
	"regexp"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/safetext"
)

const (
	maxWindows    = 4096    // possible secrets that one Scan examines
	maxSpans      = 100_000 // matches that one Scan records
	minCredential = 8       // bytes; a shorter credential would match ordinary text
)

// ErrLimit is returned when a Scan exceeds its work limit.
var ErrLimit = errors.New("cannot scan the message: it has too many possible matches")

// A Span is a match. Start and End are byte offsets on UTF-8 boundaries. Label is the ID of a
// secret's format, such as "github-pat", or one of "credential", "card", "iban", "email", "ssn",
// "invisible" and "pattern".
type Span struct {
	Start, End int
	Label      string
}

// A Scan searches the strings of one message under one work limit. It is not safe for concurrent
// use.
type Scan struct {
	set              *Set
	credentials      []string
	windows, matches int    // work done in all calls to Find
	spans            []Span // matches in the current call
}

var tablesOnce sync.Once

// buildTables builds the lookup tables on first use, so that most commands never pay for them.
func buildTables() {
	tablesOnce.Do(func() {
		buildClasses()
		buildIndex()
	})
}

// Scan starts the scan of a message. The Credentials detector finds exact occurrences of the given
// strings, except those shorter than 8 bytes.
func (s *Set) Scan(credentials ...string) *Scan {
	buildTables()
	return &Scan{set: s, credentials: credentials}
}

// Find returns the matches in text, sorted by offset. Overlapping matches become one span with the
// label of the first. If nothing matches, Find returns nil and does not allocate. After the Scan
// exceeds its work limit, every call returns ErrLimit and no spans.
func (s *Scan) Find(text []byte) ([]Span, error) {
	for _, name := range s.set.names {
		switch name {
		case Secrets:
			s.findSecrets(text)
		case Credentials:
			s.findCredentials(text)
		case Card:
			s.findNumbers(text, Card, matchCard)
		case IBAN:
			s.findNumbers(text, IBAN, matchIBAN)
		case Email:
			s.findEmails(text)
		case SSN:
			s.findNumbers(text, SSN, matchSSN)
		case Invisible:
			safetext.Invisible(text, false, func(start, end int) bool { return s.add(Span{start, end, Invisible}) })
		}
	}
	for _, re := range s.set.patterns {
		s.findPattern(text, re)
	}
	spans := s.spans
	s.spans = nil
	if s.exceeded() {
		return nil, ErrLimit
	}
	return merge(spans), nil
}

func (s *Scan) exceeded() bool { return s.windows > maxWindows || s.matches > maxSpans }

// add records a match and reports whether the search can continue.
func (s *Scan) add(span Span) bool {
	if n := len(s.spans); n == 0 || !s.spans[n-1].absorb(span) {
		s.spans = append(s.spans, span)
		s.matches++
	}
	return !s.exceeded()
}

// absorb extends a to cover b if b starts within a, or if both are adjacent invisible characters.
// It reports whether a now covers b.
func (a *Span) absorb(b Span) bool {
	adjacent := b.Start == a.End && a.Label == Invisible && b.Label == Invisible
	if !adjacent && (b.Start < a.Start || b.Start >= a.End) {
		return false
	}
	a.End = max(a.End, b.End)
	return true
}

// merge sorts spans and combines the spans that overlap.
func merge(spans []Span) []Span {
	if len(spans) < 2 {
		return spans
	}
	slices.SortStableFunc(spans, func(a, b Span) int { return cmp.Compare(a.Start, b.Start) })
	merged := spans[:1]
	for _, span := range spans[1:] {
		if !merged[len(merged)-1].absorb(span) {
			merged = append(merged, span)
		}
	}
	return merged
}

func (s *Scan) findCredentials(text []byte) {
	for _, credential := range s.credentials {
		if len(credential) < minCredential || len(credential) > len(text) {
			continue
		}
		head := []byte(credential[:min(len(credential), 32)]) // a longer copy would allocate
		for at := 0; !s.exceeded(); at++ {
			i := bytes.Index(text[at:], head)
			if i < 0 {
				break
			}
			if at += i; string(text[at:min(at+len(credential), len(text))]) != credential {
				continue
			}
			// A credential that is not valid UTF-8 can match part of a character.
			start, _ := runeAround(text, at)
			_, end := runeAround(text, at+len(credential)-1)
			s.add(Span{start, end, "credential"})
		}
	}
}

// runeAround returns the range of the character that contains the byte at offset i.
func runeAround(text []byte, i int) (start, end int) {
	for start := i; start >= max(0, i-utf8.UTFMax+1); start-- {
		if _, size := utf8.DecodeRune(text[start:]); size > 1 && start+size > i {
			return start, start + size
		}
	}
	return i, i + 1
}

func (s *Scan) findPattern(text []byte, re *regexp.Regexp) {
	if s.exceeded() {
		return
	}
	matches := re.FindAllIndex(text, maxSpans-s.matches+1)
	s.matches += len(matches)
	for _, m := range matches {
		s.spans = append(s.spans, Span{m[0], m[1], "pattern"})
	}
}
