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

	"github.com/mcpraft/mcpraft/internal/serverentry"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Limits of one search in one source.
const (
	maxPages     = 5
	pageSize     = 100
	maxEntries   = maxPages * pageSize
	maxPageBytes = 16 << 20
	minWord      = 3 // characters; the official registry rejects shorter searches
)

// Search queries the sources concurrently. A source that fails causes a warning, and the search fails
// only if no source returns a page.
func (s *Sources) Search(ctx context.Context, in []Source, query string) (adminapi.SearchResults, error) {
	searches := make([]search, len(in))
	var running sync.WaitGroup
	for i, from := range in {
		q := &searches[i]
		q.from, q.words = from, strings.Fields(strings.ToLower(query))
		running.Go(func() { q.err = q.run(ctx, s) })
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

func (q *search) run(ctx context.Context, s *Sources) error {
	query := url.Values{"version": {Latest}, "limit": {strconv.Itoa(pageSize)}}
	for _, word := range q.words { // a registry matches one substring of the name
		if utf8.RuneCountInString(word) >= minWord && len(word) > len(query.Get("search")) {
			query.Set("search", word)
		}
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
		switch {
		case complete && next == "":
			return nil
		case !complete || len(q.cursors) == maxPages:
			return fmt.Errorf("source %s has more entries than one search reads; use a longer word", q.from.Name)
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
	duplicate := slices.ContainsFunc(q.found, func(r adminapi.SearchResult) bool { return r.Name == e.Name && r.Version == e.Version })
	return !lacksWord && !duplicate && e.Status != model.StatusDeleted
}
