package homes

import (
	"fmt"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestLeftoversHavePagesAndOmitBoundHomes(t *testing.T) {
	w := newWorld(t)
	w.save(w.n1, ann).Close(t.Context())
	const count = maxReported + 2
	for i := range count {
		id := record.FilesID{Alias: []string{"a", "a-b"}[i%2], User: record.Principal{Issuer: "corp", Subject: fmt.Sprint(i)}}
		write(t, w.n1.path(id)+markerSuffix, fmt.Sprintf(`{"version":1,"user":{"issuer":"corp","subject":"%d"}}`, i))
	}
	seen := make(map[record.FilesID]bool)
	for q := (CopyQuery{Markers: true}); ; {
		report, err := w.n1.report(t.Context(), Query{Copies: &q})
		w.check(err)
		for _, leftover := range report.Copies {
			seen[leftover.ID] = true
		}
		if report.NextCopy == "" {
			break
		}
		q.After = report.NextCopy
	}
	if len(seen) != count || seen[ann] {
		t.Errorf("found %d leftovers, want %d without the bound home", len(seen), count)
	}
}

func TestConfirmingAHomeCanRetainItsHolder(t *testing.T) {
	for _, keepHolder := range []bool{true, false} {
		w := newWorld(t)
		w.save(w.n1, ann).Close(t.Context())
		w.check(marker{User: ann.User, Created: 1}.write(w.n1.path(ann)))
		f, err := w.n1.Binding(ann)
		w.check(err)
		w.check(w.n1.accept(t.Context(), &f, keepHolder))
		m, err := readMarker(w.n1.path(ann))
		w.check(err)
		if retained := m.Created == 1; retained != keepHolder {
			t.Errorf("with keepHolder %v, the marker is %+v", keepHolder, m)
		}
	}
}
