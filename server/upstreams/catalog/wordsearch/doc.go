// Package wordsearch implements full-text search with BM25 over weighted fields, a light stemmer
// and a short list of English synonyms. It is deterministic: the same query over the same documents
// always returns the same results.
//
// Add documents to one or more [Index] values, select the documents to search in a [List], and call
// [List.Search]. A List combines the statistics of its indexes at search time, so only an index
// whose documents changed needs to be rebuilt. Documents outside the list do not affect the scores.
package wordsearch
