package sources

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	v0 "github.com/modelcontextprotocol/registry/pkg/api/v0"
	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

// Limits of one search in one source.
const (
	maxPages     = 5
	pageSize     = 100
	maxEntries   = maxPages * pageSize
	maxPageBytes = 16 << 20
	maxNarrow    = 8 // see narrowTerms
	minWord      = 3 // characters; the official registry rejects shorter searches
)

// Search queries the sources concurrently. A source that fails causes a warning, and the search fails
// only if no source returns a page.
func (s *Sources) Search(ctx context.Context, in []Source, query string) (adminapi.SearchResults, error) {
	searches := make([]search, len(in))
	words := strings.Fields(strings.ToLower(query))
	var running sync.WaitGroup
	for i, from := range in {
		q := &searches[i]
		q.from, q.words = from, words
		running.Go(func() { q.runAll(ctx, s) })
	}
	running.Wait()
	results := adminapi.SearchResults{Items: []adminapi.SearchResult{}}
	for _, q := range searches {
		results.Items = append(results.Items, q.found...)
		if q.malformed > 0 {
			results.Warnings = append(results.Warnings, fmt.Sprintf("source %s returned malformed entries, which are omitted: %d", q.from.Name, q.malformed))
		}
		if q.err != nil {
			results.Warnings = append(results.Warnings, q.err.Error())
		}
	}
	sortByRank(results.Items, words)
	if len(in) > 0 && !slices.ContainsFunc(searches, func(q search) bool { return len(q.cursors) > 0 }) {
		return results, searches[0].err
	}
	return results, nil
}

// A search is the state of a search in one source.
type search struct {
	from  Source
	words []string

	cursors   []string // of the pages that were read
	found     []adminapi.SearchResult
	malformed int
	err       error // why found is incomplete
}

// sortByRank puts the entries first whose own name, after the slash, matches the most words best.
func sortByRank(found []adminapi.SearchResult, words []string) {
	rank := func(r adminapi.SearchResult) (points int) {
		full := strings.ToLower(r.Name)
		_, own, _ := strings.Cut(full, "/")
		for _, word := range words {
			switch {
			case own == word, full == word:
				points += 6
			case strings.HasPrefix(own, word):
				points += 5
			case strings.Contains(own, word):
				points += 4
			}
		}
		return points
	}
	slices.SortStableFunc(found, func(a, b adminapi.SearchResult) int { return rank(b) - rank(a) })
}

// runAll searches for the longest word, because a registry matches one substring of the full name. If the
// results have several pages, narrower searches look for the entries that the limit could cut off.
func (q *search) runAll(ctx context.Context, s *Sources) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	words := slices.DeleteFunc(slices.Clone(q.words), func(word string) bool { return utf8.RuneCountInString(word) < minWord })
	slices.SortStableFunc(words, func(a, b string) int { return len(b) - len(a) })
	if len(words) == 0 {
		words = []string{""}
	}
	terms := narrowTerms(q.words, words[0])
	narrow := make([]search, len(terms))
	var running sync.WaitGroup
	q.err = q.run(ctx, s, words[0], sync.OnceFunc(func() {
		for i, term := range terms {
			narrow[i] = search{from: q.from, words: q.words}
			running.Go(func() { _ = narrow[i].run(ctx, s, term, nil) }) // q.err warns if the results matter
		}
	}))
	if q.err == nil {
		cancel()
	}
	running.Wait()
	for _, other := range narrow {
		q.found = append(q.found, slices.DeleteFunc(other.found, q.has)...)
	}
	sortByRank(q.found, q.words)
	q.found = q.found[:min(len(q.found), maxEntries)]
}

// narrowTerms returns the other words, and the forms that a word has in a server's own name. Only the last
// form can match a namespace such as io.github.
func narrowTerms(words []string, searched string) (terms []string) {
	for _, form := range []string{"/%s", "%s", "-%s", "%s-", "_%s", ".%s"} {
		for _, word := range words {
			if term := fmt.Sprintf(form, word); term != searched && utf8.RuneCountInString(term) >= minWord {
				terms = append(terms, term)
			}
		}
	}
	return terms[:min(len(terms), maxNarrow)]
}

// run reads the entries whose names contain term. It calls more, if not nil, when a page is not the last.
func (q *search) run(ctx context.Context, s *Sources, term string, more func()) error {
	query := url.Values{"version": {Latest}, "limit": {strconv.Itoa(pageSize)}}
	if term != "" {
		query.Set("search", term)
	}
	for {
		body, err := s.get(ctx, q.from, "?"+query.Encode(), maxPageBytes)
		if err != nil {
			return failure(q.from, err)
		}
		var page struct {
			Servers  *[maxEntries + 1]json.RawMessage // bounds the memory if a source ignores the limit
			Metadata *v0.Metadata
		}
		if json.Unmarshal(body, &page) != nil || page.Servers == nil && page.Metadata == nil {
			return failure(q.from, errors.New("the response is not a list of the Registry API v0.1"))
		}
		q.cursors = append(q.cursors, query.Get("cursor"))
		complete, next := true, ""
		if page.Servers != nil {
			complete = q.add(page.Servers[:])
		}
		if page.Metadata != nil {
			next = page.Metadata.NextCursor
		}
		if complete && next == "" {
			return nil
		}
		if more != nil {
			more()
		}
		switch {
		case !complete || len(q.cursors) == maxPages:
			return fmt.Errorf("source %s has more entries than one search reads; use a more specific word", q.from.Name)
		case slices.Contains(q.cursors, next):
			return fmt.Errorf("source %s repeated a cursor, so its results can be incomplete", q.from.Name)
		}
		query.Set("cursor", next)
	}
}

// add collects the matching entries up to the first nil, and reports whether it has reached that nil.
func (q *search) add(entries []json.RawMessage) bool {
	for _, text := range entries {
		if text == nil || len(q.found) == maxEntries {
			return text == nil
		}
		e, err := serverentry.Parse(text)
		if err != nil {
			q.malformed++
		} else if q.wants(e) {
			q.found = append(q.found, adminapi.SearchResult{
				Source: q.from.Name, Name: e.Name, Version: e.Version, Types: e.Types(),
				Description: e.Description, Deprecated: e.Status == model.StatusDeprecated,
			})
		}
	}
	return false
}

func (q *search) wants(e *serverentry.Entry) bool {
	text := strings.ToLower(e.Name + " " + e.Title + " " + e.Description)
	lacksWord := slices.ContainsFunc(q.words, func(word string) bool { return !strings.Contains(text, word) })
	return !lacksWord && !q.has(adminapi.SearchResult{Name: e.Name, Version: e.Version}) && e.Status != model.StatusDeleted
}

func (q *search) has(e adminapi.SearchResult) bool {
	return slices.ContainsFunc(q.found, func(r adminapi.SearchResult) bool { return r.Name == e.Name && r.Version == e.Version })
}
