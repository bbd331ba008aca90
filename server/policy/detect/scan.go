package detect

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// Timeout is the time that a Scan can take.
const Timeout = 10 * time.Second

const (
	maxSpans      = 100_000 // matches that one Scan records
	minCredential = 8       // bytes; a shorter credential would match ordinary text
	clockEvery    = 4096    // bytes searched between two checks of the deadline

	// Possible secrets can overlap, so a Scan limits the bytes that it examines in them to
	// baseCredit plus creditPerByte for each byte of text. A log of JWTs uses two per byte.
	baseCredit    = 4 << 20
	creditPerByte = 4
)

var (
	// ErrLimit is returned when a Scan exceeds a limit.
	ErrLimit = errors.New("cannot scan the message: it exceeds a limit")

	// ErrDeadline is the ErrLimit of a Scan that has reached its deadline.
	ErrDeadline = fmt.Errorf("%w of time", ErrLimit)
)

// A Span is a match. Start and End are byte offsets on UTF-8 boundaries. Label is the ID of a
// secret's format, such as "github-pat", or one of "credential", "card", "iban", "email", "ssn",
// "invisible" and "pattern".
type Span struct {
	Start, End int
	Label      string
}

// A Scan searches the strings of one message under one set of limits. It is not safe for concurrent
// use.
type Scan struct {
	Deadline time.Time // Timeout after the start

	// Ambiguous reports values that otherwise match only near a word such as "card".
	Ambiguous bool

	set         *Set
	credentials []string

	credit, matches int  // work left and done in all calls to Find
	unclocked       int  // bytes searched since the last check of the deadline
	late            bool // the deadline has passed
	namedCard       bool // an ambiguous number was called a card, so the next can be in the same list

	// See mentionsCards.
	aboutCards   bool
	searched     []byte // the value of before at the last search
	searchedText bool   // the current string has been searched

	before []byte // the text before the current string
	after  []byte // the text after it
	spans  []Span // matches in the current string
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
	return &Scan{Deadline: time.Now().Add(Timeout), set: s, credentials: credentials, credit: baseCredit}
}

// Find returns the matches in text, sorted by offset. Overlapping matches become one span with the
// label of the first. If nothing matches, Find returns nil and does not allocate. After the Scan
// exceeds a limit, every call returns ErrLimit and no spans.
func (s *Scan) Find(text []byte) ([]Span, error) { return s.FindBetween(nil, text, nil) }

// FindBetween is like Find. before and after are the parts of the message around text, such as the name
// of a member and the quotes of a string. They are not searched, but they can show whether an ambiguous
// value is a match.
func (s *Scan) FindBetween(before, text, after []byte) ([]Span, error) {
	s.before, s.after, s.searchedText = before, after, false
	spans := s.search(text)
	if bytes.IndexByte(text, esc) >= 0 { // a highlighted part splits a value
		plain, cuts := withoutColors(text)
		spans = append(spans, cuts.restore(Merge(s.search(plain)))...)
	}
	switch {
	case s.late:
		return nil, ErrDeadline
	case s.exceeded():
		return nil, ErrLimit
	}
	return Merge(spans), nil
}

// NeedsDecoding reports whether JSON escapes in text can hide a match. The built-in formats contain no
// quotes, and their detectors understand escapes such as \n.
func (s *Scan) NeedsDecoding(text []byte) bool {
	return bytes.IndexByte(text, '\\') >= 0 && (len(s.set.groups) > 0 || bytes.Contains(text, []byte(`\u`)) || bytes.Contains(text, []byte(`\/`)) ||
		slices.ContainsFunc(s.credentials, func(c string) bool { return strings.ContainsAny(c, "\"\\\t\r\n") }))
}

// search returns the matches of all detectors, in any order.
func (s *Scan) search(text []byte) []Span {
	if !s.spend(len(text)) {
		return nil
	}
	s.credit += creditPerByte * len(text)
	for _, name := range s.set.names {
		switch name {
		case Secrets:
			s.findSecrets(text)
		case Credentials:
			s.findCredentials(text)
		case Card:
			s.findNumbers(text, Card, s.matchCard)
		case IBAN:
			s.findNumbers(text, IBAN, matchIBAN)
		case Email:
			s.findEmails(text)
		case SSN:
			s.findNumbers(text, SSN, matchSSN)
		case Invisible:
			safetext.Invisible(text, false, func(start, end int) bool {
				return colorLength(text[start:]) > 0 || s.add(Span{start, end, Invisible})
			})
		}
	}
	for _, g := range s.set.groups {
		s.findPatterns(text, g)
	}
	spans := s.spans
	s.spans = nil
	return spans
}

func (s *Scan) exceeded() bool { return s.credit < 0 || s.matches > maxSpans || s.late }

// spend accounts for a search of n bytes, and reports whether the search can run.
func (s *Scan) spend(n int) bool {
	if s.unclocked += n; s.unclocked >= clockEvery {
		s.unclocked, s.late = 0, s.late || time.Now().After(s.Deadline)
	}
	return !s.exceeded()
}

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

// Merge sorts spans and combines the spans that overlap.
func Merge(spans []Span) []Span {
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
