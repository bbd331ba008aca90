package users

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	maxMatches = 10     // of each kind
	maxGroups  = 50_000 // in one pass over the users
	passStep   = 5000   // users, and groups of a directory, that one search reads
)

// A Match is a person or a group that a rule can name.
type Match struct {
	Subject record.Subject
	Name    string // as from Names or GroupLabel
	Members int    // of a group; 0 if unknown
}

// Found is the result of a search.
type Found struct {
	Matches  []Match
	More     bool // other people or groups can match
	Indexing bool // groups can be missing until the search is repeated
}

// A Search finds people and groups. It is safe for concurrent use, and its zero value is ready.
//
// The cluster stores the groups of tokens only with each user. Each search therefore continues a pass over
// the users by one step, which limits its work and needs no background task.
type Search struct {
	mu         sync.Mutex
	cursor     string                 // of the current pass
	last, next map[record.Subject]int // members by group, in the last complete pass and in the current pass
}

// Find returns the groups and then the people that match query.
func (s *Search) Find(view *fsm.View, src Sources, query string) (found Found, err error) {
	query = strings.Join(strings.Fields(query), " ")
	if err := s.addGroups(view, src, query, &found); err != nil {
		return found, err
	}
	err = addPeople(view, src, query, &found)
	return found, err
}

// addPeople lists first the names that start with query, and then those that contain each of its words.
// It reads at most fsm.MaxUsers index keys, and the records of only the matches.
func addPeople(view *fsm.View, src Sources, query string, found *Found) error {
	seen := func(words, prefix string) iter.Seq2[record.Principal, error] {
		return func(yield func(record.Principal, error) bool) {
			for m, err := range view.SearchUsers(0, words, prefix) {
				if err == nil && !strings.HasPrefix(m.Name, prefix) || !yield(m.User, err) {
					return
				}
			}
		}
	}
	var listed []record.Principal
	for _, people := range []iter.Seq2[record.Principal, error]{seen("", record.FoldASCII(query)), src.provisioned(view, query), seen(query, "")} {
		for p, err := range people {
			switch {
			case err != nil:
				return err
			case slices.Contains(listed, p):
				continue
			case len(listed) == maxMatches:
				found.More = true
				return nil
			}
			label, err := labelOf(view, p, src.Issuers)
			if err != nil {
				return err
			}
			listed, found.Matches = append(listed, p), append(found.Matches, Match{Subject: record.UserOf(p), Name: label})
		}
	}
	return nil
}

// addGroups lists the groups whose names contain each word of query. The shortest names come first, so
// that an exact match is never omitted.
func (s *Search) addGroups(view *fsm.View, src Sources, query string, found *Found) error {
	type group struct {
		Match
		name string // that people know
	}
	groups := make(map[record.Subject]group)
	words := strings.Fields(strings.ToLower(query))
	add := func(g record.Subject, name string, members int) {
		folded := strings.ToLower(name)
		if g.Name == query || !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(folded, word) }) {
			groups[g] = group{Match{Subject: g, Members: members}, name}
		}
	}
	s.mu.Lock()
	err := s.step(view, src)
	for _, pass := range []map[record.Subject]int{s.next, s.last} {
		for g := range pass {
			add(g, g.Name, s.last[g])
		}
	}
	found.More, found.Indexing = len(s.last) == maxGroups, s.last == nil
	s.mu.Unlock()
	more, unread := src.directoryGroups(view, query, func(g record.Subject, name string) { add(g, name, 0) })
	sorted := slices.SortedFunc(maps.Values(groups), func(a, b group) int {
		return cmp.Or(len(a.name)-len(b.name), strings.Compare(a.name, b.name), strings.Compare(a.Subject.Issuer, b.Subject.Issuer), strings.Compare(a.Subject.Name, b.Subject.Name))
	})
	for _, g := range sorted[:min(len(sorted), maxMatches)] {
		g.Name = src.GroupLabel(view, g.Subject)
		found.Matches = append(found.Matches, g.Match)
	}
	found.More = found.More || more || len(sorted) > maxMatches
	return cmp.Or(err, unread)
}

// step counts the groups of the next users, and completes the pass after the last user.
func (s *Search) step(view *fsm.View, src Sources) error {
	if s.next == nil {
		s.next = make(map[record.Subject]int)
	}
	read := 0
	for m, err := range view.SearchUsers(0, "", s.cursor) {
		if read++; err != nil || read > passStep {
			return err
		}
		groups, err := src.claimedGroups(view, m.User)
		if err != nil {
			return err
		}
		for _, name := range groups {
			if g := (record.Subject{Kind: record.SubjectGroup, Issuer: m.User.Issuer, Name: name}); len(s.next) < maxGroups || s.next[g] > 0 {
				s.next[g]++
			}
		}
		s.cursor = m.Cursor
	}
	s.cursor, s.last, s.next = "", s.next, nil
	return nil
}
