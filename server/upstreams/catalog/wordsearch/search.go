package wordsearch

import (
	"math"
	"slices"
)

// A List is an ordered set of documents from any number of indexes. Fill it with Add; afterward it
// is safe for concurrent searches.
type List struct {
	size  int
	parts []part
	of    map[*Index]int // position in parts
}

// A part holds the documents that a list takes from one index.
type part struct {
	index     *Index
	positions []int32 // 1-based list position by document number; 0 or missing if not in the list
}

// Add appends a document from an index to the list. The first document has position 0.
func (l *List) Add(x *Index, document int) {
	if l.of == nil {
		l.of = make(map[*Index]int)
	}
	n, known := l.of[x]
	if !known {
		n = len(l.parts)
		l.of[x] = n
		l.parts = append(l.parts, part{index: x, positions: make([]int32, x.size)})
	}
	p := &l.parts[n]
	if missing := document + 1 - len(p.positions); missing > 0 {
		p.positions = append(p.positions, make([]int32, missing)...)
	}
	l.size++
	p.positions[document] = int32(l.size)
}

// lookUp appends the postings for word to found, with document numbers replaced by list positions.
func (l *List) lookUp(word string, found []posting) []posting {
	for i := range l.parts {
		p := &l.parts[i]
		for _, has := range p.index.words[word] {
			if int(has.document) < len(p.positions) && p.positions[has.document] > 0 {
				found = append(found, posting{p.positions[has.document] - 1, has.impact})
			}
		}
	}
	return found
}

// A Found is the result of a search.
type Found struct {
	Places []int   // list positions of the matches, best first; ties are in list order
	Fit    float64 // best score as a fraction of the maximum possible, from 0 to 1
}

// Search returns the n documents that best match query.
func (l *List) Search(query string, n int) Found {
	scores := make([]float32, l.size)
	possible := float32(0)
	have := make([]posting, 0, l.size)
	for _, t := range termsOf(query) {
		have = l.lookUp(t.word, have[:0])
		rarity := inverseDocFrequency(len(have), l.size)
		if t.weight == 1 {
			possible += rarity * (saturation + 1)
		}
		for _, has := range have {
			scores[has.document] += float32(rarity * t.weight * has.impact)
		}
	}
	found := Found{Places: best(scores, n)}
	if len(found.Places) > 0 {
		found.Fit = min(1, float64(scores[found.Places[0]]/possible)) // synonyms can raise the ratio above 1
	}
	return found
}

// inverseDocFrequency returns the inverse document frequency of a word that occurs in have out of
// all documents.
func inverseDocFrequency(have, all int) float32 {
	return float32(math.Log(1 + (float64(all-have)+0.5)/(float64(have)+0.5)))
}

// best returns the positions of the n highest positive scores.
func best(scores []float32, n int) []int {
	places := make([]int, 0, n+1)
	for at, score := range scores {
		if score <= 0 || len(places) == n && (n == 0 || score <= scores[places[n-1]]) {
			continue
		}
		behind := len(places)
		for behind > 0 && scores[places[behind-1]] < score {
			behind--
		}
		places = slices.Insert(places, behind, at)
		places = places[:min(len(places), n)]
	}
	return places
}
