package wordsearch

import (
	_ "embed"
	"strings"
	"sync"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// maxWord is the maximum length of a word in bytes. Longer words are ignored.
const maxWord = 40

// wordsOf returns the stems of the words in text, excluding stop words.
func wordsOf(text string) []string {
	words := split(fold(text))
	kept := words[:0]
	for _, w := range words {
		if !stopWords[w] && len(w) <= maxWord {
			kept = append(kept, stem(w))
		}
	}
	return kept
}

// fold removes differences that users do not type consistently: composed and decomposed accents,
// omitted accents, and compatibility forms such as full-width letters.
func fold(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		return text
	}
	bare := strings.Map(func(r rune) rune {
		if unicode.Is(optionalMarks, r) {
			return -1
		}
		return r
	}, norm.NFKD.String(text))
	return plainLetters.Replace(norm.NFC.String(bare)) // NFC recomposes Hangul syllables and voiced kana
}

// optionalMarks are the marks that writers may omit. Other marks, such as the vowel signs of Indic
// scripts and Thai, distinguish words.
var optionalMarks = &unicode.RangeTable{R16: []unicode.Range16{
	{Lo: 0x00ad, Hi: 0x00ad, Stride: 1}, // soft hyphen
	{Lo: 0x0300, Hi: 0x036f, Stride: 1}, // Latin, Greek and Cyrillic accents
	{Lo: 0x05b0, Hi: 0x05bd, Stride: 1}, // Hebrew vowel points
	{Lo: 0x05c1, Hi: 0x05c2, Stride: 1},
	{Lo: 0x064b, Hi: 0x0655, Stride: 1}, // Arabic vowel signs and hamza
}, LatinOffset: 1}

// plainLetters replaces the letters that Unicode does not decompose with their usual substitutes.
var plainLetters = strings.NewReplacer(
	"ß", "ss", "æ", "ae", "Æ", "AE", "œ", "oe", "Œ", "OE", "ø", "o", "Ø", "O", "ł", "l", "Ł", "L", "đ", "d", "Đ", "D", "ı", "i", "ς", "σ",
)

// split splits text into lowercase words. It splits at characters other than letters and digits,
// and at case changes in names such as browserNavigateBack and HTTPServer. Scripts without spaces
// are split into bigrams. So is Korean, which attaches particles to words. The first syllable of a
// Korean word is also emitted alone, because it may be the whole noun.
func split(text string) []string {
	var words []string
	runes := []rune(text)
	start := -1 // start of the current word, or -1
	end := func(at int) {
		if start >= 0 {
			words = append(words, strings.ToLower(string(runes[start:at])))
			start = -1
		}
	}
	for i, r := range runes {
		switch {
		case spaceless(r):
			end(i)
			if isHangul(r) && (i == 0 || !isHangul(runes[i-1])) {
				words = append(words, string(r))
			}
			if i+1 < len(runes) && spaceless(runes[i+1]) {
				words = append(words, string(runes[i:i+2]))
			}
		case !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r):
			end(i)
		case start < 0:
			start = i
		case unicode.IsUpper(r) && (unicode.IsLower(runes[i-1]) || unicode.IsUpper(runes[i-1]) && i+1 < len(runes) && unicode.IsLower(runes[i+1])):
			end(i)
			start = i
		}
	}
	end(len(runes))
	return words
}

func spaceless(r rune) bool {
	return r > unicode.MaxLatin1 && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Hangul)
}

func isHangul(r rune) bool { return unicode.Is(unicode.Hangul, r) }

// stem removes the most common English suffixes: plurals, -ing, -ed and a silent e.
func stem(w string) string {
	n := len(w)
	switch {
	case n > 4 && strings.HasSuffix(w, "ies"):
		w = w[:n-3] + "y"
	case n > 4 && hasSuffix(w, "sses", "xes", "ches", "shes"):
		w = w[:n-2]
	case n > 3 && strings.HasSuffix(w, "s") && !hasSuffix(w, "ss", "us", "is"):
		w = w[:n-1]
	case n > 5 && strings.HasSuffix(w, "ing"):
		w = single(w[:n-3])
	case n > 4 && strings.HasSuffix(w, "ed"):
		w = single(w[:n-2])
	}
	if len(w) > 3 {
		w = strings.TrimSuffix(w, "e")
	}
	return w
}

func hasSuffix(w string, any ...string) bool {
	for _, suffix := range any {
		if strings.HasSuffix(w, suffix) {
			return true
		}
	}
	return false
}

// single removes a final consonant that was doubled before a suffix, as in planned or running.
func single(w string) string {
	if n := len(w); n > 3 && w[n-1] == w[n-2] && !strings.ContainsRune("lsz", rune(w[n-1])) {
		return w[:n-1]
	}
	return w
}

// stopWords are words too common to be useful in a search.
var stopWords = func() map[string]bool {
	words := make(map[string]bool)
	for w := range strings.FieldsSeq(`a about after again all also am an and any anybody anything are as at be been before
		being below both but by can could did do does doing down each else even few for from further had has have having
		he her here hers him his how i if in into is it its itself just let like may me might more most must my need no
		nor not now of off on once only or other our out over own please same shall she should so some someone something
		such than that the their them then there these they this those through to too tool tools under until up us use
		using very want was we were what when where whether which while whom whose why will with within without would you
		your`) {
		words[w] = true
	}
	return words
}()

//go:embed synonyms.txt
var synonymsFile string

// synonyms maps the stem of a word to the stems of its synonyms.
var synonyms = sync.OnceValue(func() map[string][]string {
	others := make(map[string][]string)
	for line := range strings.Lines(synonymsFile) {
		if word, list, ok := strings.Cut(line, ":"); ok && line[0] != '#' {
			others[stem(word)] = append(others[stem(word)], wordsOf(list)...)
		}
	}
	return others
})

// A term is a search word and its weight.
type term struct {
	word   string
	weight float32 // 1 for a word from the query itself
}

// synonymWeight is the weight of a synonym relative to a word from the query.
const synonymWeight = 0.3

// termsOf returns the distinct words of a query and their synonyms.
func termsOf(query string) []term {
	var terms []term
	have := make(map[string]bool)
	add := func(word string, weight float32) {
		if !have[word] {
			have[word] = true
			terms = append(terms, term{word, weight})
		}
	}
	words := wordsOf(query)
	for _, w := range words {
		add(w, 1)
	}
	for _, w := range words {
		for _, s := range synonyms()[w] {
			add(s, synonymWeight)
		}
	}
	return terms
}
