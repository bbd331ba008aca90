package wordsearch

import "strings"

const (
	saturation = 1.2 // BM25 k1: how quickly repetitions of a word stop adding to the score
	lengthRate = 0.5 // BM25 b: how much longer texts are penalized

	// maxWords is the maximum number of distinct words in an index. Further words are not indexed.
	maxWords = 1 << 16
)

// A Text is one field of a document, such as its name or description.
type Text struct {
	Text   string
	Weight float32 // relative to the document's other texts
	Length float32 // typical length in words; each word of a longer text counts less
}

// An Index is an inverted index of documents. Fill it with Add; afterward it is safe for concurrent
// searches.
type Index struct {
	size  int
	words map[string][]posting
}

// A posting is the relevance of a word to one document.
type posting struct {
	document int32
	impact   float32 // from 0 to saturation + 1
}

// Add adds a document and returns its number, starting at 0.
func (x *Index) Add(texts ...Text) int {
	var order []string
	counts := make(map[string]float32)
	for _, t := range texts {
		words := wordsOf(t.Text)
		each := t.Weight / (1 - lengthRate + lengthRate*max(1, float32(len(words))/t.Length))
		for _, w := range words {
			if counts[w] == 0 {
				order = append(order, w)
			}
			counts[w] += each
		}
	}
	if x.words == nil {
		x.words = make(map[string][]posting)
	}
	for _, word := range order {
		list := x.words[word]
		if list == nil {
			if len(x.words) == maxWords {
				continue
			}
			word = strings.Clone(word) // avoid retaining the whole text
		}
		n := counts[word]
		x.words[word] = append(list, posting{int32(x.size), n * (saturation + 1) / (n + saturation)})
	}
	x.size++
	return x.size - 1
}
