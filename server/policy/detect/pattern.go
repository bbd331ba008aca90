package detect

import (
	"bytes"
	"io"
	"regexp"
	"regexp/syntax"
	"sync"
	"unicode"
	"unicode/utf8"
)

// shortText is the size up to which a search is too short to need an interruption.
const shortText = 1024

// A pattern is a regular expression whose search can stop at a deadline. Package regexp can be
// interrupted only through a reader, and then neither skips to a prefix nor finds a second match.
type pattern struct {
	re     *regexp.Regexp
	prefix []byte // of every match, in lower case if fold is set; may be empty
	fold   bool

	// The variants of re for a reader. A variant that resumes first consumes the previous character,
	// which assertions such as \b need.
	variants map[variant]func() *regexp.Regexp
}

type variant struct{ anchored, resumes bool }

func newPattern(re *regexp.Regexp, tree *syntax.Regexp) *pattern {
	p := &pattern{re: re, variants: make(map[variant]func() *regexp.Regexp)}
	for v, lead := range map[variant]string{{}: "", {anchored: true}: `\A`, {resumes: true}: `(?s:.)`, {true, true}: `\A(?s:.)`} {
		p.variants[v] = sync.OnceValue(func() *regexp.Regexp {
			re, _ := regexp.Compile(lead + "(?:" + tree.String() + ")") // nil if lead makes it too large
			return re
		})
	}
	if literal := leadingLiteral(tree); literal != nil {
		p.fold = literal.Flags&syntax.FoldCase != 0
		for _, r := range literal.Rune {
			if r == utf8.RuneError || p.fold && r >= utf8.RuneSelf {
				break
			} else if p.fold {
				r = unicode.ToLower(r)
			}
			p.prefix = utf8.AppendRune(p.prefix, r)
		}
	}
	return p
}

// leadingLiteral returns the literal with which every match of re starts, or nil.
func leadingLiteral(re *syntax.Regexp) *syntax.Regexp {
	switch re.Op {
	case syntax.OpLiteral:
		return re
	case syntax.OpCapture, syntax.OpPlus, syntax.OpConcat:
		for _, sub := range re.Sub {
			if sub.Op != syntax.OpWordBoundary && sub.Op != syntax.OpBeginLine {
				return leadingLiteral(sub)
			}
		}
	}
	return nil
}

// lower sets s.lowered to text with its ASCII letters in lower case. It leaves s.lowered empty if text
// has the Kelvin sign or the long s, which also match ASCII letters.
func (s *Scan) lower(text []byte) {
	if s.lowered = s.lowered[:0]; bytes.Contains(text, []byte("\u212a")) || bytes.Contains(text, []byte("\u017f")) {
		return
	}
	s.lowered = append(s.lowered, text...)
	for i, c := range text {
		if upper&classes[c] != 0 {
			s.lowered[i] = c | ^toUpper
		}
	}
}

// findPattern records the same matches as FindAllIndex.
func (s *Scan) findPattern(text []byte, p *pattern) {
	prefix, searched := p.prefix, text
	if p.fold && len(s.lowered) == 0 {
		prefix = nil
	} else if p.fold {
		searched = s.lowered
	}
	if !s.spend(len(text)) || !bytes.Contains(searched, prefix) {
		return
	}
	if len(text) <= shortText {
		for _, m := range p.re.FindAllIndex(text, -1) {
			s.addMatch(m[0], m[1])
		}
		return
	}
	in := &reader{scan: s}
	for at := 0; at < len(text) && !s.exceeded(); {
		i := bytes.Index(searched[at:], prefix)
		if i < 0 {
			return
		}
		at += i
		// An attempt at each prefix skips most of the text. If the attempts read far, one pass is faster.
		v := variant{anchored: len(prefix) > 0 && in.read < len(text), resumes: at > 0}
		re := p.variants[v]()
		if re == nil {
			s.credit = -1
			return
		}
		_, previous := utf8.DecodeLastRune(text[:at])
		from := at - previous
		in.text = text[from:]
		switch m := re.FindReaderIndex(in); {
		case m != nil:
			if v.resumes {
				_, size := utf8.DecodeRune(text[from+m[0]:])
				m[0] += size
			}
			at = from + m[1]
			s.addMatch(from+m[0], at)
		case v.anchored:
			at++
		default:
			return
		}
	}
}

func (s *Scan) addMatch(start, end int) {
	s.spans = append(s.spans, Span{start, end, "pattern"})
	s.matches++
}

// A reader is a text that ends early when its Scan exceeds a limit.
type reader struct {
	scan *Scan
	text []byte
	read int
}

func (r *reader) ReadRune() (c rune, size int, err error) {
	if len(r.text) == 0 || !r.scan.spend(1) {
		return 0, 0, io.EOF
	}
	c, size = utf8.DecodeRune(r.text)
	r.text, r.read = r.text[size:], r.read+size
	return c, size, nil
}
